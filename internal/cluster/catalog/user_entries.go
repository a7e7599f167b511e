package catalog

import "github.com/narad-mq/narad/internal/base/model"

// CreateUser (type 18) creates a user, or is rejected with ErrUserExists. With Root set, it seeds
// the root admin and is rejected if any user exists, so only one of two leaders that both found no
// users succeeds (ROOT-1).
type CreateUser struct {
	Username     string        `json:"username"`
	PasswordHash string        `json:"password_hash"` // bcrypt, never a password
	Grants       []model.Grant `json:"grants,omitempty"`
	Root         bool          `json:"root,omitempty"`
	At           int64         `json:"at"` // Unix milliseconds
}

func (c CreateUser) apply(t *txn) error {
	if err := checkID("username", c.Username); err != nil {
		return err
	}
	users := t.tx.Bucket(bucketUsers)
	if users.Get([]byte(c.Username)) != nil {
		return reject(model.ErrUserExists)
	}
	if first, _ := users.Cursor().First(); c.Root && first != nil {
		return reject(model.ErrUserExists)
	}
	return t.putUser(model.Account{
		User:         model.User{Username: c.Username, Grants: c.Grants, Root: c.Root, CreatedAtMS: c.At, UpdatedAtMS: c.At},
		PasswordHash: c.PasswordHash,
	})
}

func (t *txn) putUser(u model.Account) error {
	t.moved[DomainUsers] = true
	return t.put(bucketUsers, []byte(u.Username), u)
}

// editUser changes a record that exists, or rejects with ErrUserNotFound.
func (t *txn) editUser(name string, at int64, edit func(*model.Account)) error {
	u, ok, err := getJSON[model.Account](t.tx, bucketUsers, []byte(name))
	if err != nil {
		return err
	}
	if !ok {
		return reject(model.ErrUserNotFound)
	}
	edit(&u)
	u.UpdatedAtMS = at
	return t.putUser(u)
}

// SetPassword (type 19) replaces a user's password hash and nothing else.
type SetPassword struct {
	Username     string `json:"username"`
	PasswordHash string `json:"password_hash"`
	At           int64  `json:"at"` // Unix milliseconds
}

func (c SetPassword) apply(t *txn) error {
	return t.editUser(c.Username, c.At, func(u *model.Account) { u.PasswordHash = c.PasswordHash })
}

// SetGrants (type 20) replaces a user's grants and nothing else.
type SetGrants struct {
	Username string        `json:"username"`
	Grants   []model.Grant `json:"grants"`
	At       int64         `json:"at"` // Unix milliseconds
}

func (c SetGrants) apply(t *txn) error {
	return t.editUser(c.Username, c.At, func(u *model.Account) { u.Grants = c.Grants })
}

// DeleteUser (type 21) deletes a user. The user's topics keep the name as their owner.
type DeleteUser struct {
	Username string `json:"username"`
}

func (c DeleteUser) apply(t *txn) error {
	if c.Username == "" || t.tx.Bucket(bucketUsers).Get([]byte(c.Username)) == nil {
		return reject(model.ErrUserNotFound)
	}
	t.moved[DomainUsers] = true
	return t.remove(bucketUsers, []byte(c.Username))
}
