package partition

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"path"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/storage/position"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

func neededByNobody() int64 { return math.MaxInt64 }

// ticking runs a test in fake time, in which the committer syncs only what is waited for.
func ticking(t *testing.T, test func(context.Context, *testing.T, *rig)) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(o *Options) {
			com := position.NewCommitter(position.Options{FS: o.Log.FS, Clock: clock.Real(), Logger: telemetry.Discard(), Interval: time.Hour})
			t.Cleanup(func() { com.Close() })
			o.Committer = com
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		test(ctx, t, r)
	})
}

// A log without records has no directory, and a position that is written there is given up for good.
func TestQ32PurgeAndSeekOfAnEmptyLogStrandNothing(t *testing.T) {
	ticking(t, func(ctx context.Context, t *testing.T, r *rig) {
		for want := range int64(2) {
			_, seek := r.Seek(ctx, model.TimeOldest)
			done, err := r.Purge(ctx, model.PurgeRequest{Settle: true, Storage: true}, neededByNobody)
			if err := errors.Join(seek, err); err != nil || done.Messages != want {
				t.Fatalf("%+v, %v; want %d purged", done, err, want)
			}
			r.commit("a")
		}
	})
}

func TestQ39NothingIsConfirmedOrRemovedBeforeThePositionIsSynced(t *testing.T) {
	ticking(t, func(ctx context.Context, t *testing.T, r *rig) {
		r.commit("a")
		if _, err := r.Seek(ctx, model.TimeOldest); err != nil {
			t.Fatal(err)
		}
		r.sim.Fail(disktest.Rule{Op: disktest.OpSync, Path: path.Join(dir, position.FileName), Err: syscall.EIO})
		_, err := r.Purge(ctx, model.PurgeRequest{Settle: true, Storage: true}, neededByNobody)
		wantErr(t, err, context.DeadlineExceeded)
		if _, ok, err := r.Read(0); !ok {
			t.Errorf("the record is gone: %v", err)
		}
	})
}

// The search for a time meets a damaged record first: it goes on at either side of it.
func TestQ35DamageHidesNoOtherRecord(t *testing.T) {
	r := newRig(t)
	began := r.clk.Now()
	for i := range 9 {
		r.commit(fmt.Sprint("record-", i))
		r.clk.Advance(time.Second)
	}
	r.Close()
	name := path.Join(dir, disk.NumberedName(0, ".log"))
	b, err := disk.ReadFile(r.sim, name, 1<<20)
	if err := errors.Join(err, disk.WriteFileAtomic(r.sim, name, bytes.Replace(b, []byte("record-4"), []byte("damaged!"), 1))); err != nil {
		t.Fatal(err)
	}
	r.open()
	for second, want := range []int64{0, 1, 2, 3, 4, 4, 6, 7, 8, 9} { // the damaged one may be as late as the next
		if got, err := r.OffsetAt(t.Context(), began.Add(time.Duration(second)*time.Second).UnixMilli()); err != nil || got != want {
			t.Errorf("second %d: offset %d, %v; want %d", second, got, err, want)
		}
	}
	if page, err := r.Peek(t.Context(), model.PeekRequest{Limit: 9, Bytes: 1}); err != nil || len(page.Messages) != 8 {
		t.Errorf("%d messages seen, %v; want all but one", len(page.Messages), err)
	}
}

// A file that stays takes its room, and has its records back at the next start.
func TestQ32APurgeFailsUntilItsFilesAreGone(t *testing.T) {
	ticking(t, func(ctx context.Context, t *testing.T, r *rig) {
		r.commit("a")
		purge := func() error {
			_, err := r.Purge(ctx, model.PurgeRequest{Settle: true, Storage: true}, neededByNobody)
			return err
		}
		r.sim.Fail(disktest.Rule{Op: disktest.OpRemove, Path: disk.NumberedName(0, ".log"), Err: syscall.EIO})
		for range 2 {
			if err := purge(); !errors.Is(err, syscall.EIO) {
				t.Errorf("a purge that removes nothing: %v", err)
			}
		}
		r.sim.ClearRules()
		if err := purge(); err != nil {
			t.Fatal(err)
		}
		r.Close()
		r.open()
		if _, ok, _ := r.Read(0); ok {
			t.Error("the record is back")
		}
	})
}

// To go on would bring back all that was ever acked.
func TestQ35ASeekThatCannotReadFails(t *testing.T) {
	ticking(t, func(ctx context.Context, t *testing.T, r *rig) {
		for range 9 {
			r.commit("a")
			r.clk.Advance(time.Second)
		}
		r.Close()
		r.open()
		r.sim.Fail(disktest.Rule{Op: disktest.OpRead, Path: disk.NumberedName(0, ".log"), Err: syscall.ENOMEM})
		if got, err := r.Seek(ctx, r.clk.Now().Add(-time.Second).UnixMilli()); !errors.Is(err, syscall.ENOMEM) {
			t.Errorf("a seek to offset 8 went to %d, %v", got, err)
		}
	})
}
