package httpapi

import (
	"net"

	"github.com/narad-mq/narad/internal/api/httpserver"
	"github.com/narad-mq/narad/internal/remote/remote"
	"github.com/narad-mq/narad/internal/service/admin"
)

// private reports whether nobody on a network could read the request.
func (c *call) private() bool {
	return c.req.TLS != nil || net.ParseIP(httpserver.RemoteHost(c.req.RemoteAddr)).IsLoopback()
}

func (a *API) createRemote(c *call, be *Backends) error {
	return c.created(be.Admin.CreateRemote(c.req.Context(), c.by(), func(req *admin.CreateRemoteRequest) error {
		req.Private = c.private()
		return a.readJSON(c, errUserBody, req)
	}))
}

func (a *API) updateRemote(c *call, be *Backends) error {
	return c.ok(be.Admin.UpdateRemote(c.req.Context(), c.by(), c.name, func(f *remote.Fields) error {
		f.Private = c.private()
		return a.readJSON(c, errUserBody, f)
	}))
}

func (a *API) deleteRemote(c *call, be *Backends) error {
	return c.done(be.Admin.DeleteRemote(c.req.Context(), c.by(), c.name, c.flag("force", false)))
}

func (a *API) listRemotes(c *call, be *Backends) error {
	return c.ok(be.Admin.ListRemotes(c.req.Context(), c.by(), c.flag("nodes", true)))
}

func (a *API) getRemote(c *call, be *Backends) error {
	return c.ok(be.Admin.Remote(c.req.Context(), c.by(), c.name, c.flag("nodes", true)))
}

func (a *API) testRemote(c *call, be *Backends) error {
	return c.ok(be.Admin.TestRemote(c.req.Context(), c.by(), c.name, jsonInput[admin.TestRemoteRequest](a, c)))
}

func (a *API) reencryptRemotes(c *call, be *Backends) error {
	return c.ok(be.Admin.Reencrypt(c.req.Context(), c.by()))
}
