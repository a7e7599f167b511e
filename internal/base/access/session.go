package access

import (
	"crypto/hmac"
	"crypto/rand"
	"slices"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

// A session is a signed token and nothing else: no node stores it. Each use reads the user's record, so that a
// change of grants applies at once, and a new password hash or a deleted user ends the session (SES-3).

// SessionLifetime is how long a session token is valid. It cannot be renewed without the password.
const SessionLifetime = 12 * time.Hour

// DeniedRenewal is the error for a sign-in with a session token, which would keep a stolen token alive.
const DeniedRenewal model.Forbidden = "signing in needs the password; a session token cannot be renewed"

// newTokenKeys returns the keys of session tokens. The first signs, and each verifies.
func newTokenKeys(secret, previous string) []tokenKey {
	if secret == "" { // with the empty secret, a backup would be enough to sign
		secret = rand.Text()
	}
	keys := []tokenKey{deriveTokenKey(secret)}
	if previous != "" {
		keys = append(keys, deriveTokenKey(previous))
	}
	return keys
}

// SessionExpiry returns when the caller's session expires, in Unix milliseconds, or 0 if it sent no session token.
func (c *Caller) SessionExpiry() int64 {
	if c == nil || c.session == nil {
		return 0
	}
	return c.session.expiresAtMS
}

// StartSession returns a session token for a caller that has just proved its password, and the token's expiry in Unix
// milliseconds.
func (a *Authenticator) StartSession(by *Caller) (text string, expiresAtMS int64, err error) {
	if by.SessionExpiry() != 0 {
		return "", 0, DeniedRenewal
	}
	acct, ok, err := a.users.User(by.Username())
	switch {
	case err != nil:
		return "", 0, a.storeFailure(err)
	case !ok || StampOf(acct.PasswordHash) != by.Identity().Stamp: // the password has changed since it was checked
		return "", 0, model.CredentialsInvalid
	}
	t := token{expiresAtMS: a.clock.Now().Add(SessionLifetime).UnixMilli(), username: acct.Username}
	rand.Read(t.id[:]) // never fails since Go 1.24
	return t.encode(a.tokenKeys[0].sign(&t, acct.PasswordHash)), t.expiresAtMS, nil
}

// EndSession makes this node reject the caller's session token. It returns false if the caller sent none.
func (a *Authenticator) EndSession(by *Caller) bool {
	if by.SessionExpiry() == 0 {
		return false
	}
	a.signedOut.add(by.session, a.clock.Now().UnixMilli())
	return true
}

// resumeSession returns the caller of a session token. A bad token does not count as a failed login: a MAC cannot be
// guessed, and a forgotten browser tab must not lock its user out.
func (a *Authenticator) resumeSession(text string) (*Caller, error) {
	t, signature, ok := decodeToken(text)
	if !ok || a.clock.Now().UnixMilli() >= t.expiresAtMS {
		return nil, model.SessionEnded
	}
	if !a.users.CaughtUp() {
		return nil, model.ErrUsersUnknown
	}
	acct, ok, err := a.users.User(t.username)
	if err != nil {
		return nil, a.storeFailure(err)
	}
	signed := func(k tokenKey) bool { return hmac.Equal(signature, k.sign(&t, acct.PasswordHash)) }
	if !ok || !slices.ContainsFunc(a.tokenKeys, signed) || a.signedOut.has(&t) {
		return nil, model.SessionEnded
	}
	caller := callerOf(acct)
	caller.session = &t
	return caller, nil
}
