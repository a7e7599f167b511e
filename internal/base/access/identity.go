package access

import (
	"crypto/sha256"
	"encoding/binary"

	"github.com/narad-mq/narad/internal/base/model"
)

// Identity is the user that a node authenticated, which it sends to the leader with a forwarded change. The zero
// value means nobody, and is also used while security is off.
type Identity struct {
	Username string
	Stamp    Stamp // of the password that was checked
}

// Stamp distinguishes the passwords that a username has ever had. It changes with every password change, even to the
// same password, and for a new user with an old name. It is not secret: testing a guess against it needs the salt,
// which it does not reveal.
type Stamp uint64

// StampOf is the stamp of a password by its bcrypt hash.
func StampOf(hash string) Stamp {
	sum := sha256.Sum256([]byte(hash))
	return Stamp(binary.BigEndian.Uint64(sum[:]))
}

// OnBehalf is the caller of a change that another node forwarded. It has no permissions itself; LeaderCaller derives
// them from its identity.
func OnBehalf(id Identity) *Caller { return &Caller{identity: id} }

// LeaderCaller returns the caller according to the leader's replica, for the second check of a change, after the
// barrier of the leader's term. If the password was changed or the user deleted since the first check, it fails as a
// direct request to the leader would. users is nil with security off.
func LeaderCaller(users Reader, id Identity) (*Caller, error) {
	if users == nil {
		return SecurityOff(), nil
	}
	acct, ok, err := users.User(id.Username)
	switch {
	case err != nil:
		return nil, err
	case !ok || StampOf(acct.PasswordHash) != id.Stamp:
		return nil, model.CredentialsInvalid
	}
	return callerOf(acct), nil
}

// callerOf is the caller of a request with the account's password.
func callerOf(acct model.Account) *Caller {
	c := NewCaller(acct.User)
	c.identity.Stamp = StampOf(acct.PasswordHash)
	return c
}
