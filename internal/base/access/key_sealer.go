package access

import (
	"crypto/rand"
	"errors"
	"fmt"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/seal"
)

// KeySealer encrypts and decrypts the secrets of access keys with one node's cluster secrets.
//
// Each key has a salt of its own. A record therefore needs nothing else to be opened in a restored cluster, and
// concurrent first writes have no shared salt to agree on. The associated data is the label "narad-access-key-aad-v1",
// the username and the key's id, so a secret that is moved to another user's record does not open.
type KeySealer struct {
	Secret     string // the cluster secret as the operator gave it; "" = none
	Previous   string // the previous secret, used only to decrypt
	LegacyAuth bool   // security.allow_legacy_cluster_auth, under which no credential is encrypted or decrypted (REM-7)
}

const (
	adviceLegacyAuth = "access keys cannot be used while security.allow_legacy_cluster_auth is on; turn it off and restart the node"
	adviceUnreadable = "start the node with the cluster secret that encrypted the key in NARAD_CLUSTER_SECRET or NARAD_CLUSTER_SECRET_PREVIOUS, " +
		"or delete the key and add a new one"
)

// NewKeyPair returns a random id and secret, as long as Amazon's: 20 and 40 characters. The secret has 200 bits.
func NewKeyPair() (id, secret string) {
	return "NK" + rand.Text()[:18], rand.Text()[:20] + rand.Text()[:20]
}

// Ready returns model.ErrPrecondition, with the steps to take, unless this node may seal.
func (s KeySealer) Ready() error {
	if s.LegacyAuth {
		return fmt.Errorf("%w: %s", model.ErrPrecondition, adviceLegacyAuth)
	}
	return seal.CheckSecret(s.Secret, "access keys")
}

// Seal stores the encrypted secret and a new salt in a user's key, whose ID must be set.
func (s KeySealer) Seal(username string, k *model.AccessKey, secret string) error {
	if err := s.Ready(); err != nil {
		return err
	}
	salt := seal.NewSalt()
	key, err := seal.AccessKey.Derive(s.Secret, salt)
	if err != nil {
		return err
	}
	k.Salt, k.Sealed = salt, key.Seal([]byte(secret), keyBoundTo(username, k))
	return nil
}

// Open decrypts the secret of a user's key, and reports whether it is sealed under the current cluster secret. The
// error is seal.ErrKeyUnknown or seal.ErrOpenFailed.
func (s KeySealer) Open(username string, k *model.AccessKey) (secret string, current bool, err error) {
	if s.LegacyAuth {
		return "", false, seal.ErrKeyUnknown
	}
	boundTo := keyBoundTo(username, k)
	plain, err := seal.AccessKey.Open(k.Sealed, k.Salt, boundTo, s.Secret)
	current = err == nil
	if errors.Is(err, seal.ErrKeyUnknown) {
		plain, err = seal.AccessKey.Open(k.Sealed, k.Salt, boundTo, s.Previous)
	}
	return string(plain), current, err
}

// unreadable is the error for a request that is signed with a key that Open rejected.
func (s KeySealer) unreadable() error {
	if s.LegacyAuth {
		return fmt.Errorf("%w: %s", model.ErrAccessKeyUnreadable, adviceLegacyAuth)
	}
	return fmt.Errorf("%w: %s", model.ErrAccessKeyUnreadable, adviceUnreadable)
}

func keyBoundTo(username string, k *model.AccessKey) []byte {
	return seal.Bind("narad-access-key-aad-v1", username, k.ID)
}
