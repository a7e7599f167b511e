package model

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Sentinels of access keys; see errors.go for the rules.
var (
	// ErrAccessKeyNotFound: the user has no key with that id.
	ErrAccessKeyNotFound = errors.New("access key not found")
	// ErrAccessKeyExists: some user already has a key with that id.
	ErrAccessKeyExists = errors.New("an access key with this id already exists")
	// ErrAccessKeyUnreadable: this node cannot decrypt the key's secret; wrapped with what to do.
	ErrAccessKeyUnreadable = errors.New("the access key cannot be decrypted on this node")
)

// AccessKeyUnknown is the error for a request that is signed with a key that no user has.
const AccessKeyUnknown Unauthenticated = "no user has this access key"

// Limits of access keys (SQS-102). The state machine enforces those of the count and the id.
const (
	AccessKeysMax      = 5 // per user
	AccessKeyIDMin     = 3
	AccessKeySecretMin = 16
	AccessKeyTextMax   = 128 // of an id and of a secret
)

// AccessKey is the replicated record of a key with which a user signs SQS requests. It is part of the user's Account.
type AccessKey struct {
	ID          string `json:"id"`   // unique in the cluster
	Salt        []byte `json:"salt"` // of the encryption key; new each time that the secret is sealed
	Sealed      Sealed `json:"sealed"`
	CreatedAtMS int64  `json:"created_at_ms"` // Unix milliseconds
	CreatedBy   string `json:"created_by"`
}

// Check returns ErrInvalid unless the record has a valid id and a sealed secret.
func (k *AccessKey) Check() error {
	if err := ValidateAccessKeyText("access_key_id", k.ID, AccessKeyIDMin); err != nil {
		return err
	}
	if len(k.Salt) != SaltBytes || k.Sealed.KeyVersion == "" {
		return fmt.Errorf("%w: access key %s has no sealed secret", ErrInvalid, k.ID)
	}
	return nil
}

// ValidateAccessKeyText returns ErrInvalid unless an id or a secret has least to AccessKeyTextMax letters and digits,
// which need no escaping in a URL. The error does not quote the text.
func ValidateAccessKeyText(field, text string, least int) error {
	other := func(r rune) bool { return (r < '0' || r > '9') && (r < 'A' || r > 'Z') && (r < 'a' || r > 'z') }
	if len(text) < least || len(text) > AccessKeyTextMax || strings.ContainsFunc(text, other) {
		return fmt.Errorf("%w: %s must be %d to %d characters from A-Z a-z 0-9", ErrInvalid, field, least, AccessKeyTextMax)
	}
	return nil
}

// AccessKeyIndex returns the position in AccessKeys of the key with this id, or -1.
func (a *Account) AccessKeyIndex(id string) int {
	return slices.IndexFunc(a.AccessKeys, func(k AccessKey) bool { return k.ID == id })
}
