package controller

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	narad "github.com/narad-mq/narad/internal/testing/testutil"
)

// A node that does not lead sets no timer, and begins its term when it is elected, not at its next look.
func TestFollowerLooksOnlyOnceItIsElected(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2, 2)
	first := r.leader()
	next := r.others(first)[0]
	next.seam.awaits = true
	duties := New(Options{Store: next.seam, Self: next.id, Clock: r.clk, Logger: slog.New(slog.NewTextHandler(&r.log, nil))})
	duties.Start()
	defer duties.Close()
	r.beat(r.ids()...)
	if n := r.clk.Timers(); n != 0 {
		t.Fatalf("%d timers on a follower", n)
	}
	must(t, first.store.TransferLeadership(context.Background()))
	narad.Eventually(t, clusterWait, func() bool { return r.log.count("leadership gained") == 1 }, "the term, while the clock stands")
}

// A look comes with a heartbeat, so it sees the answer to the one before: silence counts from that answer.
func TestRS7SilenceCountsFromTheLastAnswer(t *testing.T) {
	t.Parallel()
	r, leader, quiet, next := ofThree(t)
	r.copied("t", 1, 0, model.ReplicaSet{Leader: quiet, Replicas: []string{quiet, next, leader.id}, InSync: volumes(quiet, next, leader.id)})
	r.govern()
	r.pass(time.Second)
	leader.seam.set(func(s *seam) { s.quiet[quiet] = r.clk.Now().Add(time.Millisecond) })
	r.clk.Advance(watchEvery + time.Millisecond) // this look is a little late
	r.idle()
	r.clk.Advance(watchEvery - time.Millisecond)
	r.pass(failoverAfter - 2*watchEvery)
	if got := r.set("t", 0).Leader; got != quiet {
		t.Fatalf("%s leads before 3 s of silence", got)
	}
	r.pass(watchEvery)
	if got := r.set("t", 0).Leader; got != next {
		t.Errorf("%s leads at the first look after 3 s of silence, want %s", got, next)
	}
}
