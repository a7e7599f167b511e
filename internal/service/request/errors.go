package request

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/rawjson"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/queue/ingress"
)

// Codes that several places use. docs/errors.md lists all codes.
const (
	CodeInvalid  = "invalid_argument"
	CodeInternal = "internal"
	CodeNotReady = "not_ready"
)

var (
	// ErrClientGone is recorded for a client that disconnected, which never receives it.
	ErrClientGone = &model.Refusal{Status: 499, Code: "client_closed_request", Text: "client closed request"}
	// ErrNotReady rejects a request to a node that is still starting.
	ErrNotReady = &model.Refusal{Status: 503, Code: CodeNotReady, Text: "not ready"}
)

// Invalid rejects an argument; text says what is wrong with it.
func Invalid(text string) *model.Refusal {
	return &model.Refusal{Status: 400, Code: CodeInvalid, Text: "invalid argument: " + text}
}

// InvalidJSON rejects a JSON body; detail says what is wrong and where.
func InvalidJSON(detail string) *model.Refusal {
	return &model.Refusal{Status: 400, Code: "invalid_json", Text: "invalid json: " + detail}
}

// OutcomeUnknown reports a change that may still be applied (E-CP2). cause is for the log.
func OutcomeUnknown(why string, cause error) *model.Refusal {
	r := Translate("", fmt.Errorf("%w: %s", model.ErrOutcomeUnknown, why))
	r.Cause = cause
	return r
}

// Translate turns any error into the API error that the client gets. op names the operation in the
// text of a 500. The result may be shared, so copy it before you change it.
func Translate(op string, err error) *model.Refusal {
	if r, ok := err.(*model.Refusal); ok {
		return r
	}
	if malformed, ok := errors.AsType[rawjson.Error](err); ok {
		return InvalidJSON(malformed.Error())
	}
	if in, ok := errors.AsType[*ingress.MessageError](err); ok {
		return InMessage(in.Index, Translate(op, in.Err))
	}
	if r, ok := errors.AsType[*model.Refusal](err); ok {
		return r
	}
	r, known := model.RefuseClient(err)
	switch remote, ok := errors.AsType[*peer.StatusError](err); {
	case ok && !errors.Is(remote, model.ErrNotLeader): // clients are not told about Raft leadership
		r.Status, r.Text = remote.Status, remote.Text
		r.Code = cmp.Or(remote.Code, r.Code, CodeInternal)
	case known:
	case errors.Is(err, context.Canceled):
		return ErrClientGone
	case errors.Is(err, context.DeadlineExceeded):
		return OutcomeUnknown("no decision within the time of one request", err)
	default:
		r = model.Refusal{Status: 500, Code: CodeInternal, Text: op + " failed"}
	}
	r.Cause = err
	return &r
}

// InMessage says which message of a batch an error is about. Errors that are not about one message
// (5xx, a missing topic) stay as they are.
func InMessage(i int, r *model.Refusal) *model.Refusal {
	if r.Status >= ErrClientGone.Status || r.Status == 404 {
		return r
	}
	out := *r
	out.Text = fmt.Sprintf("message %d: %s", i, r.Text)
	return &out
}

// ClosesConnection reports whether the response with an error closes the client's connection. It does
// if the error is a state of this node, so that another node may serve the request: behind a balancer
// that picks a node for each connection, a client has no other way to leave (SRV-5). Overload is not
// such a state, because reconnecting adds to it.
func ClosesConnection(r *model.Refusal) bool {
	if r.Status == ErrClientGone.Status {
		return true
	}
	if _, remote := errors.AsType[*peer.StatusError](r); remote || r.Relayed != "" {
		return false
	}
	switch r.Code {
	case CodeNotReady, CodeInternal, "shutting_down", "node_draining", "disk_reserve", "authentication_unavailable",
		"control_plane_unavailable": // also returned by a node that is cut off from the Raft leader
		return true
	}
	return false
}

// Content types of responses.
const (
	TypeJSON = "application/json"
	TypeText = "text/plain; charset=utf-8"
)

// ErrorBody encodes an API error for a client of the native API or for the node that forwarded its
// request. The JSON form is {"error":...,"code":...} followed by the fields of Details. It is valid
// JSON whatever the text quotes.
func ErrorBody(r *model.Refusal) (contentType string, body []byte) {
	switch {
	case r.Code == "" && r.Relayed == "" || r.Plain:
		return TypeText, append([]byte(r.Text), '\n')
	case r.Relayed != "":
		return TypeJSON, []byte(r.Relayed)
	}
	body = append(make([]byte, 0, len(r.Text)+len(r.Code)+32), `{"error":`...)
	body = rawjson.AppendString(body, strings.ToValidUTF8(r.Text, "\ufffd"))
	body = rawjson.AppendString(append(body, `,"code":`...), r.Code)
	if r.Details != nil {
		if more, err := json.Marshal(r.Details); err == nil {
			return TypeJSON, fmt.Appendf(body, ",%s\n", more[1:])
		}
	}
	return TypeJSON, append(body, '}', '\n')
}

// LogServerError logs the cause of a 5xx, as often as limiter allows for its operation and code. It
// reports whether r is a server error: a node that is starting or stopping has not failed.
func LogServerError(log *slog.Logger, limiter *telemetry.Limiter, op, topic string, r *model.Refusal) bool {
	if r.Status < 500 || r.Code == CodeNotReady || r.Code == "shutting_down" {
		return false
	}
	if limiter.Allow(op + "/" + r.Code) {
		attrs := []any{slog.String("op", op), slog.Any("err", cmp.Or[error](r.Cause, r))}
		if topic != "" {
			attrs = append(attrs, slog.String("topic", topic))
		}
		log.Error("http server error", attrs...)
	}
	return true
}
