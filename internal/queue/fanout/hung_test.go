package fanout

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/commit"
)

// hungChild is this node's broker with one child partition whose fsync hangs: a commit that
// a cycle has taken waits for its outcome, whatever becomes of its context.
type hungChild struct {
	began, letGo chan struct{}
}

type hungPlacement struct{ h hungChild }

func (p hungPlacement) Leader(string, int) (commit.Leader, string, bool, error) {
	return commit.Local(p.h), node, true, nil
}

func (hungChild) Find(_ context.Context, _ string, _ int, sources []model.DedupID, _ int64) ([]int64, error) {
	return slices.Repeat([]int64{-1}, len(sources)), nil
}

func (h hungChild) Commit(context.Context, string, int, []model.Record) (int64, error) {
	close(h.began)
	<-h.letGo
	return 0, nil
}

// A child partition whose disk hangs does not keep the engine from closing: what follows in a
// graceful stop closes all other partitions.
func TestCloseDoesNotWaitForAHungChild(t *testing.T) {
	r := newRig(t)
	r.topic("p", 1)
	r.topic("c", 1)
	r.attach("p", "c", 0)
	r.e.Close()
	o := r.e.opts
	h := hungChild{began: make(chan struct{}), letGo: make(chan struct{})}
	o.Placement, o.Registry = hungPlacement{h}, nil
	e, err := Open(o)
	must(t, err)
	r.e = nil
	r.commit("p", 0, "x")
	hung := func() bool {
		select {
		case <-h.began:
			return true
		default:
			return false
		}
	}
	r.pump(hung, "the commit to hang")
	closed := make(chan struct{})
	go func() { e.Close(); close(closed) }()
	r.pass(10 * time.Minute)
	select {
	case <-closed:
	case <-time.After(time.Second):
		t.Error("the engine still waits after 10 minutes")
	}
	close(h.letGo)
	<-closed
}
