package admin

import (
	"context"
	"log/slog"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/remote/remote"
	"github.com/narad-mq/narad/internal/service/request"
)

// Every operation on remotes is for admins, and is audited even if it only reads, is denied or has a
// bad request (REM-1). The registry seals a password on this node and then forwards the write.

// CreateRemoteRequest asks for a remote.
type CreateRemoteRequest struct {
	Name string `json:"name"`
	remote.Fields
}

// CreateRemote adds a remote.
func (s *Service) CreateRemote(ctx context.Context, by request.Caller, in Input[CreateRemoteRequest]) (remote.Info, error) {
	defer s.Leader.WaitUntilShown(ctx)
	var name string
	return remoteOp(ctx, s, by, "remote.create", &name, 201, in, func(ctx context.Context, by *access.Caller, req CreateRemoteRequest) (remote.Info, error) {
		name = req.Name
		return s.Remotes.Create(ctx, by, name, req.Fields)
	})
}

// UpdateRemote changes a remote.
func (s *Service) UpdateRemote(ctx context.Context, by request.Caller, name string, in Input[remote.Fields]) (remote.Info, error) {
	defer s.Leader.WaitUntilShown(ctx)
	return remoteOp(ctx, s, by, "remote.update", &name, 200, in, func(ctx context.Context, by *access.Caller, f remote.Fields) (remote.Info, error) {
		return s.Remotes.Update(ctx, by, name, f)
	})
}

// DeleteRemote removes a remote. Without force, it must have no remote children.
func (s *Service) DeleteRemote(ctx context.Context, by request.Caller, name string, force Input[bool]) error {
	defer s.Leader.WaitUntilShown(ctx)
	_, err := remoteOp(ctx, s, by, "remote.delete", &name, 204, force, func(ctx context.Context, by *access.Caller, force bool) (none, error) {
		return none{}, s.Remotes.Delete(ctx, by, name, force)
	})
	return err
}

// ListRemotes returns all remotes; with nodes, also their state on every member.
func (s *Service) ListRemotes(ctx context.Context, by request.Caller, nodes Input[bool]) (remote.List, error) {
	return remoteOp(ctx, s, by, "remote.list", new(""), 200, nodes, func(ctx context.Context, _ *access.Caller, nodes bool) (remote.List, error) {
		return s.Remotes.List(ctx, nodes)
	})
}

// Remote is ListRemotes for one remote.
func (s *Service) Remote(ctx context.Context, by request.Caller, name string, nodes Input[bool]) (remote.Info, error) {
	return remoteOp(ctx, s, by, "remote.get", &name, 200, nodes, func(ctx context.Context, _ *access.Caller, nodes bool) (remote.Info, error) {
		return s.Remotes.Get(ctx, name, nodes)
	})
}

// TestRemoteRequest names a topic at a remote, and the local topic that would send to it.
type TestRemoteRequest struct {
	Topic  string `json:"topic"`
	Source string `json:"source"`
}

// TestRemote has every member check that it can reach a remote.
func (s *Service) TestRemote(ctx context.Context, by request.Caller, name string, in Input[TestRemoteRequest]) (remote.Verdict, error) {
	return remoteOp(ctx, s, by, "remote.test", &name, 200, in, func(ctx context.Context, _ *access.Caller, req TestRemoteRequest) (remote.Verdict, error) {
		return s.Remotes.Check(ctx, remote.CheckRequest{Remote: name, Topic: req.Topic, Source: req.Source})
	})
}

// remoteOp authorizes, runs and audits an operation. It reads target last, because a create finds the
// name in its request.
func remoteOp[Req, Res any](ctx context.Context, s *Service, by request.Caller, event string, target *string, status int,
	in Input[Req], do func(context.Context, *access.Caller, Req) (Res, error)) (res Res, err error) {
	req, err := in.read(s.Remotes.MayManage(by.Caller))
	if err == nil {
		res, err = attempt(ctx, s, by, func(ctx context.Context, by *access.Caller) (Res, error) { return do(ctx, by, req) })
	}
	var extra []slog.Attr
	if info, ok := any(res).(remote.Info); ok && err == nil {
		extra = info.Audit()
	}
	return res, request.Audit(s.Logger, by, event, *target, status, err, extra...)
}

func writeRemote() change[remote.Write, remote.Info] {
	return change[remote.Write, remote.Info]{op: noderpc.OpRemoteWrite, name: "create remote", status: 200,
		apply: func(s *Service, ctx context.Context, ch peer.Change, w remote.Write) (remote.Info, error) {
			return s.Remotes.Decide(ctx, ch.Caller, w)
		},
	}
}

// ForwardRemoteWrite returns remote.Options.Forward.
func ForwardRemoteWrite(leader Leader) func(context.Context, access.Identity, remote.Write) (remote.Info, error) {
	return func(ctx context.Context, caller access.Identity, w remote.Write) (remote.Info, error) {
		return writeRemote().forward(ctx, leader, peer.Change{Caller: caller}, w)
	}
}
