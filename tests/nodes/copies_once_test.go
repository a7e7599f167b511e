package nodes

import (
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/ingress"
)

// No fault but that a commit takes 600 ms: the third producer gives up on the direct way while its commit is
// still queued at the owner.
func TestDSP9SlowCommitsStoreEachMessageOnce(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.copies()
		must(t, w.nodes[0].store(1))
		pass(5 * time.Second)
		w.link("n0", "n1", fault{delay: 600 * time.Millisecond})
		w.link("n1", "n0", fault{delay: 2 * time.Millisecond})
		var all sync.WaitGroup
		for i, at := range []int{1, 2, 1} {
			all.Go(func() {
				if _, err := w.nodes[at].in.Commit(t.Context(), "t", ingress.Message{Content: model.Content{Payload: []byte(text("m%d", i))}, Partition: 0}); err != nil {
					t.Error(err)
				}
			})
			pass(50 * time.Millisecond)
		}
		all.Wait()
		pass(10 * time.Second)
		if got := w.stored("t", 0); len(got) != 4 {
			t.Errorf("4 messages are stored as %q", got)
		}
	})
}

// Each commit waits for the one before, and the search for the last comes while that is queued.
func TestDSP9SearchDoesNotOvertakeACommitThatWaits(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.copies()
		b := w.nodes[0].running()
		must(t, w.nodes[0].store(1))
		pass(5 * time.Second)
		w.link("n0", "n1", fault{delay: 600 * time.Millisecond})
		var last model.DedupID
		for i := range 2 {
			last = model.DedupID{Origin: 7, Seq: uint64(i + 1)}
			go b.Commit(t.Context(), "t", 0, []model.Record{{Content: model.Content{Payload: []byte("m")}, DedupID: last}})
			pass(50 * time.Millisecond)
		}
		if at, err := b.Find(t.Context(), "t", 0, []model.DedupID{last}, 0); err != nil || at[0] != 2 {
			t.Errorf("found at %v, want 2: %v", at, err)
		}
		pass(5 * time.Second)
	})
}

// What is appended may stay, so the commit is not made again at the log that is opened next.
func TestDSP9CommitIsNotRepeatedWhereItsLogIsClosed(t *testing.T) {
	bubble(t, 2, func(t *testing.T, w *world) {
		w.copies()
		n0 := w.nodes[0]
		must(t, n0.store(1))
		pass(3 * time.Second)
		w.link("n0", "n1", fault{refuse: true})
		done := make(chan error, 1)
		go func() { done <- n0.store(1) }()
		pass(100 * time.Millisecond)
		n0.stop()
		if err := <-done; !errors.Is(err, model.ErrNotOwner) {
			t.Errorf("answered %v", err)
		}
	})
}
