package partition

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/commitlog"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

// send commits the offsets of a stream up to end.
func (r *rig) send(origin uint64, offset, end int64) error {
	var recs []model.Record
	for ; offset < end; offset++ {
		recs = append(recs, model.Record{Content: model.Content{Payload: strconv.AppendInt(nil, offset, 10)}, DedupID: model.StreamDedupID(origin, 0, offset)})
	}
	_, err := r.Commit(context.Background(), recs)
	return err
}

// hasStream wants the offsets of a stream up to end in the log, once each and in order.
func (r *rig) hasStream(origin uint64, offset, end int64) {
	r.t.Helper()
	err := r.Log().Walk(context.Background(), 0, r.Log().HighWatermark(), func(s *commitlog.Stored) bool {
		if s.DedupID.Origin == origin {
			if string(s.Payload) != strconv.FormatInt(offset, 10) {
				r.t.Fatalf("origin %d has %s, want %d", origin, s.Payload, offset)
			}
			offset++
		}
		return true
	})
	if err != nil || offset != end {
		r.t.Fatalf("origin %d ends at %d, want %d: %v", origin, offset, end, err)
	}
}

// Several senders of the same streams at once, each with batches of its own size, across the offset at
// which a source's bits run over.
func TestORG1RepeatsAtTheSameTime(t *testing.T) {
	r := newRig(t)
	const first, end = 1<<31 - 60, 1<<31 + 60
	var senders sync.WaitGroup
	for i := range int64(12) {
		senders.Go(func() {
			for at := int64(first); at < end; at += i + 1 {
				if err := r.send(uint64(1+i%2), at, min(at+i+1, end)); err != nil {
					t.Error(err)
				}
			}
		})
	}
	senders.Wait()
	r.hasStream(1, first, end)
	r.hasStream(2, first, end)
}

func TestORG4StreamsAreKnownFromTheLog(t *testing.T) {
	r := newRig(t)
	wantErr(t, r.send(1, 0, 10), nil)
	wantErr(t, r.send(2, 0, 3*streamSearchStep), nil)
	r.commit(slices.Repeat([]string{"of no stream"}, streamSearchStep)...)
	wantErr(t, r.Partition.Close(), nil)
	r.clk.Advance(30 * 24 * time.Hour)
	r.open()
	wantErr(t, r.send(1, 5, 20), nil)
	wantErr(t, r.send(2, 0, 3*streamSearchStep+1), nil)
	r.sim.Fail(disktest.Rule{Op: disktest.OpSync, Path: "*.log", N: 1})
	for range 2 {
		if r.send(1, 20, 30) == nil {
			t.Fatal("what was not synced counts as stored")
		}
	}
	r.clk.Advance(time.Minute) // the log takes commits again
	wantErr(t, r.send(1, 0, 40), nil)
	r.hasStream(1, 0, 40)
	r.hasStream(2, 0, 3*streamSearchStep+1)
}

func TestORG4ReadThatFailsForNowHidesNoStream(t *testing.T) {
	r := newRig(t)
	wantErr(t, r.send(1, 0, 10), nil)
	wantErr(t, r.Partition.Close(), nil)
	r.open()
	r.sim.Fail(disktest.Rule{Op: disktest.OpRead, Path: "*.log", Err: syscall.ENOMEM})
	wantErr(t, r.send(1, 5, 20), syscall.ENOMEM)
	r.sim.ClearRules()
	wantErr(t, r.send(1, 5, 20), nil)
	r.hasStream(1, 0, 20)
}
