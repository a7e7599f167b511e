package admin

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/metastore"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/queue/fanout"
	"github.com/narad-mq/narad/internal/service/request"
	"github.com/narad-mq/narad/internal/service/topics"
)

// Links changes fan-out links on the leader: package topics.
type Links interface {
	// CheckAttach rejects a request that is invalid whatever exists. Any node can call it.
	CheckAttach(req topics.AttachRequest) error
	Attach(ctx context.Context, req topics.AttachRequest) (parent *model.TopicView, err error)
	Detach(ctx context.Context, parent, child string, caller access.Identity) error
	AttachRemote(ctx context.Context, req topics.AttachRequest, to topics.RemoteTarget) (topics.Attached, error)
	ChangeRemote(ctx context.Context, parent, child string, caller access.Identity, change topics.RemoteChange) (model.Topic, error)
	Abandon(ctx context.Context, topic, child string, caller access.Identity) error
}

// Children lists a parent's children with their lag, without opening a log: package fanout.
type Children interface {
	Children(ctx context.Context, parent *model.TopicView) []fanout.Child
}

// AttachRequest asks for a child. With any field of RemoteTarget set, it is a remote child.
type AttachRequest struct {
	Child   string `json:"child"`
	DelayMS int64  `json:"delay_ms,omitempty"`
	topics.RemoteTarget
}

func (r AttachRequest) local() bool { return r.RemoteTarget == topics.RemoteTarget{} }

func (r AttachRequest) link(ch peer.Change) topics.AttachRequest {
	return topics.AttachRequest{Parent: ch.Topic, Child: r.Child, DelayMS: r.DelayMS, Caller: ch.Caller}
}

// Attach attaches a child (AC-1 to AC-12, RC-1 to RC-6). The result is the parent, a model.Topic; for
// a remote child it is a topics.CreatedStub, or a topics.DryRun.
func (s *Service) Attach(ctx context.Context, by request.Caller, parent string, req AttachRequest) (res any, err error) {
	ch, status := peer.Change{Topic: parent}, 200
	switch err = s.Links.CheckAttach(req.link(ch)); {
	case err != nil:
		return nil, err
	case req.local():
		if err = s.mayLink(by.MayAttach, parent, req.Child); err == nil {
			res, err = attach().run(ctx, s, by, ch, req)
		}
		return res, s.finish(ctx, by, "topic.attach", parent, status, err, slog.String("child", req.Child))
	case req.DryRun: // only the leader authorizes changes of remote children
		res, err = checkRemoteChild().run(ctx, s, by, ch, req)
	default:
		res, err = attachRemoteChild().run(ctx, s, by, ch, req)
		status = 201
	}
	return res, s.finish(ctx, by, "remote_child.create", parent+"/"+req.Child, status, err, slog.String("remote", req.Remote), slog.Bool("dry_run", req.DryRun))
}

func attach() change[AttachRequest, model.Topic] {
	return change[AttachRequest, model.Topic]{op: noderpc.OpAttachChild, name: "attach child", status: 200, when: AttachRequest.local,
		apply: func(s *Service, ctx context.Context, ch peer.Change, req AttachRequest) (model.Topic, error) {
			return shown(s.Links.Attach(ctx, req.link(ch)))
		},
	}
}

func checkRemoteChild() change[AttachRequest, topics.DryRun] {
	return change[AttachRequest, topics.DryRun]{op: noderpc.OpAttachChild, name: "attach child", status: 200, when: func(r AttachRequest) bool { return r.DryRun },
		apply: func(s *Service, ctx context.Context, ch peer.Change, req AttachRequest) (topics.DryRun, error) {
			got, err := s.Links.AttachRemote(ctx, req.link(ch), req.RemoteTarget)
			return got.DryRun, err
		},
	}
}

func attachRemoteChild() change[AttachRequest, topics.CreatedStub] {
	return change[AttachRequest, topics.CreatedStub]{op: noderpc.OpAttachChild, name: "attach child", status: 201,
		apply: func(s *Service, ctx context.Context, ch peer.Change, req AttachRequest) (topics.CreatedStub, error) {
			got, err := s.Links.AttachRemote(ctx, req.link(ch), req.RemoteTarget)
			return got.Created, err
		},
	}
}

// mayLink checks the caller against this node's metadata. If this node lacks one of the topics, the
// leader decides (AZ-20).
func (s *Service) mayLink(may func(parent, child *model.Topic) error, parent, child string) error {
	p, hasParent := s.Directory.Topic(parent)
	c, hasChild := s.Directory.Topic(child)
	if !hasParent || !hasChild {
		return nil
	}
	return may(&p.Topic, &c.Topic)
}

// Detach detaches a child (DC-1 to DC-15). With force it abandons what a remote child has not sent (RC-13).
func (s *Service) Detach(ctx context.Context, by request.Caller, parent, child string, force bool) error {
	extra := []slog.Attr{slog.String("child", child)}
	err := s.mayLink(by.MayDetach, parent, child)
	if err == nil {
		force, extra = s.forced(force, child, extra)
		_, err = detach().run(ctx, s, by, peer.Change{Topic: parent, Child: child, Force: force}, none{})
	}
	return s.finish(ctx, by, "topic.detach", parent, 204, err, extra...)
}

func detach() change[none, none] {
	return change[none, none]{op: noderpc.OpDetachChild, name: "detach child", status: 204,
		apply: func(s *Service, ctx context.Context, ch peer.Change, _ none) (none, error) {
			if ch.Force && ch.Child != "" { // without a child, Abandon deletes the parent
				return none{}, s.Links.Abandon(ctx, ch.Topic, ch.Child, ch.Caller)
			}
			return none{}, s.Links.Detach(ctx, ch.Topic, ch.Child, ch.Caller)
		},
	}
}

// ChangeRemoteChild pauses or resumes a remote child, or skips a record, and returns the child's stub
// (RC-9 to RC-11).
func (s *Service) ChangeRemoteChild(ctx context.Context, by request.Caller, parent, child string, req topics.RemoteChange) (stub model.Topic, err error) {
	ch, event := peer.Change{Topic: parent, Child: child}, "remote_child."
	switch req := req.(type) {
	case topics.Pause:
		stub, err = pauseChild().run(ctx, s, by, ch, req)
		event += "pause"
	case topics.Resume:
		stub, err = resumeChild().run(ctx, s, by, ch, req)
		event += "resume"
	case topics.Skip:
		stub, err = skipRecord().run(ctx, s, by, ch, req)
		event += "skip"
	}
	return stub, s.finish(ctx, by, event, parent+"/"+child, 200, err, req.Audit()...)
}

func pauseChild() change[topics.Pause, model.Topic] {
	return remoteChildChange[topics.Pause](noderpc.OpPauseChild, "pause child")
}

func resumeChild() change[topics.Resume, model.Topic] {
	return remoteChildChange[topics.Resume](noderpc.OpResumeChild, "resume child")
}

func skipRecord() change[topics.Skip, model.Topic] {
	return remoteChildChange[topics.Skip](noderpc.OpSkipRecord, "skip record")
}

func remoteChildChange[Req topics.RemoteChange](op noderpc.Op, name string) change[Req, model.Topic] {
	return change[Req, model.Topic]{op: op, name: name, status: 200,
		apply: func(s *Service, ctx context.Context, ch peer.Change, req Req) (model.Topic, error) {
			return s.Links.ChangeRemote(ctx, ch.Topic, ch.Child, ch.Caller, req)
		},
	}
}

// ChildList is a parent's children.
type ChildList struct {
	Parent   string            `json:"parent"`
	ParentID model.Incarnation `json:"parent_id"`
	Restore  model.ID          `json:"parent_restore_id,omitzero"`
	Children []fanout.Child    `json:"children"`
}

// ListChildren lists the children of a topic (FO-10), with their lag by partition if that is asked for.
// With confirmed, the Raft leader has to confirm the parent's incarnation or that there is no such
// topic, because this node may be cut off or behind (RC-12).
func (s *Service) ListChildren(ctx context.Context, by request.Caller, parent string, partitions, confirmed bool) (ChildList, error) {
	view, err := s.readable(by, parent)
	if confirmed && view == nil {
		if is, _ := s.Directory.ConfirmGone(ctx, parent, ""); is != metastore.Gone {
			err = fmt.Errorf("%w: the leader does not confirm that topic %q is missing", model.ErrUnavailable, parent)
		}
	} else if confirmed && err == nil {
		if is, why := s.Directory.ConfirmGone(ctx, parent, view.ID); is == metastore.Gone {
			err = model.ErrTopicNotFound
		} else if is != metastore.Live { // the cause is not wrapped: whatever failed, the response is the same
			err = fmt.Errorf("%w: the leader does not confirm topic %q: %s", model.ErrUnavailable, parent, fmt.Sprint(why))
		}
	}
	if err != nil {
		return ChildList{}, err
	}
	children := s.Children.Children(ctx, view)
	for _, child := range children {
		child.Trim(partitions, by.Admin())
	}
	return ChildList{view.Name, view.ID, view.RestoreID, children}, nil
}
