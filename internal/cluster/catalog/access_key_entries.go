package catalog

import (
	"bytes"
	"fmt"
	"slices"

	"go.etcd.io/bbolt"

	"github.com/narad-mq/narad/internal/base/model"
)

// ChangeAccessKey adds, removes or re-encrypts one access key of a user (SQS-102). Exactly one of Add, Remove and
// Reseal is set. It is rejected with ErrUserNotFound, ErrAccessKeyExists, ErrAccessKeyNotFound, ErrConflict or ErrInvalid.
type ChangeAccessKey struct {
	Username string           `json:"username"`
	Add      *model.AccessKey `json:"add,omitempty"`
	Remove   string           `json:"remove,omitempty"` // an id
	Reseal   *ResealedKey     `json:"reseal,omitempty"`
}

// ResealedKey is a new ciphertext of a key's secret. It applies only while the key has OldSalt, so it never gives
// an old secret to a key that was deleted and added again.
type ResealedKey struct {
	ID      string       `json:"id"`
	OldSalt []byte       `json:"old_salt"`
	Salt    []byte       `json:"salt"`
	Sealed  model.Sealed `json:"sealed"`
}

func (c ChangeAccessKey) apply(t *txn) error {
	u, ok, err := getJSON[model.Account](t.tx, bucketUsers, []byte(c.Username))
	if err != nil {
		return err
	}
	if !ok {
		return reject(model.ErrUserNotFound)
	}
	if c.Add != nil {
		holders, err := accessKeyHolders(t.tx)
		if err != nil {
			return err
		}
		if slices.ContainsFunc(holders, func(h model.Account) bool { return h.AccessKeyIndex(c.Add.ID) >= 0 }) {
			return reject(model.ErrAccessKeyExists)
		}
	}
	if err := c.Edit(&u); err != nil {
		return reject(err)
	}
	return t.putUser(u)
}

// Edit makes the change in a user's record. It checks everything but that an added id is unique in the cluster.
func (c ChangeAccessKey) Edit(u *model.Account) error {
	switch {
	case c.Add != nil && c.Remove == "" && c.Reseal == nil:
		if len(u.AccessKeys) >= model.AccessKeysMax {
			return fmt.Errorf("%w: user %q has %d access keys, which is the limit; delete one first", model.ErrConflict, u.Username, model.AccessKeysMax)
		}
		u.AccessKeys = append(u.AccessKeys, *c.Add)
		return c.Add.Check()
	case c.Add == nil && c.Remove != "" && c.Reseal == nil:
		i := u.AccessKeyIndex(c.Remove)
		if i < 0 {
			return model.ErrAccessKeyNotFound
		}
		u.AccessKeys = slices.Delete(u.AccessKeys, i, i+1)
		return nil
	case c.Add == nil && c.Remove == "" && c.Reseal != nil:
		i := u.AccessKeyIndex(c.Reseal.ID)
		if i < 0 || !bytes.Equal(u.AccessKeys[i].Salt, c.Reseal.OldSalt) {
			return model.ErrAccessKeyNotFound
		}
		k := &u.AccessKeys[i]
		k.Salt, k.Sealed = c.Reseal.Salt, c.Reseal.Sealed
		return k.Check()
	}
	return fmt.Errorf("%w: a change of access keys must add, remove or re-encrypt exactly one", model.ErrInvalid)
}

// AccessKeyHolders reads every user that has an access key, by name in byte order.
func (c *Catalog) AccessKeyHolders() (holders []model.Account, err error) {
	err = c.view(func(tx *bbolt.Tx) (err error) {
		holders, err = accessKeyHolders(tx)
		return err
	})
	return holders, err
}

func accessKeyHolders(tx *bbolt.Tx) ([]model.Account, error) {
	all, err := readJSON[model.Account](tx, bucketUsers, "")
	return slices.DeleteFunc(all, func(u model.Account) bool { return len(u.AccessKeys) == 0 }), err
}

// checkAccessKeys rejects keys that no sequence of ChangeAccessKey could have stored.
func checkAccessKeys(users []model.Account) error {
	seen := map[string]bool{}
	for _, u := range users {
		if len(u.AccessKeys) > model.AccessKeysMax {
			return fmt.Errorf("user %q has %d access keys, at most %d", u.Username, len(u.AccessKeys), model.AccessKeysMax)
		}
		for _, k := range u.AccessKeys {
			if err := k.Check(); err != nil {
				return fmt.Errorf("user %q: %w", u.Username, err)
			}
			if seen[k.ID] {
				return fmt.Errorf("access key %s occurs twice", k.ID)
			}
			seen[k.ID] = true
		}
	}
	return nil
}
