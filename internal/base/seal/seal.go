// Package seal encrypts the credentials that the metastore holds and that a node needs in the clear: the passwords
// of remotes and the secrets of access keys. The node that receives a credential seals it, so that the leader, Raft,
// every disk and every backup see only ciphertext.
//
// A key is derived from the cluster secret and a salt by HKDF-SHA-512, and never stored. The info strings are
// "narad <purpose> <part> v1", for the parts "key version" (8 bytes, stored in hex), "seal" (32) and "fingerprint"
// (64). A credential is sealed with AES-256-GCM under a random nonce. The associated data is a label followed by the
// fields that the credential is bound to, each prefixed with its length in 4 bytes, big-endian.
package seal

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha512"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/narad-mq/narad/internal/base/model"
)

const (
	format         = 1
	nonceBytes     = 12
	secretBytesMin = 32 // of a cluster secret that seals, decoded
)

// Reasons why a credential cannot be decrypted. The texts appear in the response to a re-encrypt.
var (
	ErrKeyUnknown = errors.New("key_unknown")
	ErrOpenFailed = errors.New("open_failed")
)

// Purpose is a kind of credential. Each has keys of its own.
type Purpose string

// The purposes.
const (
	RemotePassword Purpose = "remote credential"
	AccessKey      Purpose = "access key"
)

// Strong reports whether a secret looks like enough random bytes in hex or base64. A stolen disk allows offline
// guessing, so a passphrase is not enough.
func Strong(secret string) bool {
	if raw, err := hex.DecodeString(secret); err == nil {
		return len(raw) >= secretBytesMin && strings.ContainsAny(secret, "0123456789") && strings.ContainsAny(secret, "abcdefABCDEF")
	}
	raw, err := base64.StdEncoding.DecodeString(secret)
	return err == nil && base64.StdEncoding.EncodeToString(raw) == secret && len(raw) >= secretBytesMin &&
		strings.ContainsAny(secret, "0123456789+/") && secret != strings.ToLower(secret) && secret != strings.ToUpper(secret)
}

// CheckSecret returns model.ErrPrecondition, with the steps to take, unless the cluster secret may seal. what names
// the credentials, in the plural.
func CheckSecret(secret, what string) error {
	switch {
	case secret == "":
		return fmt.Errorf("%w: %s are encrypted with NARAD_CLUSTER_SECRET, which is not set on this node; make one with: openssl rand -hex %d; "+
			"then restart the node with that value in the environment variable NARAD_CLUSTER_SECRET, and use the same value at every later start",
			model.ErrPrecondition, what, secretBytesMin)
	case !Strong(secret):
		return fmt.Errorf("%w: %s are encrypted with NARAD_CLUSTER_SECRET, which must be at least %d random bytes in hex or base64; "+
			"make one with: openssl rand -hex %[3]d; then stop all nodes and start them with that value in NARAD_CLUSTER_SECRET",
			model.ErrPrecondition, what, secretBytesMin)
	}
	return nil
}

// NewSalt returns a random salt.
func NewSalt() []byte {
	salt := make([]byte, model.SaltBytes)
	rand.Read(salt) // never fails since Go 1.24
	return salt
}

// Key holds the keys derived from one cluster secret and salt.
type Key struct {
	Version string // identifies the key without revealing it
	aead    cipher.AEAD
	macKey  []byte // of fingerprints
}

// Derive returns the key of a cluster secret and a salt.
func (p Purpose) Derive(secret string, salt []byte) (*Key, error) {
	var errs []error
	expand := func(part string, bytes int) []byte {
		b, err := hkdf.Key(sha512.New, []byte(secret), salt, "narad "+string(p)+" "+part+" v1", bytes)
		errs = append(errs, err)
		return b
	}
	k := &Key{Version: hex.EncodeToString(expand("key version", 8)), macKey: expand("fingerprint", 64)}
	block, err := aes.NewCipher(expand("seal", 32))
	if err == nil {
		k.aead, err = cipher.NewGCMWithRandomNonce(block)
	}
	if err := errors.Join(append(errs, err)...); err != nil {
		return nil, fmt.Errorf("derive the encryption key of a %s: %w", p, err)
	}
	return k, nil
}

// Seal encrypts a credential. It opens only with the same associated data.
func (k *Key) Seal(credential, boundTo []byte) model.Sealed {
	sealed := k.aead.Seal(nil, nil, credential, boundTo)
	return model.Sealed{Version: format, KeyVersion: k.Version, Nonce: sealed[:nonceBytes], Ciphertext: sealed[nonceBytes:]}
}

// Fingerprint returns a short digest that tells the credentials of one record apart, and cannot be used to guess them.
func (k *Key) Fingerprint(id string, credential []byte) string {
	mac := hmac.New(sha512.New, k.macKey)
	mac.Write([]byte(id + "\x00"))
	mac.Write(credential)
	return hex.EncodeToString(mac.Sum(nil)[:6])
}

// Open decrypts a credential with whichever of the cluster secrets sealed it. It fails with ErrKeyUnknown or
// ErrOpenFailed.
func (p Purpose) Open(s model.Sealed, salt, boundTo []byte, secrets ...string) ([]byte, error) {
	for _, secret := range secrets {
		if secret == "" { // anybody could seal under it
			continue
		}
		k, err := p.Derive(secret, salt)
		if err != nil || k.Version != s.KeyVersion {
			continue
		}
		credential, err := k.aead.Open(nil, nil, slices.Concat(s.Nonce, s.Ciphertext), boundTo)
		if err != nil || s.Version != format {
			return nil, ErrOpenFailed
		}
		return credential, nil
	}
	return nil, ErrKeyUnknown
}

// Bind returns the associated data of a label and fields.
func Bind(label string, fields ...string) []byte {
	data := []byte(label)
	for _, field := range fields {
		data = append(binary.BigEndian.AppendUint32(data, uint32(len(field))), field...)
	}
	return data
}
