package httpapi

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/metastore"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/queue/fanout"
	"github.com/narad-mq/narad/internal/service/request"
	"github.com/narad-mq/narad/internal/service/topics"
)

// Links changes fan-out links: package topics, on the leader.
type Links interface {
	RemoteLinks
	// CheckAttach refuses what a request gets wrong by itself.
	CheckAttach(req topics.AttachRequest) error
	Attach(ctx context.Context, req topics.AttachRequest) (parent *model.TopicView, err error)
	Detach(ctx context.Context, parent, child string, caller access.Identity) error
}

// Children lists a parent's children with their lag: package fanout. It opens no log.
type Children interface {
	Children(ctx context.Context, parent *model.TopicView) []fanout.Child
}

type attachBody struct {
	Child   string `json:"child"`
	DelayMS int64  `json:"delay_ms"`
	topics.RemoteTarget
}

// attachChild serves POST /v1/topics/{parent}/children (AC-1 to AC-12).
func (a *API) attachChild(c *call, be *Backends) error {
	var b attachBody
	err := a.readJSON(c, errBodyTooLarge, &b)
	if errors.Is(err, errBodyTooLarge) {
		return request.Invalid(err.Error()) // AC-2: 400, not 413
	}
	if err != nil {
		return err
	}
	req := topics.AttachRequest{Parent: c.topic, Child: b.Child, DelayMS: b.DelayMS, Caller: c.caller.Identity()}
	if err := be.Links.CheckAttach(req); err != nil {
		return err
	}
	if b.RemoteTarget != (topics.RemoteTarget{}) {
		return a.attachRemote(c, be, req, b.RemoteTarget)
	}
	extra := slog.String("child", b.Child)
	err = mayLink(c, be, req.Child, (*access.Caller).MayAttach)
	if err == nil && c.mustForward(be) {
		return a.forward(c, be, forwarded{
			change: peer.Change{Topic: c.topic, JSON: c.body},
			event:  "topic.attach", target: c.topic, extra: []slog.Attr{extra},
		})
	}
	var view *model.TopicView
	if err == nil {
		ctx, cancel := a.changeContext(c.req)
		defer cancel()
		view, err = be.Links.Attach(ctx, req)
	}
	if err := a.audited(c, "topic.attach", c.topic, 200, err, extra); err != nil {
		return err
	}
	return a.sendJSON(c, 200, view.Shown())
}

// mayLink checks the caller against this node's replica. What it lacks is the leader's to
// judge (AZ-20).
func mayLink(c *call, be *Backends, child string, may func(by *access.Caller, p, t *model.Topic) error) error {
	if c.onBehalf {
		return nil // as mayCreate
	}
	p, ok1 := be.Directory.Topic(c.topic)
	t, ok2 := be.Directory.Topic(child)
	if !ok1 || !ok2 {
		return nil
	}
	return may(c.caller, &p.Topic, &t.Topic)
}

// listChildren serves GET /v1/topics/{parent}/children (FO-10).
func (a *API) listChildren(c *call, be *Backends) error {
	names := [...]string{"partitions"}
	partitions, err := queryFlag(c.query, names, false)
	if err != nil {
		return err
	}
	names = [...]string{"confirmed"}
	confirmed, err := queryFlag(c.query, names, false)
	if err != nil {
		return err
	}
	view, err := readable(c, be)
	if confirmed && view == nil {
		err = confirmMissing(c, be)
	} else if confirmed && err == nil {
		err = confirm(c, be, view)
	}
	if err != nil {
		return err
	}
	children := be.Children.Children(c.req.Context(), view)
	for _, child := range children {
		child.Trim(partitions, c.caller.Admin())
	}
	return a.sendJSON(c, 200, struct {
		Parent   string            `json:"parent"`
		ParentID model.Incarnation `json:"parent_id"`
		Restore  model.ID          `json:"parent_restore_id,omitzero"`
		Children []fanout.Child    `json:"children"`
	}{view.Name, view.ID, view.RestoreID, children})
}

// confirm has the leader say that a topic still is this one: a node that is cut off goes by what it knows.
func confirm(c *call, be *Backends, v *model.TopicView) error {
	switch is, err := be.Directory.ConfirmGone(c.req.Context(), v.Name, v.ID); is {
	case metastore.Live:
		return nil
	case metastore.Gone:
		return model.ErrTopicNotFound
	default:
		return fmt.Errorf("%w: the leader does not confirm topic %q: %s", model.ErrUnavailable, v.Name, fmt.Sprint(err)) // not wrapped: whatever failed, the answer is the same
	}
}

// confirmMissing is the refusal for a topic that this node lacks: it may only be behind (RC-12).
func confirmMissing(c *call, be *Backends) error {
	if is, _ := be.Directory.ConfirmGone(c.req.Context(), c.topic, ""); is == metastore.Gone {
		return model.ErrTopicNotFound
	}
	return fmt.Errorf("%w: the leader does not confirm that topic %q is missing", model.ErrUnavailable, c.topic)
}

// detachChild serves DELETE /v1/topics/{parent}/children/{child} (DC-1 to DC-15).
func (a *API) detachChild(c *call, be *Backends) error {
	names := [...]string{"force"}
	force, err := queryFlag(c.query, names, false)
	if err != nil {
		return err
	}
	extra := slog.String("child", c.child)
	err = mayLink(c, be, c.child, (*access.Caller).MayDetach)
	if err == nil && abandons(be, force, c.child) {
		return a.abandon(c, be, "topic.detach", extra)
	}
	if err == nil && c.mustForward(be) {
		return a.forward(c, be, forwarded{
			change: peer.Change{Topic: c.topic, Child: c.child},
			event:  "topic.detach", target: c.topic, extra: []slog.Attr{extra},
		})
	}
	if err == nil {
		ctx, cancel := a.changeContext(c.req)
		defer cancel()
		err = be.Links.Detach(ctx, c.topic, c.child, c.caller.Identity())
	}
	if err := a.audited(c, "topic.detach", c.topic, 204, err, extra); err != nil {
		return err
	}
	c.empty(204)
	return nil
}
