package httpapi

import (
	"context"

	"github.com/narad-mq/narad/internal/api/httpserver"
	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/service/request"
)

// Authenticator checks the credentials of a request: package access.
type Authenticator interface {
	// Authenticate returns the caller for the value of an Authorization header.
	Authenticate(ctx context.Context, authorization string) (*access.Caller, error)
}

// challenge is the header of a 401 (AUTH-2), unless the client uses sessions.
const challenge = `Basic realm="narad"`

// checkCurrent comes before every use of this node's metadata to authenticate a caller.
func (c *call) checkCurrent(be *Backends) error {
	if be.Current == nil {
		return nil
	}
	return be.Current(c.req.Context())
}

// by is the caller as the services take it.
func (c *call) by() request.Caller {
	return request.Caller{Caller: c.caller, LimitKey: c.identity, Credentials: c}
}

// Reauthenticate implements request.Credentials. While no user changes, it only reads a cache.
func (c *call) Reauthenticate() (*access.Caller, error) {
	be := c.api.serving.Load()
	if err := c.checkCurrent(be); err != nil {
		return nil, err
	}
	if !c.api.secured {
		return c.caller, nil
	}
	return be.Auth.Authenticate(c.req.Context(), c.req.Header.Get("Authorization"))
}

// authenticate identifies the caller (PIPE-3). Unknown paths, for which r is nil, need credentials too,
// so that nobody can probe for paths. A path that needs none has a nil caller, which may do nothing.
func (a *API) authenticate(c *call, r *route, ops bool, be *Backends) error {
	if !a.secured {
		c.caller, c.identity = a.everybody, httpserver.RemoteHost(c.req.RemoteAddr)
		return nil
	}
	switch {
	case ops, r != nil && r.ops && (r.path != metricsPath || a.openMetrics):
		return nil
	case be == nil:
		return request.ErrNotReady // the users are not known yet
	case c.route.anonymous && c.req.Header["Authorization"] == nil:
		return nil
	}
	caller, err := be.Auth.Authenticate(c.req.Context(), c.req.Header.Get("Authorization"))
	if err != nil {
		return err
	}
	c.caller, c.identity = caller, caller.Username()
	return nil
}
