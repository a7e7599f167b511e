package ingress

import (
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

// stream produces a message every quarter of a millisecond until records gather for gatherMax, and ends
// with a record that is gathering. It returns the most records that were not committed at any time.
func (r *demandRig) stream(t *testing.T) (most uint64) {
	t.Helper()
	for began := time.Now(); time.Since(began) < 2*gatherDivisor*gatherMax || r.Backlog() != 1 && most > 0; {
		r.produce(t, "m")
		after(time.Millisecond / 4)
		most = max(most, r.Backlog())
		if r.Backlog() > 0 && time.Since(began) < gatherDivisor*gatherMin {
			t.Fatalf("records gather after only %v", time.Since(began))
		}
	}
	return most
}

func TestDSP13RecordsWithoutDemandGather(t *testing.T) {
	caughtUp := func(t *testing.T, r *demandRig, within time.Duration) {
		t.Helper()
		if after(within); r.Backlog() > 0 {
			t.Fatalf("%d records are not committed after %v", r.Backlog(), within)
		}
	}
	runWithDemand(t, "until the interval ends", false, func(t *testing.T, r *demandRig) {
		if most, want := r.stream(t), uint64(4*gatherMax/time.Millisecond); most < want-2 || most > want {
			t.Errorf("up to %d records gathered, want about %d", most, want)
		}
		caughtUp(t, r, gatherMax)
		after(gatherGap + 1)
		for range 3 { // a new stream
			r.produce(t, "m")
			caughtUp(t, r, time.Microsecond)
		}
	})
	runWithDemand(t, "until a consumer waits", false, func(t *testing.T, r *demandRig) {
		r.stream(t)
		r.waiting.Store(true)
		r.produce(t, "m")
		caughtUp(t, r, 0)
	})
	runWithDemand(t, "until a producer waits", false, func(t *testing.T, r *demandRig) {
		r.stream(t)
		commitLater(bg, r.Ingress, "t", Message{}).is(t, nil, 0)
	})
	runWithDemand(t, "until they are large", false, func(t *testing.T, r *demandRig) {
		r.stream(t)
		large := Message{Content: model.Content{Payload: make([]byte, admitBytesMax/gatherShare*3/4)}}
		mustAccept(t, r.Ingress, "t", large)
		if after(0); r.Backlog() != 2 {
			t.Fatalf("%d records gather below the limit, want 2", r.Backlog())
		}
		mustAccept(t, r.Ingress, "t", large)
		caughtUp(t, r, 0)
	})
	runWithDemand(t, "not for another node", false, func(t *testing.T, r *demandRig) {
		r.view.Owners[0] = "n1"
		if most := r.stream(t); most > 0 {
			t.Errorf("%d records gathered", most)
		}
	})
}

func TestNoCooldownAfterALoneRecordInDemand(t *testing.T) {
	runWithDemand(t, "batches of one", true, func(t *testing.T, r *demandRig) {
		r.leader.set(func(n *node) { n.block = takes(func(int) time.Duration { return time.Millisecond }) })
		for i := range 3 {
			if err := r.AcceptMany(bg, "t", []Message{{}}); err != nil {
				t.Fatal(err)
			}
			if after(time.Millisecond); r.Backlog() > 0 {
				t.Fatalf("record %d waited for more than its commit", i)
			}
		}
	})
}
