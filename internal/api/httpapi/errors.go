package httpapi

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/rawjson"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/queue/ingress"
)

// translate turns any error of a handler into the answer. op is the operation's
// name in the text of a 500.
func translate(op string, err error) *refusal {
	if r, ok := err.(*refusal); ok {
		return r
	}
	var malformed rawjson.Error
	if errors.As(err, &malformed) {
		return invalidJSON(malformed.Error())
	}
	var in *ingress.MessageError
	if errors.As(err, &in) {
		return inMessage(in.Index, translate(op, in.Err))
	}
	if d, ok := errors.AsType[*model.DetailedError](err); ok {
		return detailed(d)
	}
	r, ok := model.RefuseClient(err)
	var answered *peer.StatusError
	switch {
	case errors.As(err, &answered) && !errors.Is(answered, model.ErrNotLeader): // who leads is no client's business
		r.Status, r.Text = answered.Status, answered.Text
		r.Code = cmp.Or(answered.Code, r.Code, codeInternal)
	case ok:
	case errors.Is(err, context.Canceled):
		return errClientGone
	case errors.Is(err, context.DeadlineExceeded):
		return outcomeUnknown("no decision within the time of one request", err)
	default:
		r = model.Refusal{Status: 500, Code: codeInternal, Text: op + " failed"}
	}
	return &refusal{status: r.Status, code: r.Code, text: r.Text, retryAfter: r.RetryAfter, plain: r.Plain, cause: err}
}

// aboutNode reports whether the error is a state of this node, so that another node may serve the
// request. The response then closes the connection: behind a balancer that picks a node for each
// connection, a client has no other way to leave (SRV-5). Overload is not such a state, because
// reconnecting adds to it.
func (r *refusal) aboutNode() bool {
	if _, remote := errors.AsType[*peer.StatusError](r); remote || r.from != nil {
		return false
	}
	switch r.code {
	case codeNotReady, codeInternal, "shutting_down", "node_draining", "disk_reserve", "authentication_unavailable",
		"control_plane_unavailable": // also what a node says that is cut off from the leader
		return true
	}
	return false
}

// detailed is the answer that has an error's details beside its text and code.
func detailed(d *model.DetailedError) *refusal {
	r := &refusal{status: d.Status, code: d.Code, text: d.Text}
	if more, err := json.Marshal(d.Details); err == nil {
		r.from = &relay{status: d.Status, contentType: typeJSON, body: fmt.Appendf(bytes.TrimSuffix(r.body(), []byte("}\n")), ",%s\n", more[1:])}
	}
	return r
}

// outcomeUnknown is E-CP2: the change may still be applied. cause is for the log.
func outcomeUnknown(why string, cause error) *refusal {
	r := translate("", fmt.Errorf("%w: %s", model.ErrOutcomeUnknown, why))
	r.cause = cause
	return r
}

// inMessage says which message of a batch a refusal is about. Answers that are
// not about one message (5xx, a missing topic) stay as they are.
func inMessage(i int, r *refusal) *refusal {
	if r.status >= 499 || r.status == 404 {
		return r
	}
	out := *r
	out.text = fmt.Sprintf("message %d: %s", i, r.text)
	return &out
}
