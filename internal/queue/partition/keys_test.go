package partition

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/testing/disktest"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

func keyed(key, payload string) []model.Record {
	return []model.Record{{Content: model.Content{Payload: []byte(payload)}, DedupID: model.KeyDedupID(key, &model.Content{Payload: []byte(payload)})}}
}

// P-26: a key is known for ten minutes, after a restart and a failed commit too, and not longer.
func TestP26KeysAreKnownForTenMinutes(t *testing.T) {
	r := newRig(t)
	stores := func(want bool) {
		t.Helper()
		_, err := r.Commit(context.Background(), keyed("k", "m"))
		if err != nil && !errors.Is(err, model.ErrDuplicate) || (err == nil) != want {
			t.Fatalf("%v, want it stored: %v", err, want)
		}
	}
	finds := func(want int64, source model.DedupID) {
		t.Helper()
		if at, err := r.Find(context.Background(), []model.DedupID{source}, 0); err != nil || at[0] != want {
			t.Fatalf("at %v, %v; want %d", at, err, want)
		}
	}
	r.commit("one before")
	stores(true)
	stores(false)
	r.sim.Fail(disktest.Rule{Op: disktest.OpSync, Path: "*.log", N: 1})
	if _, err := r.Commit(context.Background(), keyed("l", "m")); err == nil {
		t.Fatal("the sync did not fail")
	}
	r.clk.Advance(time.Minute) // the log takes commits again
	stores(false)
	r.clk.Advance(keyWindow - time.Minute)
	stores(false)
	if err := r.Partition.Close(); err != nil {
		t.Fatal(err)
	}
	r.open()
	finds(1, keyed("k", "m")[0].DedupID)
	finds(model.KeyConflict, keyed("k", "n")[0].DedupID)
	finds(model.NotStored, keyed("l", "m")[0].DedupID)
	stores(false)
	r.clk.Advance(time.Millisecond)
	stores(true)
}

// patience ends after some looks at it.
type patience struct {
	context.Context
	looks int
}

func (p *patience) Err() error {
	if p.looks--; p.looks < 0 {
		return context.DeadlineExceeded
	}
	return nil
}

// P-26: much was committed in ten minutes. Who gives up before all of it is read leaves the next one less to
// read; who gives up before its commit leaves nothing to read at all.
func TestP26ReadingKeysGetsOn(t *testing.T) {
	r := newRig(t)
	for range 40 {
		r.commit(slices.Repeat([]string{"m"}, 1000)...)
	}
	tries := 0
	for err := error(context.DeadlineExceeded); err != nil; tries++ {
		if _, err = r.Commit(&patience{t.Context(), 6}, keyed("k", "m")); err != nil && (tries > 20 || !errors.Is(err, context.DeadlineExceeded)) {
			t.Fatalf("try %d: %v", tries, err)
		}
	}
	if tries < 3 {
		t.Errorf("%d tries: the test proves nothing", tries)
	}
	r.produce.Lock()
	gone, leave := context.WithCancel(t.Context())
	var both sync.WaitGroup
	both.Go(func() { _, _ = r.Commit(gone, keyed("one who leaves", "m")) })
	testutil.Eventually(t, 10*time.Second, func() bool { r.combiner.mu.Lock(); defer r.combiner.mu.Unlock(); return r.combiner.leader != nil }, "it to wait for its turn")
	both.Go(func() { _, _ = r.Commit(t.Context(), keyed("another one", "m")) })
	leave()
	r.produce.Unlock()
	both.Wait()
	r.produce.Lock()
	cycle := r.dedup.Begin(r.clk.Now())
	if _, err := cycle.Admit(keyed("a third one", "m")); err != nil {
		t.Error(err)
	}
	r.produce.Unlock()
}
