package admin

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/service/request"
)

// The node that the client called seals a key's secret, so that no secret travels between nodes. Every request
// about keys is audited, even if it only reads or is rejected (KEY-8).

// AccessKeys are the parts of a node that access keys need.
type AccessKeys struct {
	Sealer        access.KeySealer
	Holders       func() ([]model.Account, error) // the users that have keys
	RequireFormat func(context.Context, model.DataFormat) error
}

// AccessKey is what the API shows of a key.
type AccessKey struct {
	ID          string `json:"access_key_id"`
	Secret      string `json:"secret_access_key,omitempty"` // only in the response to the request that generated it
	Username    string `json:"username"`
	CreatedAtMS int64  `json:"created_at_ms"` // Unix milliseconds
	CreatedBy   string `json:"created_by"`
	Encryption  string `json:"encryption"` // which of this node's cluster secrets decrypts it
}

// The values of AccessKey.Encryption.
const (
	encryptionCurrent    = "current"
	encryptionPrevious   = "previous"
	encryptionUnreadable = "unreadable"
)

// AccessKeyList is the keys of a user, oldest first.
type AccessKeyList struct {
	Keys []AccessKey `json:"access_keys"`
}

// AccessKeyRequest asks for a key. Without fields, both are generated.
type AccessKeyRequest struct {
	ID     *string `json:"access_key_id"`
	Secret *string `json:"secret_access_key"`
}

// pair returns the id and the secret of the new key.
func (r AccessKeyRequest) pair(by *access.Caller) (id, secret string, err error) {
	switch {
	case r.ID == nil && r.Secret == nil:
		id, secret = access.NewKeyPair()
		return id, secret, nil
	case !by.Admin():
		return "", "", access.DeniedChosenKey
	case r.ID == nil || r.Secret == nil:
		return "", "", request.Invalid("give both access_key_id and secret_access_key, or neither")
	case *r.ID == *r.Secret:
		return "", "", request.Invalid("secret_access_key must differ from access_key_id, which is sent with every request")
	}
	return *r.ID, *r.Secret, cmp.Or(model.ValidateAccessKeyText("access_key_id", *r.ID, model.AccessKeyIDMin),
		model.ValidateAccessKeyText("secret_access_key", *r.Secret, model.AccessKeySecretMin))
}

// CreateAccessKey gives a user a key for the SQS API (KEY-1 to KEY-5).
func (s *Service) CreateAccessKey(ctx context.Context, by request.Caller, username string, in Input[AccessKeyRequest]) (key AccessKey, err error) {
	var id string
	req, err := in.read(by.MayAdministerOrBe(username))
	if err == nil {
		key, err = attempt(ctx, s, by, func(ctx context.Context, by *access.Caller) (AccessKey, error) {
			rec, secret, err := s.newAccessKey(by, username, req)
			if err != nil {
				return AccessKey{}, err
			}
			id = rec.ID
			if err := s.changeKey(ctx, by, keyChange{catalog.ChangeAccessKey{Username: username, Add: &rec}, req.ID != nil}); err != nil {
				return AccessKey{}, err
			}
			shown := s.showKey(username, &rec)
			if req.Secret == nil {
				shown.Secret = secret
			}
			return shown, nil
		})
	}
	return key, s.finish(ctx, by, "user.key.create", username, 201, err, auditKey(id, err)...)
}

// newAccessKey returns the sealed record that a request asks for, and its secret.
func (s *Service) newAccessKey(by *access.Caller, username string, req AccessKeyRequest) (rec model.AccessKey, secret string, err error) {
	rec = model.AccessKey{CreatedAtMS: s.Clock.Now().UnixMilli(), CreatedBy: by.Username()}
	if rec.ID, secret, err = req.pair(by); err != nil {
		return rec, "", err
	}
	if _, err := s.keyHolder(by, username); err != nil {
		return rec, "", err
	}
	if !s.Secured {
		return rec, "", fmt.Errorf("%w: access keys require security.enabled; while it is off, the SQS API accepts any key and secret", model.ErrPrecondition)
	}
	err = s.AccessKeys.Sealer.Seal(username, &rec, secret)
	return rec, secret, cmp.Or(err, s.keysHeldBack())
}

// keysHeldBack returns an error while some member's release does not know access keys, so that none can exist.
func (s *Service) keysHeldBack() error {
	if s.FormatHeldBack == nil {
		return nil
	}
	return s.FormatHeldBack(model.DataFormat3)
}

// ListAccessKeys returns the keys of a user without their secrets (KEY-6).
func (s *Service) ListAccessKeys(by request.Caller, username string) (AccessKeyList, error) {
	list := AccessKeyList{Keys: []AccessKey{}}
	acct, err := s.keyHolder(by.Caller, username)
	for _, rec := range acct.AccessKeys {
		list.Keys = append(list.Keys, s.showKey(username, &rec))
	}
	return list, request.Audit(s.Logger, by, "user.key.list", username, 200, err)
}

func (s *Service) showKey(username string, rec *model.AccessKey) AccessKey {
	key := AccessKey{ID: rec.ID, Username: username, CreatedAtMS: rec.CreatedAtMS, CreatedBy: rec.CreatedBy, Encryption: encryptionCurrent}
	switch _, current, err := s.AccessKeys.Sealer.Open(username, rec); {
	case err != nil:
		key.Encryption = encryptionUnreadable
	case !current:
		key.Encryption = encryptionPrevious
	}
	return key
}

// DeleteAccessKey revokes a key. It needs no cluster secret (KEY-7).
func (s *Service) DeleteAccessKey(ctx context.Context, by request.Caller, username, id string) error {
	err := by.MayAdministerOrBe(username)
	switch {
	case err != nil:
	case s.keysHeldBack() != nil || model.ValidateAccessKeyText("id", id, model.AccessKeyIDMin) != nil:
		_, err = s.keyHolder(by.Caller, username) // no such key can exist, and the leader may not know the operation
		err = cmp.Or(err, model.ErrAccessKeyNotFound)
	default:
		_, err = changeAccessKey().run(ctx, s, by, peer.Change{}, keyChange{ChangeAccessKey: catalog.ChangeAccessKey{Username: username, Remove: id}})
	}
	return s.finish(ctx, by, "user.key.delete", username, 204, err, auditKey(id, err)...)
}

// auditKey returns the audit field of a key's id. A rejected request has none, because what it gave as the id may be
// the secret.
func auditKey(id string, err error) []slog.Attr {
	if err != nil {
		if status := request.Translate("", err).Status; status < request.ErrClientGone.Status {
			return nil
		}
	}
	return []slog.Attr{slog.String("access_key_id", id)}
}

// keyHolder returns a user whose keys the caller may manage. The grant comes first, so that a caller without it does
// not learn who exists.
func (s *Service) keyHolder(by *access.Caller, username string) (model.Account, error) {
	if err := by.MayAdministerOrBe(username); err != nil {
		return model.Account{}, err
	}
	return s.account(username)
}

// keyChange asks the leader to change one key.
type keyChange struct {
	catalog.ChangeAccessKey
	Chosen bool `json:"chosen,omitempty"` // the caller gave the id and the secret
}

func changeAccessKey() change[keyChange, none] {
	return change[keyChange, none]{op: noderpc.OpAccessKey, name: "change access key", status: 204, apply: (*Service).applyKeyChange}
}

func (s *Service) changeKey(ctx context.Context, by *access.Caller, c keyChange) error {
	_, err := changeAccessKey().atLeader(ctx, s, peer.Change{Caller: by.Identity()}, c)
	return err
}

// applyKeyChange tries the change on a copy of the user first, because even a rejected entry raises the data format.
func (s *Service) applyKeyChange(ctx context.Context, ch peer.Change, c keyChange) (none, error) {
	return none{}, s.withUsersLock(ctx, ch.Caller, func(by *access.Caller) error {
		acct, err := s.keyHolder(by, c.Username)
		switch {
		case err != nil:
		case c.Add != nil:
			err = by.MayAddAccessKey(&acct.User, c.Chosen)
		case c.Reseal != nil:
			err = by.MayAdminister()
		}
		if err := cmp.Or(err, c.Edit(&acct)); err != nil {
			return err
		}
		if err := s.AccessKeys.RequireFormat(ctx, model.DataFormat3); err != nil {
			return err
		}
		return s.Users.Propose(ctx, c.ChangeAccessKey)
	})
}
