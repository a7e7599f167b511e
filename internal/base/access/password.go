package access

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/crypto/bcrypt"

	"github.com/narad-mq/narad/internal/base/model"
)

// Hashing (AUTH-4, AUTH-7).
const (
	DefaultCost  = 10 // bcrypt cost of new hashes
	costMax      = 14 // of hashes accepted from another node: about a second of one core
	hashBytes    = 60
	hashingSlots = 2
)

// Matches reports whether the hash matches the password. An error means that the hash is malformed.
func Matches(hash, password string) (bool, error) {
	err := compare([]byte(hash), []byte(password))
	if errors.Is(err, bcrypt.ErrMismatchedHashAndPassword) {
		return false, nil
	}
	return err == nil, err
}

// compare rejects a password that bcrypt would truncate.
func compare(hash, password []byte) error {
	if len(password) > PasswordMax {
		return bcrypt.ErrMismatchedHashAndPassword
	}
	return bcrypt.CompareHashAndPassword(hash, password)
}

// ValidateHash accepts a bcrypt hash whose cost is low enough to verify.
func ValidateHash(hash string) error {
	cost, err := bcrypt.Cost([]byte(hash))
	if err != nil || len(hash) != hashBytes {
		return invalid("password hash is not a bcrypt hash of %d characters", hashBytes)
	}
	if cost > costMax {
		return invalid("password hash of cost %d, at most %d", cost, costMax)
	}
	return nil
}

// Hash hashes a valid password for the user store. At most two run at once; the others wait until ctx ends or for
// waitMax. It does not use the verification slots.
func (a *Authenticator) Hash(ctx context.Context, password string) (string, error) {
	t := a.clock.NewTimer(waitMax)
	defer t.Stop()
	select {
	case a.hashing <- struct{}{}:
		defer func() { <-a.hashing }()
	case <-t.C():
		return "", model.ErrAuthBusy
	case <-ctx.Done():
		err := fmt.Errorf("wait to hash a password: %w", ctx.Err())
		if errors.Is(err, context.DeadlineExceeded) { // nothing was asked for yet
			err = fmt.Errorf("%w: %w", model.ErrUnavailable, err)
		}
		return "", err
	}
	hash, err := bcrypt.GenerateFromPassword([]byte(password), a.cost)
	if err != nil {
		return "", fmt.Errorf("%w: %w", model.ErrInvalid, err)
	}
	return string(hash), nil
}
