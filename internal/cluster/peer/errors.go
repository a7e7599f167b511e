package peer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
)

// ErrUnreached means that no part of the request was executed. After any other error that is not a
// *StatusError, the outcome of the call is unknown.
var ErrUnreached = noderpc.ErrUnreached

// ErrNotAccepting means that the node said it accepts no requests now. The error also matches
// ErrUnreached.
var ErrNotAccepting = noderpc.ErrNotAccepting

// StatusError is a peer's error response. errors.Is matches the corresponding sentinel of package
// model, and errors.As extracts a *model.AgedOutError or a model.Forbidden.
type StatusError struct {
	Status               int
	Text, Code           string
	LeaderID, LeaderAddr string // set in a 421 not_leader; either may be empty
	received             bool   // received from another node, not created locally
}

func (e *StatusError) Error() string { return e.Text }

// Is reports whether target is the sentinel that the response corresponds to.
func (e *StatusError) Is(target error) bool {
	if target == ErrUnsupported {
		return e.Status == http.StatusBadRequest && strings.Contains(e.Text, ErrUnsupported.Error())
	}
	return errors.Is(model.Refused(e.Status, e.Code, e.Text), target)
}

// As fills in the error types of package model that carry more than a text.
func (e *StatusError) As(target any) bool {
	switch t := target.(type) {
	case **model.AgedOutError:
		if e.Status != http.StatusGone {
			return false
		}
		var aged model.AgedOutError
		// The error travels as its text, so that clients see the same text from every node.
		if n, _ := fmt.Sscanf(e.Text, agedOutFormat, &aged.Offset, &aged.Oldest); n == 2 {
			*t = &aged
			return true
		}
	case *model.Forbidden:
		if e.Status == http.StatusForbidden {
			*t = model.Forbidden(e.Text)
			return true
		}
	}
	return false
}

// agedOutFormat is the text of a model.AgedOutError.
const agedOutFormat = "offset %d aged out of retention (oldest retained: %d)"

// codeNotLeader is the code of the error response that may name the Raft leader.
const codeNotLeader = "not_leader"

// toStatusError converts a handler's error into an error response. A *StatusError created on this
// node is used as it is. One received from a third node says nothing about this node, so it becomes
// ErrUnavailable. The text of a 500 only names op; the cause goes to the log.
func toStatusError(op noderpc.Op, err error) *StatusError {
	var made *StatusError
	switch {
	case errors.As(err, &made) && !made.received:
		return made
	case made != nil:
		err = model.ErrUnavailable
	case errors.Is(err, noderpc.ErrTrailing):
		err = fmt.Errorf("%w: %w", model.ErrTrailingData, err)
	case errors.Is(err, noderpc.ErrTruncated), errors.Is(err, noderpc.ErrPartition):
		err = fmt.Errorf("%w: %s request: %w", model.ErrInvalid, op, err)
	}
	r, ok := model.RefuseNode(err)
	if !ok && (errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)) {
		r, ok = model.RefuseNode(model.ErrUnavailable)
	}
	if !ok {
		r = model.Refusal{Status: http.StatusInternalServerError, Code: "internal", Text: opText(op) + " failed"}
	}
	return &StatusError{Status: r.Status, Code: r.Code, Text: r.Text}
}

// opText returns the name of an operation in the API's error texts.
func opText(op noderpc.Op) string {
	switch op {
	case noderpc.OpAck, noderpc.OpExtendAck, noderpc.OpNack, noderpc.OpAckBatch:
		return noderpc.OpAck.String()
	}
	return op.String()
}

// errorBody is the JSON of an error response.
type errorBody struct {
	Error string `json:"error"`
	Code  string `json:"code,omitempty"`
	// Both fields are present in a 421 not_leader and absent otherwise.
	LeaderID   *string `json:"leader_id,omitempty"`
	LeaderAddr *string `json:"leader_addr,omitempty"`
}

// response encodes the error as a response.
func (e *StatusError) response() noderpc.Response {
	w := errorBody{Error: e.Text, Code: e.Code}
	if e.Code == codeNotLeader {
		w.LeaderID, w.LeaderAddr = &e.LeaderID, &e.LeaderAddr
	}
	return jsonResponse(e.Status, w)
}

// decodeStatusError decodes an error response. A body that is not the expected JSON becomes the
// text.
func decodeStatusError(res noderpc.Response) *StatusError {
	e := &StatusError{Status: res.Status, received: true}
	var w errorBody
	if len(res.Body) <= errorBytesMax && json.Unmarshal(res.Body, &w) == nil {
		e.Text, e.Code = w.Error, w.Code
		if w.LeaderID != nil && len(*w.LeaderID) <= nameBytesMax {
			e.LeaderID = *w.LeaderID
		}
		if w.LeaderAddr != nil && len(*w.LeaderAddr) <= addrBytesMax {
			e.LeaderAddr = *w.LeaderAddr
		}
	}
	if e.Text == "" {
		e.Text = strings.TrimSpace(string(res.Body[:min(len(res.Body), errorTextMax)]))
	}
	if e.Text == "" {
		e.Text = fmt.Sprintf("status %d", res.Status)
	}
	return e
}
