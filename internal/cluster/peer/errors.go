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

// ErrUnreached: nothing of the request can have been delivered. After any other error of
// a call that is not a *StatusError its outcome is unknown.
var ErrUnreached = noderpc.ErrUnreached

// ErrTakesNone: the node said that it takes no requests now. It comes with ErrUnreached.
var ErrTakesNone = noderpc.ErrTakesNone

// StatusError is a peer's refusal. It matches the sentinel of package model that it stands
// for, and errors.As finds the *model.AgedOutError and the model.Forbidden it carries.
type StatusError struct {
	Status               int
	Text, Code           string
	LeaderID, LeaderAddr string // of a 421 not_leader; either may be empty
	received             bool   // another node sent it; false = made here
}

func (e *StatusError) Error() string { return e.Text }

// Is makes the error match what it stands for.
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
		// Its text is the form it crosses in, so that clients read the same everywhere.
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

// codeNotLeader is the code of the refusal that may name the leader.
const codeNotLeader = "not_leader"

// refuse turns an error of a handler into a refusal. A *StatusError it made itself is one;
// one that came from a third node says nothing about this one. op names the operation in
// the text of a 500, which says no more; the cause is for the log.
func refuse(op noderpc.Op, err error) *StatusError {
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

// opText is how the API names an operation.
func opText(op noderpc.Op) string {
	switch op {
	case noderpc.OpAck, noderpc.OpExtendAck, noderpc.OpNack, noderpc.OpAckBatch:
		return noderpc.OpAck.String()
	}
	return op.String()
}

// wireRefusal is the JSON of a refusal.
type wireRefusal struct {
	Error string `json:"error"`
	Code  string `json:"code,omitempty"`
	// Both are there in a 421 not_leader, and in no other.
	LeaderID   *string `json:"leader_id,omitempty"`
	LeaderAddr *string `json:"leader_addr,omitempty"`
}

// response encodes the refusal.
func (e *StatusError) response() noderpc.Response {
	w := wireRefusal{Error: e.Text, Code: e.Code}
	if e.Code == codeNotLeader {
		w.LeaderID, w.LeaderAddr = &e.LeaderID, &e.LeaderAddr
	}
	return jsonResponse(e.Status, w)
}

// refusalOf decodes a refusal. Bytes that are not its JSON are its text.
func refusalOf(res noderpc.Response) *StatusError {
	e := &StatusError{Status: res.Status, received: true}
	var w wireRefusal
	if len(res.Body) <= refusalBytesMax && json.Unmarshal(res.Body, &w) == nil {
		e.Text, e.Code = w.Error, w.Code
		if w.LeaderID != nil && len(*w.LeaderID) <= nameBytesMax {
			e.LeaderID = *w.LeaderID
		}
		if w.LeaderAddr != nil && len(*w.LeaderAddr) <= addrBytesMax {
			e.LeaderAddr = *w.LeaderAddr
		}
	}
	if e.Text == "" {
		e.Text = strings.TrimSpace(string(res.Body[:min(len(res.Body), refusalTextMax)]))
	}
	if e.Text == "" {
		e.Text = fmt.Sprintf("status %d", res.Status)
	}
	return e
}
