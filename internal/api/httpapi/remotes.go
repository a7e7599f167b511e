package httpapi

import (
	"context"
	"log/slog"
	"net"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
	"github.com/narad-mq/narad/internal/remote/remote"
)

// remoteRoute makes the handler of a route of remotes (REM-1): for admins, and audited even if it only
// reads or is refused. The name of the remote is c.user.
func remoteRoute(event string, status int, do func(*API, context.Context, *call, *remote.Registry) (any, error)) func(*API, *call, *Backends) error {
	return func(a *API, c *call, be *Backends) error {
		ctx, cancel := a.changeContext(c.req)
		defer cancel()
		var answer any
		err := be.Remotes.MayManage(c.caller)
		if err == nil {
			answer, err = do(a, ctx, c, be.Remotes)
		}
		var extra []slog.Attr
		if info, ok := answer.(remote.Info); ok && err == nil {
			extra = info.Audit()
		}
		if err := a.audited(c, event, c.user, status, err, extra...); err != nil {
			return err
		}
		if answer == nil {
			c.empty(status)
			return nil
		}
		return a.sendJSON(c, status, answer)
	}
}

// private reports whether nobody on a network could read the request.
func (c *call) private() bool {
	return c.req.TLS != nil || net.ParseIP(remoteHost(c.req.RemoteAddr)).IsLoopback()
}

// queryFlag reads the only parameter of a query.
func queryFlag(query string, names [1]string, unset bool) (bool, error) {
	var p [1]param
	if err := queryParams(query, names[:], p[:]); err != nil || !p[0].set {
		return unset, err
	}
	return boolParam(names[0], p[0])
}

func (a *API) createRemote(ctx context.Context, c *call, r *remote.Registry) (any, error) {
	var b struct {
		Name string `json:"name"`
		remote.Fields
	}
	if err := a.readJSON(c, errUserBody, &b); err != nil {
		return nil, err
	}
	c.user, b.Private = b.Name, c.private()
	return r.Create(ctx, c.caller, b.Name, b.Fields)
}

func (a *API) updateRemote(ctx context.Context, c *call, r *remote.Registry) (any, error) {
	f := remote.Fields{Private: c.private()}
	if err := a.readJSON(c, errUserBody, &f); err != nil {
		return nil, err
	}
	return r.Update(ctx, c.caller, c.user, f)
}

func (a *API) deleteRemote(ctx context.Context, c *call, r *remote.Registry) (any, error) {
	names := [...]string{"force"}
	force, err := queryFlag(c.query, names, false)
	if err != nil {
		return nil, err
	}
	return nil, r.Delete(ctx, c.caller, c.user, force)
}

// showRemotes shows the remote that the path names, or all.
func (a *API) showRemotes(ctx context.Context, c *call, r *remote.Registry) (any, error) {
	names := [...]string{"nodes"}
	nodes, err := queryFlag(c.query, names, true)
	switch {
	case err != nil:
		return nil, err
	case c.user == "":
		return r.List(ctx, nodes)
	}
	return r.Get(ctx, c.user, nodes)
}

func (a *API) testRemote(ctx context.Context, c *call, r *remote.Registry) (any, error) {
	var b struct {
		Topic  string `json:"topic"`
		Source string `json:"source"`
	}
	if err := a.readJSON(c, errUserBody, &b); err != nil {
		return nil, err
	}
	return r.Check(ctx, remote.CheckRequest{Remote: c.user, Topic: b.Topic, Source: b.Source})
}

func (a *API) reencryptRemotes(ctx context.Context, c *call, r *remote.Registry) (any, error) {
	return r.Reencrypt(ctx, c.caller)
}

// ForwardRemoteWrite is remote.Options.Forward, to the leader that f reaches.
func ForwardRemoteWrite(f Forward) func(context.Context, access.Identity, remote.Write) (remote.Info, error) {
	return func(ctx context.Context, caller access.Identity, w remote.Write) (info remote.Info, err error) {
		err = sendChange(ctx, f, noderpc.OpRemoteWrite, caller, w, &info)
		return info, err
	}
}

// decideRemote is the leader's side of ForwardRemoteWrite.
func (a *API) decideRemote(c *call, be *Backends) error {
	var w remote.Write
	if err := a.readJSON(c, errUserBody, &w); err != nil {
		return err
	}
	info, err := be.Remotes.Decide(c.req.Context(), c.caller.Identity(), w)
	if err != nil {
		return err
	}
	return a.sendJSON(c, 200, info)
}
