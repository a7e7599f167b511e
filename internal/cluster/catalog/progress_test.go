package catalog

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
)

// Of several changes while a wait is on, each waiter wakes for its own index.
func TestReachWakesWhoWaits(t *testing.T) {
	m := newMachine(t, t.TempDir())
	ctx, cancel := context.WithTimeout(t.Context(), testWait)
	defer cancel()
	reach := func(index uint64) bool { return m.Reach(ctx, index) }
	done := make(chan uint64, 3)
	for _, index := range []uint64{1, 2, 3} {
		go func() {
			if !reach(index) {
				t.Errorf("index %d is not reached", index)
			}
			done <- index
		}()
	}
	for i := range uint64(3) {
		m.ok(create(string('a' + rune(i))))
	}
	for range 3 {
		<-done
	}
	m.Stop("storage", 4, TypeOf(CreateTopic{}), ErrStopped)
	if reach(9) {
		t.Error("a stopped replica reached an index")
	}
}

// A replica that stands still costs one wait of a second, whoever comes, until it moves.
func TestReachWaitsOnceForAReplicaThatStandsStill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p progress
		p.set(5, true)
		reach := func(index uint64) (ok bool, took time.Duration) {
			began := time.Now()
			ok = p.reach(context.Background(), clock.Real(), nil, index)
			return ok, time.Since(began)
		}
		if ok, took := reach(6); ok || took != reachMax {
			t.Errorf("reached: %v after %v, want %v", ok, took, reachMax)
		}
		if ok, took := reach(6); ok || took != 0 {
			t.Errorf("the next one waits %v again", took)
		}
		p.set(6, false)
		if ok, took := reach(6); !ok || took != 0 {
			t.Errorf("reached: %v after %v", ok, took)
		}
		go func() { time.Sleep(reachMax / 2); p.set(7, true) }()
		if ok, took := reach(7); !ok || took != reachMax/2 {
			t.Errorf("once it moved: reached %v after %v", ok, took)
		}
		go func() {
			for i := range uint64(20) {
				time.Sleep(reachMax / 10)
				p.set(8+i, true)
			}
		}()
		if ok, took := reach(100); ok || took != reachMax {
			t.Errorf("of one that moves too slowly: reached %v after %v, want %v", ok, took, reachMax)
		}
		time.Sleep(2 * reachMax)
		synctest.Wait()
	})
}

// Heartbeats and refusals are no change that another node would have to wait for.
func TestIndexIsThatOfTheNewestChange(t *testing.T) {
	m := newMachine(t, t.TempDir())
	m.ok(create("a"), create("b"))
	m.ok(RegisterMember{ID: "n", Addr: "n:1", RaftAddr: "n:2", At: 1})
	if err := m.do(create("a")); err == nil {
		t.Fatal("created twice")
	}
	if m.changed.Load() != 2 || m.applied.Load() != 4 {
		t.Errorf("changed %d, applied %d, want 2 and 4", m.changed.Load(), m.applied.Load())
	}
}
