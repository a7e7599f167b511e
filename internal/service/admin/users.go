package admin

import (
	"cmp"
	"context"
	"errors"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/service/request"
)

// Passwords hashes and checks passwords: access.Authenticator. That happens on the node that the
// client called, so that no password travels between nodes.
type Passwords interface {
	Hash(ctx context.Context, password string) (string, error)
	Verify(ctx context.Context, username, password string) error
}

// ListUsers returns all users in the byte order of their names (U-5).
func (s *Service) ListUsers(by request.Caller) ([]model.User, error) {
	if err := by.MayAdminister(); err != nil {
		return nil, err
	}
	users, err := s.Users.Users()
	return append([]model.User{}, users...), err
}

// User returns one user, or model.ErrUserNotFound (U-6).
func (s *Service) User(by request.Caller, username string) (model.User, error) {
	if err := by.MayAdminister(); err != nil {
		return model.User{}, err
	}
	return s.user(username)
}

func (s *Service) user(username string) (model.User, error) {
	acct, err := s.account(username)
	return acct.User, err
}

func (s *Service) account(username string) (model.Account, error) {
	acct, ok, err := s.Users.User(username)
	if err == nil && !ok {
		err = model.ErrUserNotFound
	}
	return acct, err
}

// CreateUserRequest asks for a user.
type CreateUserRequest struct {
	Username string        `json:"username"`
	Password string        `json:"password"`
	Grants   []model.Grant `json:"grants"`
}

// CreateUser creates a user (U-1 to U-4).
func (s *Service) CreateUser(ctx context.Context, by request.Caller, in Input[CreateUserRequest]) (u model.User, err error) {
	req, err := in.read(by.MayAdminister())
	if err := cmp.Or(err, access.ValidateUsername(req.Username), access.ValidatePassword("password", req.Password), access.ValidateGrants(req.Grants)); err != nil {
		return u, err
	}
	u, err = attempt(ctx, s, by, func(ctx context.Context, by *access.Caller) (model.User, error) {
		if err := by.MayGive(req.Grants); err != nil { // before the cost of a hash
			return u, err
		}
		hash, err := s.Passwords.Hash(ctx, req.Password)
		if err != nil {
			return u, err
		}
		return createUser().atLeader(ctx, s, peer.Change{Caller: by.Identity()}, newUser{req.Username, hash, req.Grants})
	})
	return u, s.finish(ctx, by, "user.create", req.Username, 201, err)
}

// DeleteUser deletes another user (U-7, U-8).
func (s *Service) DeleteUser(ctx context.Context, by request.Caller, username string) error {
	if err := by.MayAdminister(); err != nil {
		return err
	}
	_, err := deleteUser().run(ctx, s, by, peer.Change{}, userUpdate{Username: username})
	return s.finish(ctx, by, "user.delete", username, 204, err)
}

// GrantsRequest asks for other grants. An empty list removes them all.
type GrantsRequest struct {
	Grants *[]model.Grant `json:"grants"`
}

// SetGrants replaces all grants of a user and keeps its password (U-9, U-10).
func (s *Service) SetGrants(ctx context.Context, by request.Caller, username string, in Input[GrantsRequest]) (u model.User, err error) {
	req, err := in.read(by.MayAdminister())
	if err != nil || req.Grants == nil {
		return u, cmp.Or[error](err, request.Invalid("grants required"))
	}
	if err := access.ValidateGrants(*req.Grants); err != nil {
		return u, err
	}
	u, err = setGrants().run(ctx, s, by, peer.Change{}, userUpdate{Username: username, Grants: req.Grants})
	return u, s.finish(ctx, by, "user.grants", username, 200, err)
}

// PasswordRequest asks for another password.
type PasswordRequest struct {
	New     string `json:"new_password"`
	Current string `json:"current_password"` // required unless the caller is an admin
}

// SetPassword replaces a password (U-11 to U-16). A wrong current password counts as a failed login,
// and too many are rejected with *model.AuthThrottledError.
func (s *Service) SetPassword(ctx context.Context, by request.Caller, username string, in Input[PasswordRequest]) error {
	req, err := in.read(by.MayAdministerOrBe(username))
	if err := cmp.Or(err, access.ValidatePassword("new_password", req.New)); err != nil {
		return err
	}
	_, err = attempt(ctx, s, by, func(ctx context.Context, by *access.Caller) (u model.User, err error) {
		if err = by.MayAdministerOrBe(username); err == nil && !by.Admin() {
			err = s.Passwords.Verify(ctx, username, req.Current)
		}
		if errors.Is(err, model.ErrUnauthenticated) {
			return u, access.DeniedPassword
		}
		update := userUpdate{Username: username}
		if err == nil {
			update.PasswordHash, err = s.Passwords.Hash(ctx, req.New)
		}
		if err != nil {
			return u, err
		}
		return setPassword().atLeader(ctx, s, peer.Change{Caller: by.Identity()}, update)
	})
	return s.finish(ctx, by, "user.password", username, 204, err)
}
