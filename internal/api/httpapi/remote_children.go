package httpapi

import (
	"context"
	"log/slog"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/service/topics"
)

// RemoteLinks changes remote children: package topics, on the leader, which alone judges the caller.
type RemoteLinks interface {
	AttachRemote(ctx context.Context, req topics.AttachRequest, to topics.RemoteTarget) (topics.Attached, error)
	ChangeRemote(ctx context.Context, parent, child string, caller access.Identity, change topics.RemoteChange) (model.Topic, error)
	Abandon(ctx context.Context, topic, child string, caller access.Identity) error
}

// attachRemote is attachChild for a remote child (RC-1 to RC-6).
func (a *API) attachRemote(c *call, be *Backends, req topics.AttachRequest, to topics.RemoteTarget) error {
	f := forwarded{
		change: peer.Change{Topic: c.topic, JSON: c.body}, event: "remote_child.create", target: c.topic + "/" + req.Child,
		extra: []slog.Attr{slog.String("remote", to.Remote), slog.Bool("dry_run", to.DryRun)},
	}
	return a.decide(c, be, f, func(ctx context.Context) (int, any, error) {
		got, err := be.Links.AttachRemote(ctx, req, to)
		if to.DryRun {
			return 200, got.DryRun, err
		}
		return 201, got.Created, err
	})
}

// changeRemoteChild is the handler of POST /v1/topics/{parent}/children/{child}/<verb> (RC-9 to RC-11).
func changeRemoteChild[T topics.RemoteChange](verb string) func(*API, *call, *Backends) error {
	return func(a *API, c *call, be *Backends) error {
		var change T
		if c.req.ContentLength != 0 {
			if err := a.readJSON(c, errBodyTooLarge, &change); err != nil {
				return err
			}
		}
		f := forwarded{
			change: peer.Change{Topic: c.topic, Child: c.child, JSON: c.body}, event: "remote_child." + verb, target: c.topic + "/" + c.child,
			extra: change.Audit(),
		}
		return a.decide(c, be, f, func(ctx context.Context) (int, any, error) {
			stub, err := be.Links.ChangeRemote(ctx, c.topic, c.child, c.caller.Identity(), change)
			return 200, stub, err
		})
	}
}

// abandons reports whether force is asked for and has a meaning: the delete of that topic ends a remote child.
func abandons(be *Backends, force bool, topic string) bool {
	view, ok := be.Directory.Topic(topic)
	return force && ok && len(topics.Stubs(be.Directory, view)) > 0
}

// abandon is a delete or a detach with force (RC-13).
func (a *API) abandon(c *call, be *Backends, event string, extra ...slog.Attr) error {
	f := forwarded{change: peer.Change{Topic: c.topic, Child: c.child, Force: true}, event: event, target: c.topic, extra: append(extra, slog.Bool("force", true))}
	return a.decide(c, be, f, func(ctx context.Context) (int, any, error) {
		return 204, nil, be.Links.Abandon(ctx, c.topic, c.child, c.caller.Identity())
	})
}

// decide makes a change here if this node leads and forwards it if not, writes its audit line, and answers.
func (a *API) decide(c *call, be *Backends, f forwarded, change func(context.Context) (status int, answer any, err error)) error {
	if c.mustForward(be) {
		return a.forward(c, be, f)
	}
	ctx, cancel := a.changeContext(c.req)
	defer cancel()
	status, answer, err := change(ctx)
	if err := a.audited(c, f.event, f.target, status, err, f.extra...); err != nil {
		return err
	}
	if answer == nil {
		c.empty(status)
		return nil
	}
	return a.sendJSON(c, status, answer)
}
