package sqsapi

import "github.com/narad-mq/narad/internal/base/access"

// credentials are what a request has shown to prove who sent it.
type credentials struct{}

// checkCredentials checks what it can of a signature before the body is read.
func (c *call) checkCredentials() error {
	return invalidClientTokenID.errorf("this node knows no access keys")
}

// verifySignature follows the body, and sets the caller.
func (c *call) verifySignature() error {
	c.credentials = credentials{}
	return c.checkCredentials()
}

// Reauthenticate implements request.Credentials.
func (c *call) Reauthenticate() (*access.Caller, error) {
	if err := c.checkCurrent(); err != nil {
		return nil, err
	}
	return c.caller, nil
}
