package remote

import (
	"cmp"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/hmac"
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
	sealFormat     = 1
	nonceBytes     = 12
	secretBytesMin = 32 // of a cluster secret that seals, decoded
)

// Reasons why a password cannot be decrypted. The texts appear in the response to a re-encrypt.
var (
	errKeyUnknown = errors.New("key_unknown")
	errOpenFailed = errors.New("open_failed")
)

// strong reports whether a secret looks like enough random bytes in hex or base64. A stolen disk allows offline
// guessing, so a passphrase is not enough.
func strong(secret string) bool {
	if raw, err := hex.DecodeString(secret); err == nil {
		return len(raw) >= secretBytesMin && strings.ContainsAny(secret, "0123456789") && strings.ContainsAny(secret, "abcdefABCDEF")
	}
	raw, err := base64.StdEncoding.DecodeString(secret)
	return err == nil && base64.StdEncoding.EncodeToString(raw) == secret && len(raw) >= secretBytesMin &&
		strings.ContainsAny(secret, "0123456789+/") && secret != strings.ToLower(secret) && secret != strings.ToUpper(secret)
}

// key holds the keys derived from one cluster secret.
type key struct {
	version string
	aead    cipher.AEAD
	macKey  []byte // of fingerprints
}

func deriveKey(secret string, salt []byte) (*key, error) {
	var errs []error
	expand := func(purpose string, bytes int) []byte {
		b, err := hkdf.Key(sha512.New, []byte(secret), salt, "narad remote credential "+purpose+" v1", bytes)
		errs = append(errs, err)
		return b
	}
	k := &key{version: hex.EncodeToString(expand("key version", 8)), macKey: expand("fingerprint", 64)}
	block, err := aes.NewCipher(expand("seal", 32))
	if err == nil {
		k.aead, err = cipher.NewGCMWithRandomNonce(block)
	}
	if err := errors.Join(append(errs, err)...); err != nil {
		return nil, fmt.Errorf("derive the key of remotes: %w", err)
	}
	return k, nil
}

// seal stores an encrypted password in r, bound to r's other fields.
func (k *key) seal(r *model.Remote, password []byte) {
	sealed := k.aead.Seal(nil, nil, password, boundTo(r))
	r.Sealed = model.Sealed{Version: sealFormat, KeyVersion: k.version, Nonce: sealed[:nonceBytes], Ciphertext: sealed[nonceBytes:]}
	mac := hmac.New(sha512.New, k.macKey)
	mac.Write([]byte(r.ID + "\x00"))
	mac.Write(password)
	r.Fingerprint = hex.EncodeToString(mac.Sum(nil)[:6])
}

// unseal decrypts the password of r with the secret that it was sealed under.
func unseal(r *model.Remote, salt []byte, secrets ...string) ([]byte, error) {
	for _, secret := range secrets {
		if secret == "" { // anybody could seal under it
			continue
		}
		k, err := deriveKey(secret, salt)
		if err != nil || k.version != r.Sealed.KeyVersion {
			continue
		}
		password, err := k.aead.Open(nil, nil, slices.Concat(r.Sealed.Nonce, r.Sealed.Ciphertext), boundTo(r))
		if err != nil || r.Sealed.Version != sealFormat {
			return nil, errOpenFailed
		}
		return password, nil
	}
	return nil, errKeyUnknown
}

// boundTo returns the associated data: every field that decides who receives the password.
func boundTo(r *model.Remote) []byte {
	data := []byte("narad-remote-aad-v1")
	for _, field := range []string{r.Name, r.ID, r.URL, r.Username, cmp.Or(caDigest(r), "system-roots")} {
		data = append(binary.BigEndian.AppendUint32(data, uint32(len(field))), field...)
	}
	return data
}

// caDigest names the CA bundle of r; "" = it has none.
func caDigest(r *model.Remote) string {
	if r.CAPEM == "" {
		return ""
	}
	sum := sha512.Sum512([]byte(r.CAPEM))
	return hex.EncodeToString(sum[:])
}

// Origin returns the id that a target sees in place of a stream's name. It is secret, because anyone who knows an
// origin can make the stream's records look like duplicates (RC-29). The key is the salt, which no response shows
// and which, unlike the cluster's id and secret, never changes.
func (c *Client) Origin(stream string) string {
	mac := hmac.New(sha512.New, c.salt)
	mac.Write([]byte("narad origin v1\x00" + stream))
	return hex.EncodeToString(mac.Sum(nil)[:16])
}
