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

// Mux registers the handlers of operations. *noderpc.Server implements it.
type Mux interface {
	Handle(op noderpc.Op, h noderpc.Handler, gate func(body []byte) noderpc.Gate)
	// Logger returns the logger for failures whose cause is not sent to the caller.
	Logger() *slog.Logger
}

// Server dispatches other nodes' requests to the components of this node.
type Server struct {
	RPC    Mux
	Level  model.ReleaseLevel       // the release to behave as; the zero value is the newest
	Leader func() (id, addr string) // the Raft leader's member id and API address, for a 421; "" if unknown; may be nil
}

const (
	typeJSON   = "application/json"
	typeBinary = "application/octet-stream"
)

// handle registers an operation: decode parses the request and do executes it. The result of do is
// a noderpc.Response, nil, an encoded message, or any other value, which is sent as JSON. Errors
// become error responses. An error whose cause is hidden from the caller is logged on this node.
func handle[R any](s Server, op noderpc.Op, gate func(body []byte) noderpc.Gate, decode func(*noderpc.Decoder) (R, error), do func(context.Context, R) (any, error)) {
	if !supports(s.Level, featureOf(op)) {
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
			return s.errorResponse(ctx, op, err)
		}
		return respond(answer)
	}, gate)
}

// atLevel returns a decoder that reads a message as the given release does.
func atLevel[R any](level model.ReleaseLevel, decode func(*noderpc.Decoder, model.ReleaseLevel) (R, error)) func(*noderpc.Decoder) (R, error) {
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

func (s Server) errorResponse(ctx context.Context, op noderpc.Op, err error) noderpc.Response {
	err = unavailableIfBehind(ctx, err)
	e := toStatusError(op, err)
	if e.Status == http.StatusInternalServerError {
		s.RPC.Logger().Error("peer request failed", slog.String("op", op.String()), slog.Any("err", err))
	}
	if e.Code == codeNotLeader && s.Leader != nil && e.LeaderID == "" && e.LeaderAddr == "" {
		e.LeaderID, e.LeaderAddr = s.Leader()
	}
	return e.response()
}

// errBehind means that something missing from this node's metadata may still exist.
var errBehind = fmt.Errorf("%w: this replica is behind the requester's", model.ErrUnavailable)

// unavailableIfBehind replaces an error with ErrUnavailable if the requester's metadata is newer
// than this node's, because the request may refer to something that this node has not seen yet.
func unavailableIfBehind(ctx context.Context, err error) error {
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

// jsonResponse encodes v, which cannot fail: v consists of strings, numbers and lists.
func jsonResponse(status int, v any) noderpc.Response {
	b, err := json.Marshal(v)
	if err != nil {
		panic(fmt.Sprintf("peer: encode a response: %v", err))
	}
	return noderpc.Response{Status: status, ContentType: typeJSON, Body: append(b, '\n')}
}

// bounded rejects a string that is longer than its field allows.
func bounded(field, s string, most int) error {
	if len(s) > most {
		return fmt.Errorf("%w: %s of %d bytes, at most %d", model.ErrInvalid, field, len(s), most)
	}
	return nil
}

// topicName checks that name is not empty and no longer than a stored topic name can be.
func topicName(name string) error {
	if name == "" {
		return fmt.Errorf("%w: no topic", model.ErrInvalid)
	}
	return bounded("topic", name, nameBytesMax)
}
