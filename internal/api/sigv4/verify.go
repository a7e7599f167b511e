package sigv4

import (
	"crypto/hmac"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
)

// Bounds of an access key's cache of signing keys. What does not fit is derived again for each request.
const (
	cachedScopesMax = 8   // two days around midnight, in four regions
	cachedScopeMax  = 128 // bytes of a scope, whose region the client chooses
)

// cachedKey is an entry of the cache, which holds an immutable []cachedKey, oldest first.
type cachedKey struct {
	scope string
	key   *signingKey
}

// Verify checks that secret made the signature that Parse found in r. body is the whole body as it
// arrived; a digest that the client states in a header is never believed (SQS-11). Errors are *Error.
//
// Deriving a signing key costs more than the rest of a small request's verification, so Verify keeps
// the latest in cache. The caller stores that value next to the secret, uses it for no other secret, and
// drops both together, so nothing of a deleted access key remains. Only a correct signature changes the
// cache: a client without the secret cannot push anything out.
func (s *Signature) Verify(r *http.Request, body []byte, secret string, cache *atomic.Value) error {
	known, _ := cache.Load().([]cachedKey)
	at := slices.IndexFunc(known, func(c cachedKey) bool { return c.scope == s.scope })
	var key *signingKey
	if at >= 0 {
		key = known[at].key
	} else {
		key = deriveKey(secret, s.scope)
	}
	want, err := s.compute(key, r, body)
	if err != nil {
		return err
	}
	if !hmac.Equal(want, []byte(s.hex)) { // in constant time
		return s.mismatch(r)
	}
	if at < 0 && len(s.scope) <= cachedScopeMax {
		// Of concurrent stores one wins, and the other keys are derived again. The clone lets go of the request.
		kept := known[max(0, len(known)+1-cachedScopesMax):]
		cache.Store(append(slices.Clip(kept), cachedKey{strings.Clone(s.scope), key}))
	}
	return nil
}

// mismatch is the error for a wrong signature. It says what the node saw, because a proxy may have
// changed that (SQS-15).
func (s *Signature) mismatch(r *http.Request) error {
	var dropped string
	for name := range strings.SplitSeq(strings.ToLower(s.headers), ";") {
		if name != "host" && headerValues(r, name) == nil {
			dropped = fmt.Sprintf(" The signed header %s did not arrive.", quote(name))
			break
		}
	}
	return failf(Mismatch, "the signature does not match; check the secret access key. The node saw the host %s and the path %s: "+
		"if the client used others, make the proxy pass the Host header (with its port), the path, the query and the body unchanged.%s",
		quote(r.Host), quote(rawPath(r)), dropped)
}
