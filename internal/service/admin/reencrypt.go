package admin

import (
	"context"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/remote/remote"
	"github.com/narad-mq/narad/internal/service/request"
)

// Reencrypted tells what became of each stored credential.
type Reencrypted struct {
	remote.Reencrypted
	AccessKeys *ReencryptedKeys `json:"access_keys,omitempty"` // nil if there are none
}

// ReencryptedKeys is the ids of the access keys, by outcome.
type ReencryptedKeys struct {
	Reencrypted    []string            `json:"reencrypted"`
	AlreadyCurrent []string            `json:"already_current"`
	Failed         []KeyNotReencrypted `json:"failed"`
}

// KeyNotReencrypted is an access key that this node cannot decrypt.
type KeyNotReencrypted struct {
	ID       string `json:"access_key_id"`
	Username string `json:"username"`
	Reason   string `json:"reason"`
}

// Reencrypt seals the passwords of all remotes and all access keys under the current cluster secret. One operation
// covers both, because the operator drops the previous secret once it has succeeded (REM-11, KEY-9).
func (s *Service) Reencrypt(ctx context.Context, by request.Caller) (Reencrypted, error) {
	defer s.Leader.WaitUntilShown(ctx)
	return remoteOp(ctx, s, by, "remote.reencrypt", new(""), 200, func(*none) error { return nil },
		func(ctx context.Context, by *access.Caller, _ none) (out Reencrypted, err error) {
			if out.Reencrypted, err = s.Remotes.Reencrypt(ctx, by); err == nil {
				out.AccessKeys, err = s.reencryptKeys(ctx, by)
			}
			return out, err
		})
}

// reencryptKeys can be repeated, also after an error. A key that is changed meanwhile is left as it is and not listed.
func (s *Service) reencryptKeys(ctx context.Context, by *access.Caller) (*ReencryptedKeys, error) {
	holders, err := s.AccessKeys.Holders()
	if err != nil || len(holders) == 0 {
		return nil, err
	}
	out := &ReencryptedKeys{Reencrypted: []string{}, AlreadyCurrent: []string{}, Failed: []KeyNotReencrypted{}}
	for _, acct := range holders {
		for _, rec := range acct.AccessKeys {
			if err := s.reencryptKey(ctx, by, acct.Username, rec, out); err != nil {
				return nil, err
			}
		}
	}
	return out, nil
}

func (s *Service) reencryptKey(ctx context.Context, by *access.Caller, username string, rec model.AccessKey, out *ReencryptedKeys) error {
	secret, current, err := s.AccessKeys.Sealer.Open(username, &rec)
	switch {
	case err != nil:
		out.Failed = append(out.Failed, KeyNotReencrypted{rec.ID, username, err.Error()})
		return nil
	case current:
		out.AlreadyCurrent = append(out.AlreadyCurrent, rec.ID)
		return nil
	}
	oldSalt := rec.Salt
	if err := s.AccessKeys.Sealer.Seal(username, &rec, secret); err != nil {
		return err
	}
	resealed := &catalog.ResealedKey{ID: rec.ID, OldSalt: oldSalt, Salt: rec.Salt, Sealed: rec.Sealed}
	err = s.changeKey(ctx, by, keyChange{ChangeAccessKey: catalog.ChangeAccessKey{Username: username, Reseal: resealed}})
	if err == nil {
		out.Reencrypted = append(out.Reencrypted, rec.ID)
	} else if request.Translate("", err).Status != 404 {
		return err
	}
	return nil
}
