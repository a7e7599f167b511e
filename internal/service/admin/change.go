package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/rawjson"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/service/request"
	"github.com/narad-mq/narad/internal/service/topics"
)

// Leader reaches the Raft leader, which makes every change of metadata (RT-3).
type Leader interface {
	// LeaderIsHere reports whether this node is the leader.
	LeaderIsHere() bool
	// Change sends a change to the leader, and returns the response whatever its status. After
	// model.ErrUnavailable, model.ErrInvalid or peer.ErrUnreached nothing was applied. After any
	// other error the outcome is unknown.
	Change(ctx context.Context, op noderpc.Op, ch peer.Change) (peer.Answer, error)
	// WaitUntilShown returns once the nodes in contact with the leader show its changes, or after
	// 1 s. On any other node it returns at once.
	WaitUntilShown(ctx context.Context)
}

// A change is an operation that only the Raft leader executes. Between nodes, Req is the JSON of a
// peer.Change and Res the body of a peer.Answer.
type change[Req, Res any] struct {
	op     noderpc.Op
	name   string // in log lines and in the text of a 500 (E-500)
	status int    // of success
	// apply runs on the leader, and must authorize ch.Caller. ch has the names that Req lacks.
	apply func(s *Service, ctx context.Context, ch peer.Change, req Req) (Res, error)
	// when selects among changes that share an op; nil matches every request.
	when func(Req) bool
}

// none is the request or the result of a change that has none.
type none struct{}

// server is the leader's side of a change of any type.
type server interface {
	serve(ctx context.Context, s *Service, op noderpc.Op, ch peer.Change) (_ peer.Answer, ok bool)
}

// changes are all that another node can forward. The first that matches a request serves it.
func changes() []server {
	return []server{
		createTopic(), alterTopic(), deleteTopic(), attach(), checkRemoteChild(), attachRemoteChild(), detach(),
		pauseChild(), resumeChild(), skipRecord(), writeRemote(), createUser(), setPassword(), setGrants(), deleteUser(),
		decommission(), changePartition(), rebalance(), startRedrive(), cancelRedrive(), stepRedrive(),
		createQueue(), changeQueue(), changeAccessKey(),
	}
}

// run has the leader make the change for a caller.
func (c change[Req, Res]) run(ctx context.Context, s *Service, by request.Caller, ch peer.Change, req Req) (Res, error) {
	return attempt(ctx, s, by, func(ctx context.Context, by *access.Caller) (Res, error) {
		ch.Caller = by.Identity()
		return c.atLeader(ctx, s, ch, req)
	})
}

// atLeader makes the change here if this node is the leader, and otherwise forwards it.
func (c change[Req, Res]) atLeader(ctx context.Context, s *Service, ch peer.Change, req Req) (Res, error) {
	if s.Leader.LeaderIsHere() {
		return c.apply(s, ctx, ch, req)
	}
	return c.forward(ctx, s.Leader, ch, req)
}

// attempt runs a change within the timeout. The leader rejects a caller whose password was set again
// after it was authenticated. If the credentials are still right, attempt tries once more (AZ-22).
func attempt[Res any](ctx context.Context, s *Service, by request.Caller, do func(context.Context, *access.Caller) (Res, error)) (Res, error) {
	ctx, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	res, err := do(ctx, by.Caller)
	if err == nil || request.Translate("", err).Status != 401 || partlyApplied(err) {
		return res, err
	}
	if now, denied := by.Reauthenticate(); denied == nil && now.Identity() != by.Identity() {
		return do(ctx, now)
	}
	return res, err
}

// finish is the last step of a change, whatever its outcome, and returns err. It writes the audit line
// and waits for the other nodes: the client may ask any of them next, and must find what it was told.
func (s *Service) finish(ctx context.Context, by request.Caller, event, target string, status int, err error, extra ...slog.Attr) error {
	defer s.Leader.WaitUntilShown(ctx)
	return request.Audit(s.Logger, by, event, target, status, err, extra...)
}

// forward sends the change to the leader. The error is the leader's own, or model.ErrUnavailable if
// nothing was applied, or model.ErrOutcomeUnknown.
func (c change[Req, Res]) forward(ctx context.Context, leader Leader, ch peer.Change, req Req) (res Res, err error) {
	if ch.JSON, err = encodeRequest(req); err != nil {
		return res, fmt.Errorf("encode %s: %w", c.name, err)
	}
	answer, err := leader.Change(ctx, c.op, ch)
	switch {
	case err != nil:
		return res, unanswered(ctx, err)
	case answer.Status == 421: // not even the node that the first one named is the leader
		return res, fmt.Errorf("%w: the leader is changing", model.ErrUnavailable)
	case answer.Status >= 300:
		return res, relayedError(answer)
	case c.status != 204:
		if err := json.Unmarshal(answer.Body, &res); err != nil {
			return res, fmt.Errorf("%w: the leader's response to %s: %w", model.ErrOutcomeUnknown, c.name, err)
		}
	}
	return res, nil
}

// encodeRequest returns the JSON of a request. A schema is copied byte for byte: json.Marshal would
// compact and escape it, and its size limit and its stored form would then depend on the node.
func encodeRequest(req any) ([]byte, error) {
	var schema []byte
	switch r := req.(type) {
	case none:
		return nil, nil
	case CreateTopicRequest:
		schema, r.Schema = r.Schema, nil
		req = r.CreateRequest
	case topics.AlterRequest:
		schema, r.Schema = r.Schema, nil
		req = r
	}
	doc, err := json.Marshal(req)
	if err != nil || schema == nil {
		return doc, err
	}
	if doc = doc[:len(doc)-1]; len(doc) > 1 {
		doc = append(doc, ',')
	}
	return fmt.Appendf(doc, `"schema":%s}`, schema), nil
}

// unanswered translates the error of a call to the leader that got no response.
func unanswered(ctx context.Context, err error) error {
	switch {
	case errors.Is(err, model.ErrUnavailable), errors.Is(err, model.ErrInvalid):
		return err
	case errors.Is(err, peer.ErrUnreached):
		return fmt.Errorf("%w: %w", model.ErrUnavailable, err)
	case errors.Is(ctx.Err(), context.Canceled):
		return ctx.Err()
	}
	// The client learns neither who the leader is nor what failed between the nodes.
	return request.OutcomeUnknown("the metastore leader did not answer", fmt.Errorf("%w: %w", model.ErrOutcomeUnknown, err))
}

// relayedBytesMax bounds the error response that is parsed for its text and code.
const relayedBytesMax = 64 << 10

// relayedError turns the leader's error response into an error, which keeps the body (BODY-5).
func relayedError(a peer.Answer) *model.Refusal {
	var body struct{ Error, Code string }
	plain := a.ContentType == request.TypeText
	if plain {
		body.Error = strings.TrimSuffix(string(a.Body), "\n")
	} else if len(a.Body) <= relayedBytesMax {
		_ = json.Unmarshal(a.Body, &body) // the status is enough
	}
	r := &model.Refusal{Status: a.Status, Code: body.Code, Text: cmp.Or(body.Error, fmt.Sprint("status ", a.Status)), Plain: plain, Relayed: string(a.Body)}
	if r.Code == "outcome_unknown" {
		r.Cause = model.ErrOutcomeUnknown
	}
	for _, h := range a.Header {
		if h.Name == "Retry-After" {
			r.RetryAfter = h.Value
		}
	}
	return r
}

// Change implements peer.Changes: it makes a change that another node forwarded. That node has
// checked the request and writes the audit line. A node that is not the leader responds with 421 and
// does not forward the change again.
func (s *Service) Change(ctx context.Context, op noderpc.Op, ch peer.Change) peer.Answer {
	if !s.Leader.LeaderIsHere() {
		return s.errorAnswer("request", ch, model.ErrNotLeader)
	}
	defer s.Leader.WaitUntilShown(ctx)
	limited, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	for _, c := range changes() {
		if answer, ok := c.serve(limited, s, op, ch); ok {
			return answer
		}
	}
	return s.errorAnswer("request", ch, request.Invalid(fmt.Sprintf("operation %s is not a change of metadata", op)))
}

func (c change[Req, Res]) serve(ctx context.Context, s *Service, op noderpc.Op, ch peer.Change) (peer.Answer, bool) {
	if op != c.op {
		return peer.Answer{}, false
	}
	var req Req
	if len(ch.JSON) > 0 {
		if err := rawjson.DecodeStrict(ch.JSON, "the body", &req); err != nil {
			return s.errorAnswer(c.name, ch, err), true
		}
	}
	if c.when != nil && !c.when(req) {
		return peer.Answer{}, false
	}
	answer := peer.Answer{Status: c.status}
	res, err := c.apply(s, ctx, ch, req)
	if err == nil && c.status != 204 {
		answer.Body, err = json.Marshal(res)
		answer.ContentType, answer.Body = request.TypeJSON, append(answer.Body, '\n')
	}
	if err != nil {
		return s.errorAnswer(c.name, ch, err), true
	}
	return answer, true
}

// errorAnswer is the response to a forwarded change that failed. A 421 lets the other node try the
// next leader, so it is sent only if nothing was applied. The cause of a 5xx is logged here, because
// the response does not have it.
func (s *Service) errorAnswer(op string, ch peer.Change, err error) peer.Answer {
	r := request.Translate(op, err)
	if errors.Is(err, model.ErrNotLeader) && !errors.Is(err, model.ErrOutcomeUnknown) && !partlyApplied(err) {
		r = &model.Refusal{Status: 421, Code: "not_leader", Text: model.ErrNotLeader.Error()}
	}
	request.LogServerError(s.Logger, s.errorLog, op, ch.Topic, r)
	answer := peer.Answer{Status: r.Status}
	answer.ContentType, answer.Body = request.ErrorBody(r)
	if r.RetryAfter != "" {
		answer.Header = []noderpc.Header{{Name: "Retry-After", Value: r.RetryAfter}}
	}
	return answer
}
