package httpapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/service/request"
)

// Forward reaches the Raft leader, which decides every change of metadata (RT-3).
type Forward interface {
	// LeaderIsHere reports whether this node leads.
	LeaderIsHere() bool
	// Change has the leader make a change on behalf of a caller. A refusal is an answer.
	// An error that is model.ErrUnavailable or peer.ErrUnreached says that nothing was
	// applied; after any other one that is not known.
	Change(ctx context.Context, op noderpc.Op, ch peer.Change) (peer.Answer, error)
	// WaitUntilShown returns once the nodes in touch with this one show what it has decided, after
	// at most 1 s. On a node that does not lead it returns at once.
	WaitUntilShown(ctx context.Context)
	// Current returns once this node may act on its replica: at once, unless it has not heard
	// from the others for a while. model.ErrBehind says that it may not: others show more.
	Current(ctx context.Context) error
}

// mustForward reports whether another node decides what this call asks for. A change that
// was forwarded here is never forwarded again.
func (c *call) mustForward(be *Backends) bool {
	return be.Forward != nil && !c.onBehalf && !be.Forward.LeaderIsHere()
}

// waitUntilShown is the last step of a change before its answer, whatever that is: the client
// may ask any node next, and is to find there what it was told here.
func (c *call) waitUntilShown() {
	if c.shownBy != nil {
		c.shownBy.WaitUntilShown(c.req.Context())
	}
}

// mayAct reports whether this node's replica may say who calls, and what there is: it comes
// before every look at the users.
func (c *call) mayAct(be *Backends) error {
	if be.Forward == nil {
		return nil
	}
	return be.Forward.Current(c.req.Context())
}

// forwarded is a change that goes to the leader, and its audit line.
type forwarded struct {
	change        peer.Change
	event, target string
	extra         []slog.Attr
}

// forward has the leader make a change, writes the audit line, and passes the leader's
// answer on as it is.
func (a *API) forward(c *call, be *Backends, f forwarded) error {
	f.change.Caller = c.caller.Identity()
	answer, err := a.askLeader(c, be, f.change)
	status := 0
	if err == nil {
		status = answer.status
	}
	if err := a.audited(c, f.event, f.target, status, err, f.extra...); err != nil {
		return err
	}
	c.relay(answer)
	return nil
}

// forwardAlter has the leader apply all groups. When it refuses, this node does not know
// how far it got: the last group is not applied, and of the ones before nobody here can
// tell (AUD-3).
func (a *API) forwardAlter(c *call, be *Backends, groups []string) error {
	answer, err := a.askLeader(c, be, peer.Change{Topic: c.topic, Caller: c.caller.Identity(), JSON: c.body})
	if err == nil {
		a.auditGroups(c, groups, answer.status, nil)
		c.relay(answer)
		return nil
	}
	r := request.Translate(c.route.op, err)
	last := len(groups) - 1
	if errors.Is(err, model.ErrUnavailable) {
		last = 0 // nothing was delivered
	}
	a.auditGroups(c, groups[:last], r.Status, model.ErrOutcomeUnknown)
	a.auditGroups(c, groups[last:], r.Status, err)
	return r
}

// askLeader has the leader make a change. The answer is a success; whatever else comes back
// is an error.
func (a *API) askLeader(c *call, be *Backends, ch peer.Change) (*relay, error) {
	ctx, cancel := a.changeContext(c.req)
	defer cancel()
	return askLeader(ctx, be.Forward, c.route.change, ch)
}

// askLeader is one forwarded change. Its error says by model.ErrUnavailable that nothing
// was applied, by model.ErrOutcomeUnknown that nobody knows; or it is the leader's refusal.
func askLeader(ctx context.Context, f Forward, op noderpc.Op, ch peer.Change) (*relay, error) {
	answer, err := f.Change(ctx, op, ch)
	if err != nil {
		return nil, unanswered(ctx, err)
	}
	r := &relay{status: answer.Status, contentType: answer.ContentType, body: answer.Body, header: answer.Header}
	switch {
	case r.status < 300:
		return r, nil
	case r.status == 421: // also the node that was said to lead: nobody applied it
		return nil, fmt.Errorf("%w: the leader is moving", model.ErrUnavailable)
	}
	return nil, r.refusal()
}

// unanswered is the error of a call to the leader that brought no answer.
func unanswered(ctx context.Context, err error) error {
	switch {
	case errors.Is(err, model.ErrUnavailable):
		return err
	case errors.Is(err, peer.ErrUnreached):
		return fmt.Errorf("%w: %w", model.ErrUnavailable, err)
	case errors.Is(ctx.Err(), context.Canceled):
		return ctx.Err()
	}
	// The client learns neither who leads nor what failed between the nodes.
	return request.OutcomeUnknown("the metastore leader did not answer", fmt.Errorf("%w: %w", model.ErrOutcomeUnknown, err))
}

// relay is an answer of another node on its way to the client.
type relay struct {
	status      int
	contentType string
	body        []byte
	header      []noderpc.Header
}

// relayTextMax bounds the JSON of an answer that is read for its code, in bytes.
const relayTextMax = 64 << 10

// refusal is the answer as an error of this node.
func (r *relay) refusal() *refusal {
	out := &refusal{Status: r.status, Relayed: string(r.body)}
	var w struct{ Error, Code string }
	if len(r.body) <= relayTextMax && json.Unmarshal(r.body, &w) == nil {
		out.Text, out.Code = w.Error, w.Code
	}
	if r.contentType == request.TypeText {
		out.Text, out.Plain = strings.TrimSuffix(string(r.body), "\n"), true
	}
	for _, h := range r.header {
		if h.Name == "Retry-After" {
			out.RetryAfter = h.Value
		}
	}
	if out.Text == "" {
		out.Text = fmt.Sprintf("status %d", r.status)
	}
	if out.Code == "outcome_unknown" {
		out.Cause = model.ErrOutcomeUnknown
	}
	return out
}

// relay sends another node's answer (BODY-5).
func (c *call) relay(r *relay) {
	for _, h := range r.header {
		c.resp.Header().Set(h.Name, h.Value)
	}
	if len(r.body) == 0 {
		c.empty(r.status)
		return
	}
	contentType := r.contentType
	if contentType == "" {
		contentType = "application/octet-stream"
	}
	c.resp.Header().Set("X-Content-Type-Options", "nosniff")
	_ = c.send(r.status, contentType, r.body)
}
