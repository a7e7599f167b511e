package peer

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
)

// Change is a metadata write that is forwarded to the Raft leader as the client sent it.
type Change struct {
	// Topic names the topic, the parent of a link, the user or the member. It is empty if the JSON
	// contains the name.
	Topic  string
	Child  string          // the child of an existing link
	Caller access.Identity // the leader authorizes the caller again
	JSON   []byte          // nil where the operation has none
	Force  bool            // for a delete or detach that ends a remote child, and to lift the rules of Q-7
}

// Answer is the Raft leader's HTTP response, which is relayed to the client unchanged.
type Answer struct {
	Status      int
	ContentType string
	Body        []byte
	Header      []noderpc.Header
}

// Changes executes metadata writes on the Raft leader. Any other node responds with 421.
type Changes interface {
	Change(ctx context.Context, op noderpc.Op, ch Change) Answer
}

// fields is the set of Change fields that an operation carries. The wire order is topic, child,
// JSON, caller, then force or name.
type fields uint8

const (
	hasTopic fields = 1 << iota
	hasChild
	hasJSON
	hasName  // Change.Topic as an optional last field: the username, if the JSON lacks it
	hasForce // optional and last
)

// changeOps are the operations of metadata writes.
var changeOps = [...]struct {
	op  noderpc.Op
	has fields
}{
	{noderpc.OpCreateTopic, hasJSON | hasForce},
	{noderpc.OpAlterTopic, hasTopic | hasJSON | hasForce},
	{noderpc.OpDeleteTopic, hasTopic | hasForce},
	{noderpc.OpCreateUser, hasJSON | hasName},
	{noderpc.OpUpdateUser, hasJSON | hasName},
	{noderpc.OpDeleteUser, hasJSON | hasName},
	{noderpc.OpAttachChild, hasTopic | hasJSON},
	{noderpc.OpRemoteWrite, hasJSON},
	{noderpc.OpDetachChild, hasTopic | hasChild | hasForce},
	{noderpc.OpPauseChild, hasTopic | hasChild | hasJSON},
	{noderpc.OpResumeChild, hasTopic | hasChild | hasJSON},
	{noderpc.OpSkipRecord, hasTopic | hasChild | hasJSON},
	{noderpc.OpRebalance, hasJSON},
	{noderpc.OpDecommission, hasTopic | hasJSON},
	{noderpc.OpChangePartition, hasTopic | hasJSON},
	{noderpc.OpRedrive, hasTopic | hasJSON},
	{noderpc.OpChangeQueue, hasTopic | hasJSON},
	{noderpc.OpAccessKey, hasJSON},
}

func fieldsOf(op noderpc.Op) (fields, error) {
	for _, c := range changeOps {
		if c.op == op {
			return c.has, nil
		}
	}
	return 0, fmt.Errorf("%w: %s is not a metadata change", model.ErrInvalid, op)
}

// encode appends the change. A field the operation does not carry must be empty.
func (ch *Change) encode(e *noderpc.Encoder, has fields) error {
	switch {
	case has&(hasTopic|hasName) == 0 && ch.Topic != "", has&hasChild == 0 && ch.Child != "", has&hasJSON == 0 && len(ch.JSON) > 0:
		return fmt.Errorf("%w: a change with topic %q, child %q and %d bytes of JSON", model.ErrInvalid, ch.Topic, ch.Child, len(ch.JSON))
	}
	if has&hasTopic != 0 {
		e.AppendStr(ch.Topic)
	}
	if has&hasChild != 0 {
		e.AppendStr(ch.Child)
	}
	if has&hasJSON != 0 {
		e.AppendBytes(ch.JSON)
	}
	appendIdentity(e, ch.Caller)
	if has&hasForce != 0 && ch.Force {
		e.AppendBool(true)
	}
	if has&hasName != 0 && ch.Topic != "" {
		e.AppendStr(ch.Topic)
	}
	return nil
}

func appendIdentity(e *noderpc.Encoder, id access.Identity) {
	e.AppendStr(id.Username)
	e.AppendU64(uint64(id.Stamp))
}

func identity(d *noderpc.Decoder) access.Identity {
	return access.Identity{Username: d.Str(), Stamp: access.Stamp(d.U64())}
}

// decodeChange reads a change. Its JSON aliases the request body.
func decodeChange(d *noderpc.Decoder, has fields) (ch Change, err error) {
	if has&hasTopic != 0 {
		ch.Topic = d.Str()
	}
	if has&hasChild != 0 {
		ch.Child = d.Str()
	}
	if has&hasJSON != 0 {
		ch.JSON = d.Bytes()
	}
	ch.Caller = identity(d)
	if has&hasForce != 0 && d.More() {
		ch.Force = d.Bool()
	}
	if has&hasName != 0 && d.More() {
		ch.Topic = d.Str()
	}
	if err := d.Done(); err != nil {
		return ch, err
	}
	if len(ch.JSON) > changeBytesMax {
		return ch, fmt.Errorf("%w: a change of %d bytes, at most %d", model.ErrInvalid, len(ch.JSON), changeBytesMax)
	}
	return ch, errors.Join(bounded("topic", ch.Topic, callerBytesMax), bounded("child", ch.Child, callerBytesMax),
		bounded("caller", ch.Caller.Username, callerBytesMax))
}

// Change asks the Raft leader to execute a metadata write; op is one of changeOps. It follows one
// 421 redirect and returns the response, whatever its status. An error means that no response
// arrived. After ErrUnreached nothing was delivered and the write can be retried; after any other
// error the outcome is unknown.
func (c *Client) Change(ctx context.Context, addr string, op noderpc.Op, ch Change) (Answer, error) {
	has, err := fieldsOf(op)
	if err != nil {
		return Answer{}, err
	}
	if len(ch.JSON) > changeBytesMax {
		return Answer{}, fmt.Errorf("%w: a change of %d bytes, at most %d", model.ErrInvalid, len(ch.JSON), changeBytesMax)
	}
	var e noderpc.Encoder
	if err := ch.encode(&e, has); err != nil {
		return Answer{}, err
	}
	res, err := c.sendToLeader(ctx, addr, op, changeBudget, e)
	switch {
	case err != nil:
		return Answer{}, err
	case unsupported(res):
		return Answer{Status: http.StatusNotImplemented, ContentType: "application/json", Body: []byte(tooOld)}, nil
	}
	return Answer{Status: res.Status, ContentType: res.ContentType, Body: res.Body, Header: res.Header}, nil
}

// tooOld is the response body for a change that the leader's release does not support.
const tooOld = `{"error":"the leader runs a release that does not know this change; upgrade it first","code":"not_implemented"}` + "\n"

// sendToLeader sends a request and, after a 421, sends it once more to the leader that the 421
// names.
func (c *Client) sendToLeader(ctx context.Context, addr string, op noderpc.Op, budget time.Duration, body []byte) (noderpc.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, budget)
	defer cancel()
	res, err := c.send(ctx, addr, op, body)
	if err != nil || res.Status != http.StatusMisdirectedRequest {
		return res, err
	}
	hint := decodeStatusError(res).LeaderAddr
	if hint == addr || address("leader", hint) != nil {
		return res, nil
	}
	return c.send(ctx, hint, op, body)
}

// ServeChanges serves the operations of Client.Change.
func (s Server) ServeChanges(c Changes) {
	for _, o := range changeOps {
		decode := func(d *noderpc.Decoder) (Change, error) { return decodeChange(d, o.has) }
		handle(s, o.op, nil, decode, func(ctx context.Context, ch Change) (any, error) {
			a := c.Change(ctx, o.op, ch)
			res := noderpc.Response{Status: a.Status, ContentType: a.ContentType, Body: a.Body, Header: a.Header}
			if res.Status == http.StatusMisdirectedRequest && decodeStatusError(res).LeaderAddr == "" {
				return nil, model.ErrNotLeader // the error response adds the leader's address, if known
			}
			return res, nil
		})
	}
}

// Forgetter removes a server that never became a member from the Raft configuration, on
// the leader; see membership.Membership.
type Forgetter interface {
	Forget(ctx context.Context, id string, caller access.Identity) (voter bool, err error)
}

// forgetRequest is op 34.
type forgetRequest struct {
	id     string
	caller access.Identity
}

func (r *forgetRequest) encode(e *noderpc.Encoder) {
	e.AppendStr(r.id)
	appendIdentity(e, r.caller)
}

func decodeForget(d *noderpc.Decoder) (r forgetRequest, err error) {
	r.id, r.caller = d.Str(), identity(d)
	if err := d.Done(); err != nil {
		return r, err
	}
	return r, errors.Join(memberID(r.id), bounded("caller", r.caller.Username, callerBytesMax))
}

// forgetAnswer is the JSON of op 34.
type forgetAnswer struct {
	ID    string `json:"id"`
	Voter bool   `json:"voter"`
}

// textCannotForget is the error text that FG-8 specifies.
const textCannotForget = "the leader runs a release that cannot forget a Raft server; upgrade it first"

// Forget asks the Raft leader to remove a Raft server on behalf of caller, and reports whether the
// server was a voter. It follows one 421 redirect. If the leader runs an older release, the error
// is a *StatusError with status 501.
func (c *Client) Forget(ctx context.Context, addr, id string, caller access.Identity) (voter bool, err error) {
	var e noderpc.Encoder
	(&forgetRequest{id, caller}).encode(&e)
	res, err := c.sendToLeader(ctx, addr, noderpc.OpForgetServer, changeBudget, e)
	if err == nil && unsupported(res) {
		return false, &StatusError{Status: http.StatusNotImplemented, Code: "not_implemented", Text: textCannotForget}
	}
	if res, err = accepted(res, err); err != nil {
		return false, err
	}
	var a forgetAnswer
	if err := readJSON(noderpc.OpForgetServer, addr, res, &a); err != nil {
		return false, err
	}
	return a.Voter, nil
}

// ServeForget serves op 34.
func (s Server) ServeForget(f Forgetter) {
	handle(s, noderpc.OpForgetServer, nil, decodeForget, func(ctx context.Context, r forgetRequest) (any, error) {
		voter, err := f.Forget(ctx, r.id, r.caller)
		return forgetAnswer{r.id, voter}, err
	})
}
