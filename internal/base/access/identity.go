package access

import (
	"crypto/sha256"
	"encoding/binary"

	"github.com/narad-mq/narad/internal/base/model"
)

// Identity is whom a node let in: what it tells the leader when it hands a change on. The
// zero value is nobody, and whoever asks while security is off.
type Identity struct {
	Username string
	Stamp    Stamp // of the password that was checked
}

// Stamp tells the passwords a username ever had apart. It is another one after every
// change of the password, to the same one too, and for a new user of an old name. It is no
// secret: a guess cannot be tested against it without the salt, which it does not tell.
type Stamp uint64

// StampOf is the stamp of a password by its bcrypt hash.
func StampOf(hash string) Stamp {
	sum := sha256.Sum256([]byte(hash))
	return Stamp(binary.BigEndian.Uint64(sum[:]))
}

// OnBehalf is the caller of a change that another node handed on. It may do nothing by
// itself: what counts is what LeaderCaller makes of its identity.
func OnBehalf(id Identity) *Caller { return &Caller{identity: id} }

// LeaderCaller is the caller as the leader's replica knows it, for the second check of a
// change, behind the barrier of the leader's term. A password that was changed since some
// node checked it, or a user that was deleted, is refused as if the leader had been asked.
// users is nil with security off.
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
