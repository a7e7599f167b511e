package model

import "errors"

// Action is what a grant allows.
type Action string

// The actions.
const (
	ActionProduce Action = "produce" // produce and batch produce
	ActionConsume Action = "consume" // consume, ack, extend, nack, and all of ActionRead
	ActionRead    Action = "read"    // peek, offsets, replay
	ActionCreate  Action = "create"  // create topics of matching names
	ActionAdmin   Action = "admin"   // everything; takes no patterns
)

// Grant is one action on the topics its patterns match.
type Grant struct {
	Action   Action   `json:"action"`
	Patterns []string `json:"patterns,omitempty"`
}

// User is what the API shows of a user. Field order is the order of emission. Values
// are shared: copy before changing.
type User struct {
	Username    string  `json:"username"`
	Grants      []Grant `json:"grants,omitempty"`
	Root        bool    `json:"root,omitempty"`
	CreatedAtMS int64   `json:"created_at_ms"` // Unix milliseconds
	UpdatedAtMS int64   `json:"updated_at_ms"` // Unix milliseconds
}

// Account is the replicated record of a user, including the password hash and the access keys. It leaves the cluster
// only in a backup; the API returns its User.
type Account struct {
	User
	PasswordHash string      `json:"password_hash"`         // bcrypt
	AccessKeys   []AccessKey `json:"access_keys,omitempty"` // oldest first; data format 3
}

// RootUsername is the name of the root admin (ROOT-1).
const RootUsername = "admin"

// Errors for missing credentials or permissions. refusal.go maps them to responses.
var (
	// ErrUnauthenticated: 401 with a challenge; the error is an Unauthenticated.
	ErrUnauthenticated = errors.New("unauthenticated")
	// ErrForbidden: 403; the error is a Forbidden.
	ErrForbidden = errors.New("forbidden")
	// ErrAuthThrottled: 429; the error is an *AuthThrottledError.
	ErrAuthThrottled = errors.New("too many failed authentication attempts")
	// ErrAuthBusy: 429, the request waited too long for a password to be checked or hashed.
	ErrAuthBusy = errors.New("too many passwords are being checked on this node; retry")
	// ErrUsersUnknown: 503, the metadata replica has not caught up since the start.
	ErrUsersUnknown = errors.New("no credentials can be checked yet: this node has not caught up with the cluster since its start")
	// ErrAuthUnavailable: 500, the user store cannot be read; wrapped with the cause.
	ErrAuthUnavailable = errors.New("authentication unavailable")
)

// Unauthenticated is the error for missing or invalid credentials. It matches ErrUnauthenticated; the client sees
// its text.
type Unauthenticated string

// The cases of AUTH-2, AUTH-3 and SES-3.
const (
	CredentialsRequired Unauthenticated = "authentication required"
	CredentialsInvalid  Unauthenticated = "invalid credentials"
	SessionEnded        Unauthenticated = "the session has expired or was ended; sign in again"
)

func (e Unauthenticated) Error() string { return string(e) }

// Is makes the error match ErrUnauthenticated.
func (e Unauthenticated) Is(target error) bool { return target == ErrUnauthenticated }

// Forbidden is the error for a missing permission. It matches ErrForbidden; the client sees its text. The texts are
// in package access.
type Forbidden string

func (e Forbidden) Error() string { return string(e) }

// Is makes the error match ErrForbidden.
func (e Forbidden) Is(target error) bool { return target == ErrForbidden }

// AuthThrottledError says when the next attempt is allowed. It matches ErrAuthThrottled.
type AuthThrottledError struct {
	RetryAfter int // whole seconds, at least 1 (AUTH-12)
}

func (e *AuthThrottledError) Error() string { return ErrAuthThrottled.Error() }

// Is makes the error match ErrAuthThrottled.
func (e *AuthThrottledError) Is(target error) bool { return target == ErrAuthThrottled }
