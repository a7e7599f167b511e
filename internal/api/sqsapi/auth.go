package sqsapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/narad-mq/narad/internal/api/httpserver"
	"github.com/narad-mq/narad/internal/api/sigv4"
	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/memory"
	"github.com/narad-mq/narad/internal/base/model"
)

// A signature covers the body, so a client that knows only a key's id, which is no secret, can make the
// node read one. These bounds keep such clients from taking the memory that others need (SQS-16).
const (
	// unverifiedFree is the size of a body that is not counted. http.max_connections bounds the sum.
	unverifiedFree = 16 << 10
	// unverifiedMax is how many bytes of larger bodies are read at a time for one access key, over
	// connections that have not carried a correct signature yet.
	unverifiedMax = bodyBytesMax
	// unverifiedWaitMax is how long a request waits for its turn.
	unverifiedWaitMax = 2 * time.Second
)

var (
	errUnknownKey = &apiError{kind: invalidClientTokenID, message: "no user has this access key; check the access key id, " +
		"and that neither the key nor its user was deleted (narad user key ls)"}
	errUnverifiedBodies = &apiError{kind: requestThrottled, message: "too many large requests with this access key are arriving on new connections; " +
		"retry, and check that clients keep their connections open"}
)

// AccessKeys finds access keys: package access.
type AccessKeys interface {
	// Lookup returns the key as it is now, or model.AccessKeyUnknown.
	Lookup(id string) (*access.Key, error)
}

// credentials are what a request has shown to prove who sent it.
type credentials struct {
	signature sigv4.Signature
	key       *access.Key // nil until the signature is verified
}

// keyState is what this API keeps for an access key. It lives in access.Key.Derived, so it ends with the key.
type keyState struct {
	signingKeys atomic.Value // sigv4's cache
	unverified  *memory.Pool
}

func stateOf(key *access.Key) *keyState {
	if key.Derived.Load() == nil {
		key.Derived.CompareAndSwap(nil, &keyState{unverified: memory.NewPool("unverified", unverifiedMax)})
	}
	return key.Derived.Load().(*keyState)
}

// authenticate reads the body of a signed request and sets the caller. It checks the signature's form,
// scope and date, and that its key exists, before it reserves memory or reads a byte of the body.
func (c *call) authenticate() (err error) {
	signature := &c.credentials.signature
	if *signature, err = sigv4.Parse(c.req, "sqs", c.start); err != nil {
		return signatureError(err)
	}
	key, err := c.be.Keys.Lookup(signature.KeyID)
	if err != nil {
		return err
	}
	if size := c.unverifiedSize(); size > 0 {
		pool := stateOf(key).unverified
		if err := c.awaitTurn(pool, size); err != nil {
			return err
		}
		defer pool.Release(size)
	}
	if err = c.readBody(); err == nil {
		err = c.verify()
	}
	if err != nil { // before the response, which a client can stall
		c.body = nil
		c.releaseBody()
	}
	return err
}

// verify follows the body. It looks the key up again, because the key may have been deleted, or a grant
// revoked, while the client held the body back (SQS-17).
func (c *call) verify() error {
	signature := &c.credentials.signature
	key, err := c.be.Keys.Lookup(signature.KeyID)
	if err != nil {
		return err
	}
	if err := signature.Verify(c.req, c.body, key.Secret, &stateOf(key).signingKeys); err != nil {
		return signatureError(err)
	}
	access.MarkSigned(c.ctx())
	c.credentials.key, c.caller, c.identity = key, key.Caller, key.Caller.Username()
	return nil
}

// unverifiedSize returns how much of unverifiedMax the request's body needs.
func (c *call) unverifiedSize() int64 {
	switch size := c.req.ContentLength; {
	case size >= 0 && size <= unverifiedFree, size > bodyBytesMax, access.HasSigned(c.ctx()): // a body over the limit is never read
		return 0
	case size > 0:
		return size
	}
	return bodyBytesMax // the length is unknown
}

// awaitTurn takes size bytes of a key's pool for unverified bodies.
func (c *call) awaitTurn(pool *memory.Pool, size int64) error {
	if pool.TryAcquire(size) {
		return nil
	}
	limit, cancel := context.WithTimeout(c.ctx(), unverifiedWaitMax)
	defer cancel()
	err := pool.Acquire(limit, size)
	httpserver.RestartReadTimeout(c.resp, c.req, c.api.clock.Now())
	if err != nil {
		return cmp.Or[error](c.ctx().Err(), errUnverifiedBodies)
	}
	return nil
}

// Reauthenticate implements request.Credentials. It does not check the date again: a long poll may
// outlast its signature, but not its key.
func (c *call) Reauthenticate() (*access.Caller, error) {
	if err := c.checkCurrent(); err != nil {
		return nil, err
	}
	if !c.api.secured {
		return c.caller, nil
	}
	verified := c.credentials.key
	key, err := c.be.Keys.Lookup(verified.ID)
	switch {
	case err != nil:
		return nil, err
	case key.Secret != verified.Secret || key.Caller.Username() != c.identity: // deleted, and another key has its id
		return nil, model.AccessKeyUnknown
	}
	return key.Caller, nil
}

var kindByFault = map[sigv4.Fault]errorKind{
	sigv4.Missing:    missingAuthenticationToken,
	sigv4.Incomplete: incompleteSignature,
	sigv4.Mismatch:   signatureDoesNotMatch,
}

func signatureError(err error) error {
	if e, ok := errors.AsType[*sigv4.Error](err); ok {
		return kindByFault[e.Fault].errorf("%s", e.Text)
	}
	return err
}

// explainRefusal adds what to check to a service's refusal of a key or a user.
func (c *call) explainRefusal(err error) error {
	if errors.Is(err, model.AccessKeyUnknown) {
		return errUnknownKey
	}
	if e := translate(err); e.kind == accessDenied && c.credentials.key != nil {
		return &apiError{kind: accessDenied, refusal: e.refusal,
			message: fmt.Sprintf("%s; the access key acts as the user %q: check that user's grants (narad user ls)", e.message, c.identity)}
	}
	return err
}
