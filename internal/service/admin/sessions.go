package admin

import (
	"fmt"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/service/request"
)

// Sessions issues and revokes session tokens: package access. No other node takes part, so signing in works without
// a Raft leader.
type Sessions interface {
	StartSession(by *access.Caller) (token string, expiresAtMS int64, err error)
	EndSession(by *access.Caller) bool
}

// Session is what the API shows of a caller.
type Session struct {
	Token           string        `json:"token,omitempty"` // only in the response to a sign-in
	SecurityEnabled bool          `json:"security_enabled"`
	Username        string        `json:"username"` // "" without credentials, and with security off
	Admin           bool          `json:"admin"`
	Root            bool          `json:"root,omitempty"`
	Grants          []model.Grant `json:"grants"`                  // never nil
	ExpiresAtMS     int64         `json:"expires_at_ms,omitempty"` // Unix milliseconds; 0 = no session token
}

// Session describes the caller, who may be anonymous (SES-4).
func (s *Service) Session(by request.Caller) (Session, error) {
	shown := Session{SecurityEnabled: s.Secured, Username: by.Username(), Admin: by.Admin(), Grants: []model.Grant{}, ExpiresAtMS: by.SessionExpiry()}
	if !by.Secured() {
		return shown, nil
	}
	acct, ok, err := s.Users.User(by.Username())
	switch {
	case err != nil:
		return Session{}, err
	case !ok:
		return Session{}, model.CredentialsInvalid
	}
	shown.Root, shown.Grants = acct.Root, append(shown.Grants, acct.Grants...)
	return shown, nil
}

// SignIn gives a session token to a caller that sent its password (SES-1).
func (s *Service) SignIn(by request.Caller) (Session, error) {
	if !s.Secured {
		return Session{}, fmt.Errorf("%w: signing in requires security.enabled; while it is off, requests need no credentials", model.ErrPrecondition)
	}
	session, err := s.Session(by)
	if err == nil {
		session.Token, session.ExpiresAtMS, err = s.Sessions.StartSession(by.Caller)
	}
	return session, request.Audit(s.Logger, by, "session.create", by.Username(), 201, err)
}

// SignOut makes this node reject the caller's session token (SES-5).
func (s *Service) SignOut(by request.Caller) error {
	if !s.Secured || !s.Sessions.EndSession(by.Caller) {
		return request.Invalid("the request has no session to end: send its token as Authorization: Bearer")
	}
	return request.Audit(s.Logger, by, "session.delete", by.Username(), 204, nil)
}
