package peer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
)

// Mux takes the handlers of operations: a *noderpc.Server.
type Mux interface {
	Handle(op noderpc.Op, h noderpc.Handler, gate func(body []byte) noderpc.Gate)
	// Logger gets why an operation failed in a way its caller is not told.
	Logger() *slog.Logger
}

// Server serves other nodes from the parts of this one.
type Server struct {
	RPC    Mux
	Level  model.ReleaseLevel       // to act as; the zero value is the newest
	Leader func() (id, addr string) // its member id and API address, for a 421; either "" when not known; nil = never known
}

const (
	typeJSON   = "application/json"
	typeBinary = "application/octet-stream"
)

// handle serves an operation: do answers what decode reads. An answer is a noderpc.Response, nothing,
// an encoded message, or else a value that is sent as JSON. Errors become refusals; those that say
// nothing to the caller are logged here, where the cause is.
func handle[R any](s Server, op noderpc.Op, gate func(body []byte) noderpc.Gate, decode func(*noderpc.Decoder) (R, error), do func(context.Context, R) (any, error)) {
	if !knows(s.Level, featureOf(op)) {
		s.RPC.Handle(op, func(context.Context, []byte) noderpc.Response {
			return (&StatusError{Status: http.StatusBadRequest, Text: ErrUnsupported.Error()}).response()
		}, nil)
		return
	}
	s.RPC.Handle(op, func(ctx context.Context, body []byte) noderpc.Response {
		var answer any
		r, err := decode(noderpc.NewDecoder(body))
		if err == nil {
			answer, err = do(ctx, r)
		}
		if err != nil {
			return s.refuse(ctx, op, err)
		}
		return respond(answer)
	}, gate)
}

// at has a message read as a release does.
func at[R any](level model.ReleaseLevel, decode func(*noderpc.Decoder, model.ReleaseLevel) (R, error)) func(*noderpc.Decoder) (R, error) {
	return func(d *noderpc.Decoder) (R, error) { return decode(d, level) }
}

func respond(answer any) noderpc.Response {
	switch a := answer.(type) {
	case noderpc.Response:
		return a
	case nil:
		return empty()
	case noderpc.Encoder:
		return noderpc.Response{Status: http.StatusOK, ContentType: typeBinary, Body: a}
	}
	return jsonResponse(http.StatusOK, answer)
}

func (s Server) refuse(ctx context.Context, op noderpc.Op, err error) noderpc.Response {
	err = withheld(ctx, err)
	e := refuse(op, err)
	if e.Status == http.StatusInternalServerError {
		s.RPC.Logger().Error("peer request failed", slog.String("op", op.String()), slog.Any("err", err))
	}
	if e.Code == codeNotLeader && s.Leader != nil && e.LeaderID == "" && e.LeaderAddr == "" {
		e.LeaderID, e.LeaderAddr = s.Leader()
	}
	return e.response()
}

// errBehind: what this node's replica does not show may well exist.
var errBehind = fmt.Errorf("%w: this replica is behind the requester's", model.ErrUnavailable)

// withheld turns a refusal into an ErrUnavailable where the requester knows more than this
// node's replica, and so may have asked for something that exists.
func withheld(ctx context.Context, err error) error {
	if !noderpc.Behind(ctx) {
		return err
	}
	for _, denied := range []error{model.ErrTopicNotFound, model.ErrInvalid, model.ErrNotOwner, model.ErrIncarnation, model.ErrTopicChanged} {
		if errors.Is(err, denied) {
			return errBehind
		}
	}
	return err
}

func always(g noderpc.Gate) func([]byte) noderpc.Gate {
	return func([]byte) noderpc.Gate { return g }
}

func empty() noderpc.Response { return noderpc.Response{Status: http.StatusNoContent} }

// jsonResponse encodes v, which always encodes: it is made of strings, numbers and lists.
func jsonResponse(status int, v any) noderpc.Response {
	b, err := json.Marshal(v)
	if err != nil {
		panic(fmt.Sprintf("peer: encode an answer: %v", err))
	}
	return noderpc.Response{Status: status, ContentType: typeJSON, Body: append(b, '\n')}
}

// bounded refuses a string longer than a field may be.
func bounded(field, s string, most int) error {
	if len(s) > most {
		return fmt.Errorf("%w: %s of %d bytes, at most %d", model.ErrInvalid, field, len(s), most)
	}
	return nil
}

// topicName checks a topic's name as any stored one may be.
func topicName(name string) error {
	if name == "" {
		return fmt.Errorf("%w: no topic", model.ErrInvalid)
	}
	return bounded("topic", name, nameBytesMax)
}
