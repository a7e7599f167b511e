package httpapi

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/service/request"
	"github.com/narad-mq/narad/internal/testing/clocktest"
)

// loop is the way from a node to itself: it calls the handlers of what is served.
type loop map[noderpc.Op]noderpc.Handler

func (l loop) Handle(op noderpc.Op, h noderpc.Handler, _ func([]byte) noderpc.Gate) { l[op] = h }

func (l loop) Logger() *slog.Logger { return slog.New(slog.DiscardHandler) }

func (l loop) Call(ctx context.Context, _ string, op noderpc.Op, body []byte) (noderpc.Response, error) {
	return l[op](ctx, body), nil
}

// failingOwner is one whose every commit ends with err.
type failingOwner struct{ err error }

func (f failingOwner) Commit(context.Context, string, int, []model.Record) (int64, error) {
	return 0, f.err
}

func (f failingOwner) Find(context.Context, string, int, []model.DedupID, int64) ([]int64, error) {
	return nil, f.err
}

// A client reads the same, byte for byte, whether the node it called answers an error or
// the owner or leader behind it does.
func TestRefusalsCrossNodesUnchanged(t *testing.T) {
	through := func(err error) error {
		way := loop{}
		peer.Server{RPC: way}.ServeCommits(failingOwner{err})
		c := peer.NewClient(peer.Options{
			RPC: way, Self: "narad-1", Clock: clocktest.NewFake(time.Unix(1, 0)), Logger: slog.New(slog.DiscardHandler),
		})
		_, got := c.Commit(t.Context(), "127.0.0.1:1", "t", 0, []model.Record{{}})
		return got
	}
	for _, err := range []error{
		&model.AgedOutError{Offset: 3, Oldest: 17}, model.Forbidden("no"), model.CredentialsInvalid, model.CredentialsRequired, model.ErrOutcomeUnknown,
		model.ErrNoLease, model.ErrTopicNotFound, model.ErrUserNotFound, model.ErrUserExists, model.ErrDiskReserve, model.ErrBadHandle, model.ErrTooLarge,
		model.ErrDelayedChild, model.ErrNotOwner, model.ErrDamaged, model.ErrNotLinked, model.ErrTopicExists, model.ErrTopicChanged, model.ErrNameTaken,
		model.ErrSchemaVersion, model.ErrConflict, model.ErrInvalid, model.ErrAllDraining, model.ErrBehind, model.ErrAuthUnavailable, model.ErrSchemaBusy,
		model.ErrShuttingDown, model.ErrOwnerDown, model.ErrOwnerUnreachable, model.ErrAckNotDelivered, model.ErrAckUnanswered, model.ErrMemberNotFound,
		model.ErrNotLeader, model.ErrUnavailable,
	} {
		wrapped := fmt.Errorf("partition t/0 <&>: %w", err)
		want, got := request.Translate("commit", wrapped), request.Translate("commit", through(wrapped))
		got.Cause, want.Cause = nil, nil
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%v: through a peer %+v, here %+v", err, got, want)
		}
		if !errors.Is(through(wrapped), err) {
			if _, typed := err.(interface{ Is(error) bool }); !typed {
				t.Errorf("%v does not come out as itself", err)
			}
		}
	}
}
