package httpapi

import (
	"bytes"
	"context"
	"errors"
	"io"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/service/request"
)

// Authenticator checks the credentials of a request: package access.
type Authenticator interface {
	// Authenticate returns the caller a value of the header Authorization stands
	// for.
	Authenticate(ctx context.Context, authorization string) (*access.Caller, error)
}

// challenge is the header of every 401 (AUTH-2).
const challenge = `Basic realm="narad"`

// readmit reports whether a change that the leader refused with 401 is to be tried again,
// once: the caller's password was set anew since it was let in, and what it sent is right
// still. Nothing was applied, and this replica has come as far as the leader's by now.
func (a *API) readmit(c *call, be *Backends, err error) bool {
	var r *refusal
	if !a.secured || c.caller == nil || !errors.As(err, &r) || r.Status != 401 || errors.Is(err, errPartly) {
		return false
	}
	caller, err := be.Auth.Authenticate(c.req.Context(), c.req.Header.Get("Authorization"))
	if err != nil || caller.Identity() == c.caller.Identity() {
		return false
	}
	c.caller, c.req.Body, c.req.ContentLength = caller, io.NopCloser(bytes.NewReader(c.body)), int64(len(c.body))
	return true
}

// by is the caller as the services take it.
func (c *call) by() request.Caller {
	return request.Caller{Caller: c.caller, LimitKey: c.identity, Credentials: c}
}

// Reauthenticate implements request.Credentials. While no user changes, it only reads a cache.
func (c *call) Reauthenticate() (*access.Caller, error) {
	be := c.api.serving.Load()
	if err := c.mayAct(be); err != nil {
		return nil, err
	}
	if !c.api.secured {
		return c.caller, nil
	}
	return be.Auth.Authenticate(c.req.Context(), c.req.Header.Get("Authorization"))
}

// admit finds out who calls (PIPE-3). Unknown paths need credentials as well: without
// them nobody learns which paths there are. A path that needs none has no caller, who
// may do nothing. r is nil for an unknown one.
func (a *API) admit(c *call, r *route, ops bool, be *Backends) error {
	if !a.secured {
		c.caller, c.identity = a.everybody, remoteHost(c.req.RemoteAddr)
		return nil
	}
	switch {
	case ops, r != nil && r.ops && (r.path != metricsPath || a.openMetrics):
		return nil
	case be == nil:
		return request.ErrNotReady // nothing is known of users yet
	}
	caller, err := be.Auth.Authenticate(c.req.Context(), c.req.Header.Get("Authorization"))
	if err != nil {
		return err
	}
	c.caller, c.identity = caller, caller.Username()
	return nil
}
