package sqsapi

import (
	"errors"
	"fmt"

	"github.com/narad-mq/narad/internal/api/httpserver"
	"github.com/narad-mq/narad/internal/api/sigv4"
	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/model"
)

// unverifiedFree is the size of a body that is read before its signature is checked without waiting for a
// turn (SQS-16). http.max_connections bounds the sum.
const unverifiedFree = 16 << 10

var errUnknownKey = &apiError{kind: invalidClientTokenID, message: "no user has this access key; check the access key id, " +
	"and that neither the key nor its user was deleted (narad user key ls)"}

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
		release, waited, err := c.be.Queue.AdmitUnverified(c.ctx(), key.ID, size)
		if waited {
			httpserver.RestartReadTimeout(c.resp, c.req, c.api.clock.Now())
		}
		if err != nil {
			return err
		}
		defer release()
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
	if err := signature.Verify(c.req, c.body, key.Secret, &key.Derived); err != nil {
		return signatureError(err)
	}
	access.MarkSigned(c.ctx())
	c.credentials.key, c.caller, c.identity = key, key.Caller, key.Caller.Username()
	return nil
}

// unverifiedSize returns the size that the request's body needs a turn for, or 0.
func (c *call) unverifiedSize() int64 {
	switch size := c.req.ContentLength; {
	case size >= 0 && size <= unverifiedFree, size > bodyBytesMax, access.HasSigned(c.ctx()): // a body over the limit is never read
		return 0
	case size > 0:
		return size
	}
	return bodyBytesMax // the length is unknown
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
