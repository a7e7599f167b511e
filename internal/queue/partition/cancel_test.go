package partition

import (
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

func (r *rig) keyedDueIn(d time.Duration, key string) model.Record {
	rec := r.dueIn(d, key)
	rec.DedupID = model.KeyDedupID(key, &rec.Content)
	return rec
}

func (r *rig) wantCancel(key string, want error) {
	r.t.Helper()
	wantErr(r.t, r.Cancel(r.t.Context(), model.CancelRequest{IdempotencyKey: []byte(key)}), want)
}

func (r *rig) wantFound(rec model.Record, want int64) {
	r.t.Helper()
	if got, err := r.Find(r.t.Context(), []model.DedupID{rec.DedupID}, 0); err != nil || got[0] != want {
		r.t.Fatalf("%s is at %v, %v; want %d", rec.Payload, got, err, want)
	}
}

func TestQ12aScheduledMessageKeepsItsKey(t *testing.T) {
	scheduleTest(t, func(t *testing.T, r *rig) {
		a, other := r.keyedDueIn(2*time.Hour, "a"), r.dueIn(0, "other")
		other.DedupID = model.KeyDedupID("a", &other.Content)
		r.commitRecords(a)
		for offset := range int64(2) { // while it waits, and while it is ready
			r.pass(time.Hour)
			r.pass(30 * time.Minute)
			r.TendSchedule()
			r.pass(0)
			r.wantFound(a, offset)
			r.reopen()
			_, err := r.Commit(t.Context(), []model.Record{a})
			wantErr(t, err, model.ErrDuplicate)
			r.wantFound(other, model.KeyConflict)
			if offset == 0 {
				r.pass(30 * time.Minute)
			}
		}
		r.wantDelivered("a")
		r.wantFound(a, model.NotStored)
	})
}

func TestQ12CancelUntilTheFirstDelivery(t *testing.T) {
	scheduleTest(t, func(t *testing.T, r *rig) {
		waits, due := r.keyedDueIn(2*time.Hour, "waits"), r.keyedDueIn(time.Hour, "due")
		r.commitRecords(r.keyedDueIn(time.Minute, "taken"), waits, due, r.keyedDueIn(time.Hour, "stays"))
		r.pass(time.Minute)
		r.take(1)
		r.wantCancel("taken", model.ErrDelivered)
		r.pass(59 * time.Minute)
		r.wantCancel("none", model.ErrMessageNotFound)
		r.wantCancel("waits", nil)
		r.sim.Fail(disktest.Rule{Op: disktest.OpWrite, N: 1})
		if r.Cancel(t.Context(), model.CancelRequest{IdempotencyKey: []byte("due")}) == nil {
			t.Fatal("the write did not fail")
		}
		r.wantCancel("due", nil)
		for range 2 {
			r.wantCancel("due", nil)
			r.wantFound(waits, model.KeyCancelled)
			r.wantFound(due, model.KeyCancelled)
			r.wantDepth(int64(2-r.Gauges().InFlight), 0)
			r.reopen()
		}
		r.pass(2 * time.Hour)
		r.wantDelivered("taken stays")
		r.wantFound(waits, model.NotStored)
	})
}
