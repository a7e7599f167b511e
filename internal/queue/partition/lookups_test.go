package partition

import (
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/testing/disktest"
	narad "github.com/narad-mq/narad/internal/testing/testutil"
)

func numbered(seq int) []model.Record {
	return []model.Record{{Content: model.Content{Payload: []byte("m")}, DedupID: model.SequenceDedupID(7, uint64(seq))}}
}

// search asks for the records with the numbers from first up to end, as of a time that the log does not reach.
func (r *rig) search(first, end int) []int64 {
	r.t.Helper()
	var sources []model.DedupID
	for seq := first; seq < end; seq++ {
		sources = append(sources, numbered(seq)[0].DedupID)
	}
	offsets, err := r.Find(r.t.Context(), sources, r.clk.Now().Add(time.Hour).UnixMilli())
	wantErr(r.t, err, nil)
	return offsets
}

// A commit was given up, the search found nothing, and then it arrives: before the next try, with it, or after it.
func TestDSP9CommitThatComesAfterItsSearchIsStoredOnce(t *testing.T) {
	r := newRig(t)
	r.commit("first")
	r.search(1, 3)
	commit := func(seq int) error {
		_, err := r.Commit(t.Context(), numbered(seq))
		return err
	}
	wantErr(t, commit(1), nil)
	wantErr(t, commit(1), model.ErrDuplicate)

	release := hold(r.Partition)
	var both sync.WaitGroup
	var errs [2]error
	for i := range errs {
		both.Go(func() { errs[i] = commit(2) })
	}
	narad.Eventually(t, time.Minute, func() bool { return queued(r.Partition) == 2 }, "both commits to wait for one cycle")
	release()
	both.Wait()
	wantErr(t, errors.Join(errs[:]...), model.ErrDuplicate)
	if got := r.search(1, 3); got[0] != 1 || got[1] != 2 || r.Log().HighWatermark() != 3 {
		t.Errorf("found at %v, of %d records", got, r.Log().HighWatermark())
	}
	wantErr(t, commit(1), model.ErrDuplicate)
}

func TestDSP9SoughtRecordWhoseCommitFailedIsTakenAgain(t *testing.T) {
	r := newRig(t)
	r.commit("first")
	r.search(1, 2)
	r.sim.Fail(disktest.Rule{Op: disktest.OpWrite})
	if _, err := r.Commit(t.Context(), numbered(1)); err == nil {
		t.Fatal("committed to a disk that fails")
	}
	r.sim.ClearRules()
	r.clk.Advance(lookupsKeep / 2)
	_, err := r.Commit(t.Context(), numbered(1))
	wantErr(t, err, nil)
}
