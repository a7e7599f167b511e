package access

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"strings"
)

// A session token is tokenPrefix followed by the unpadded base64url of these fields, big-endian (SES-2):
//
//	expiry in Unix milliseconds 8 | random id 16 | username | MAC 32
//
// The MAC also covers the user's password hash, which the token does not contain.
const (
	tokenPrefix     = "nst1."
	tokenIDBytes    = 16
	tokenFixedBytes = 8 + tokenIDBytes
	// tokenMax bounds the text that is decoded. A token with the longest username takes 165 bytes.
	tokenMax = 256
)

// token is the content of a session token.
type token struct {
	expiresAtMS int64
	id          [tokenIDBytes]byte
	username    string
}

// tokenKey is the key of the MAC.
type tokenKey []byte

// deriveTokenKey derives the key from a cluster secret, which every node has and no backup contains.
func deriveTokenKey(secret string) tokenKey {
	m := hmac.New(sha256.New, []byte(secret))
	m.Write([]byte("narad session token v1"))
	return m.Sum(nil)
}

func (t *token) fields() []byte {
	b := binary.BigEndian.AppendUint64(nil, uint64(t.expiresAtMS))
	return append(append(b, t.id[:]...), t.username...)
}

// sign returns the MAC of a token whose user has this password hash.
func (k tokenKey) sign(t *token, passwordHash string) []byte {
	digest := sha256.Sum256([]byte(passwordHash)) // of fixed length, so that it cannot run into the fields
	m := hmac.New(sha256.New, k)
	m.Write(digest[:])
	m.Write(t.fields())
	return m.Sum(nil)
}

func (t *token) encode(signature []byte) string {
	return tokenPrefix + base64.RawURLEncoding.EncodeToString(append(t.fields(), signature...))
}

// decodeToken splits a token into its content and its MAC, which it does not check.
func decodeToken(text string) (t token, signature []byte, ok bool) {
	encoded, ok := strings.CutPrefix(text, tokenPrefix)
	if !ok || len(text) > tokenMax || strings.ContainsAny(encoded, "\r\n") { // the decoder would skip line breaks
		return t, nil, false
	}
	b, err := base64.RawURLEncoding.Strict().DecodeString(encoded)
	signedBytes := len(b) - sha256.Size
	if err != nil || signedBytes <= tokenFixedBytes {
		return t, nil, false
	}
	t.expiresAtMS = int64(binary.BigEndian.Uint64(b))
	copy(t.id[:], b[8:])
	t.username = string(b[tokenFixedBytes:signedBytes])
	return t, b[signedBytes:], true
}

// SessionToken returns the session token in the value of an Authorization header. A bearer token of another issuer
// does not count as one.
func SessionToken(header string) (text string, ok bool) {
	scheme, text, _ := strings.Cut(header, " ")
	if !strings.EqualFold(scheme, "Bearer") || !strings.HasPrefix(text, tokenPrefix) {
		return "", false
	}
	return text, true
}
