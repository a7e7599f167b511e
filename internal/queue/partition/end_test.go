package partition

import (
	"errors"
	"log/slog"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/position"
)

// An ack that meets the end of the queue is refused, or it is in the file that the committer
// leaves: never answered and forgotten.
func TestAckAtTheEndOfTheQueueIsKept(t *testing.T) {
	r := newRig(t)
	const rounds = 800
	r.commit(make([]string, rounds)...)
	kept := -1
	for i := range rounds {
		d := r.take(1)
		if len(d) != 1 || d[0].Offset != int64(kept+1) {
			t.Fatalf("round %d: taken %v, want offset %d", i, d, kept+1)
		}
		var acked error
		var both sync.WaitGroup
		both.Go(func() { acked = r.Settle(t.Context(), model.Settlement{Handle: d[0].Handle, Op: model.Ack}) })
		both.Go(func() {
			if i%2 == 0 {
				runtime.Gosched()
			}
			r.EndQueue()
			if err := r.com.Close(); err != nil {
				t.Error(err)
			}
		})
		both.Wait()
		pos, err := position.Load(r.sim, dir, "")
		if err != nil {
			t.Fatal(err)
		}
		switch {
		case acked == nil:
			kept++
		case !errors.Is(acked, model.ErrShuttingDown):
			t.Fatal(acked)
		}
		if pos.Committed != int64(kept) {
			t.Fatalf("round %d: the ack was answered %v, and the file says that %d is settled, want %d", i, acked, pos.Committed, kept)
		}
		if err := r.Close(); err != nil {
			t.Fatal(err)
		}
		r.com = position.NewCommitter(position.Options{FS: r.sim, Clock: r.clk, Logger: slog.New(slog.DiscardHandler)})
		r.open()
	}
	r.com.Close()
}

// What is held back is not handed out, and what consumers hold can still be settled.
func TestClosingHandsOutNothing(t *testing.T) {
	var closing atomic.Bool
	r := newRig(t, func(o *Options) { o.Closing = closing.Load })
	r.commit("a", "b", "c")
	ds := r.take(2)
	closing.Store(true)
	if n := r.Available(); len(r.take(3)) != 0 || n != 0 {
		t.Errorf("something is handed out, or would be: %d", n)
	}
	for _, d := range ds {
		if err := r.Settle(t.Context(), model.Settlement{Handle: d.Handle, Op: model.Ack}); err != nil {
			t.Error(err)
		}
	}
	if n := r.Gauges().InFlight; n != 0 {
		t.Errorf("%d records are out", n)
	}
}
