package remote

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha512"
	"encoding/hex"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/seal"
)

// sealPassword stores an encrypted password in r, bound to r's other fields.
func sealPassword(k *seal.Key, r *model.Remote, password []byte) {
	r.Sealed, r.Fingerprint = k.Seal(password, boundTo(r)), k.Fingerprint(r.ID, password)
}

// unseal decrypts the password of r with the secret that it was sealed under.
func unseal(r *model.Remote, salt []byte, secrets ...string) ([]byte, error) {
	return seal.RemotePassword.Open(r.Sealed, salt, boundTo(r), secrets...)
}

// boundTo returns the associated data: every field that decides who receives the password.
func boundTo(r *model.Remote) []byte {
	return seal.Bind("narad-remote-aad-v1", r.Name, r.ID, r.URL, r.Username, cmp.Or(caDigest(r), "system-roots"))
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
