package admin

import (
	"cmp"
	"context"
	"fmt"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
	"github.com/narad-mq/narad/internal/cluster/peer"
)

// UserStore is the users in the metastore. Propose commits an entry on this node or not at all, so
// what was checked here never reaches a later leader. It returns once this node shows the change.
type UserStore interface {
	User(name string) (model.Account, bool, error)
	Users() ([]model.User, error)
	Writable() error
	Propose(ctx context.Context, c catalog.Command) error
}

// newUser asks the leader for a user.
type newUser struct {
	Username     string        `json:"username"`
	PasswordHash string        `json:"password_hash"` // bcrypt
	Grants       []model.Grant `json:"grants,omitempty"`
}

// userUpdate asks the leader to replace exactly one field of a user. A delete has only the name.
type userUpdate struct {
	Username     string         `json:"username"`
	PasswordHash string         `json:"password_hash,omitempty"` // bcrypt
	Grants       *[]model.Grant `json:"grants,omitempty"`        // an empty list clears them
}

func createUser() change[newUser, model.User] {
	return change[newUser, model.User]{op: noderpc.OpCreateUser, name: "create user", status: 201, apply: (*Service).applyNewUser}
}

func deleteUser() change[userUpdate, none] {
	return change[userUpdate, none]{op: noderpc.OpDeleteUser, name: "delete user", status: 204, apply: (*Service).applyDeleteUser}
}

func setGrants() change[userUpdate, model.User] {
	return change[userUpdate, model.User]{op: noderpc.OpUpdateUser, name: "set grants", status: 200, apply: (*Service).applyUserUpdate}
}

func setPassword() change[userUpdate, model.User] {
	c := setGrants()
	c.name, c.when = "set password", func(u userUpdate) bool { return u.Grants == nil }
	return c
}

// withUsersLock runs one change of users at a time, so that the caller's grants cannot change between
// their check and the commit. by is the caller as the leader knows it.
func (s *Service) withUsersLock(ctx context.Context, caller access.Identity, do func(by *access.Caller) error) error {
	select {
	case s.usersLock <- struct{}{}:
		defer func() { <-s.usersLock }()
	case <-ctx.Done():
		return fmt.Errorf("%w: waiting for another change of users: %w", model.ErrUnavailable, ctx.Err())
	}
	by, err := access.SecurityOff(), s.Users.Writable()
	if err == nil && s.Secured {
		by, err = access.LeaderCaller(s.Users, caller)
	}
	if err != nil {
		return err
	}
	return do(by)
}

func (s *Service) applyNewUser(ctx context.Context, ch peer.Change, n newUser) (u model.User, err error) {
	err = s.withUsersLock(ctx, ch.Caller, func(by *access.Caller) error {
		err := cmp.Or(by.MayAdminister(), access.ValidateUsername(n.Username), access.ValidateHash(n.PasswordHash), access.ValidateGrants(n.Grants), by.MayGive(n.Grants))
		if err != nil {
			return err
		}
		now := s.Clock.Now().UnixMilli()
		u = model.User{Username: n.Username, Grants: n.Grants, CreatedAtMS: now, UpdatedAtMS: now}
		return s.Users.Propose(ctx, catalog.CreateUser{Username: n.Username, PasswordHash: n.PasswordHash, Grants: n.Grants, At: now})
	})
	return u, err
}

// applyUserUpdate validates the field that it replaces, and leaves the other as it is.
func (s *Service) applyUserUpdate(ctx context.Context, ch peer.Change, u userUpdate) (after model.User, err error) {
	err = s.withUsersLock(ctx, ch.Caller, func(by *access.Caller) error {
		target, err := s.user(u.Username)
		// The grant comes first, so that a caller without it does not learn who exists.
		if err := cmp.Or(by.MayAdministerOrBe(u.Username), err); err != nil {
			return err
		}
		var entry catalog.Command
		switch now := s.Clock.Now().UnixMilli(); {
		case u.Grants == nil:
			err = cmp.Or(access.ValidateHash(u.PasswordHash), by.MayReplacePassword(&target))
			entry = catalog.SetPassword{Username: u.Username, PasswordHash: u.PasswordHash, At: now}
		case u.PasswordHash == "":
			err = cmp.Or(access.ValidateGrants(*u.Grants), by.MayReplaceGrants(&target, *u.Grants))
			entry = catalog.SetGrants{Username: u.Username, Grants: *u.Grants, At: now}
		default:
			err = fmt.Errorf("%w: an update of user %q replaces its password or its grants, not both", model.ErrInvalid, u.Username)
		}
		if err == nil {
			err = s.Users.Propose(ctx, entry)
		}
		if err == nil {
			after, err = s.user(u.Username)
		}
		return err
	})
	return after, err
}

// applyDeleteUser also leaves the user's topics without an owner, in the same entry, if every member
// can apply that (AZ-23). Otherwise the metastore logs a warning about them.
func (s *Service) applyDeleteUser(ctx context.Context, ch peer.Change, u userUpdate) (none, error) {
	return none{}, s.withUsersLock(ctx, ch.Caller, func(by *access.Caller) error {
		target, err := s.user(u.Username)
		if err := cmp.Or(by.MayAdminister(), err, by.MayDelete(&target)); err != nil {
			return err
		}
		return s.Users.Propose(ctx, catalog.RemoveUser{Username: u.Username})
	})
}
