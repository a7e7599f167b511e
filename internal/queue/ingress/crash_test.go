package ingress

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/testing/disktest"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// history is what a run's producers saw.
type history struct {
	mu    sync.Mutex
	tried map[string]bool // payload -> 202
}

// produce accepts the payloads for a topic, t unless they say that they are stuck.
func (h *history) produce(in *Ingress, payloads ...string) {
	topic := "t"
	if strings.HasPrefix(payloads[0], "stuck") {
		topic = "stuck"
	}
	ms := make([]Message, len(payloads))
	for i, p := range payloads {
		ms[i] = Message{Content: model.Content{Payload: []byte(p)}, Partition: AnyPartition}
	}
	var err error
	if len(ms) == 1 {
		err = in.Accept(bg, topic, ms[0])
	} else {
		err = in.AcceptMany(bg, topic, ms)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, p := range payloads {
		h.tried[p] = err == nil
	}
}

// padding makes some records long, so that little has to be accepted before what waits is
// appended to the WAL again.
var padding = strings.Repeat("x", 300)

// crashWorld has a topic whose partitions have owners, and one whose records wait, so that
// they are appended to the WAL again.
func crashWorld() *world {
	w := newWorld()
	w.create("t", idA, 3)
	w.create("stuck", idB, 1)
	w.setUnowned("stuck", 0, true)
	return w
}

// workload accepts singles and batches over several segments, lets them be
// dispatched, leaves some, and closes.
func workload(in *Ingress, h *history) error {
	for i := range 6 {
		h.produce(in, fmt.Sprint("single", i))
		h.produce(in, fmt.Sprint("stuck", i))
		h.produce(in, fmt.Sprint("batch", i, "a", padding), fmt.Sprint("batch", i, "b"), fmt.Sprint("batch", i, "c", padding))
		time.Sleep(300 * time.Millisecond) // the bubble's clock
		synctest.Wait()
	}
	var missing error
	if in.log.Next()-1 == uint64(len(h.tried)) {
		missing = errors.New("nothing was appended to the WAL again")
	}
	in.StopDispatch()
	h.produce(in, "late1")
	h.produce(in, "late2")
	return errors.Join(in.Close(), missing)
}

func smallSegments(o Options) Options {
	o.SegmentBytes = 512
	return o
}

// judge reopens the volume, lets it drain and holds it against the history:
// everything answered with a 202 was committed (O1), nothing else than what was
// produced (O2), none of it twice, and the backlog ends (O8).
func judge(t *testing.T, w *world, h *history, sim *disktest.Sim) {
	t.Helper()
	w.setUnowned("stuck", 0, false)
	in, err := Open(smallSegments(w.options(sim, clock.Real())))
	if err != nil {
		t.Fatalf("reopen: %v", err)
	}
	time.Sleep(2 * time.Second) // the bubble's clock
	synctest.Wait()
	if in.Backlog() != 0 {
		t.Errorf("backlog %d after the restart", in.Backlog())
	}
	if err := in.Close(); err != nil {
		t.Errorf("close: %v", err)
	}
	all := w.all()
	for p, acked := range h.tried {
		if acked && all[p] == 0 {
			t.Errorf("O1: %s was answered 202 and is nowhere", p)
		}
	}
	for p, n := range all {
		if _, ok := h.tried[p]; !ok {
			t.Errorf("O2: %q was never produced", p)
		}
		if n > 1 {
			t.Errorf("%q was stored %d times", p, n)
		}
	}
}

// TestF1F2F3F4CrashAtEveryCall cuts the power at every I/O call of the workload,
// and then at every I/O call of the recovery (F6).
func TestF1F2F3F4CrashAtEveryCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var w *world
		var h *history
		testutil.CrashPoints(t, func() *disktest.Sim { return disktest.NewSim(1) },
			func(sim *disktest.Sim) error {
				w, h = crashWorld(), &history{tried: map[string]bool{}}
				in, err := Open(smallSegments(w.options(sim, clock.Real())))
				if err != nil {
					return err
				}
				return workload(in, h)
			},
			func(crashed *disktest.Sim, k int) {
				for j := 1; k%7 == 0 && j <= 4; j++ {
					crashed.CrashAt(j * 5)
					if in, err := Open(smallSegments(w.options(crashed, clock.Real()))); err == nil {
						time.Sleep(time.Second)
						_ = in.Close() // the volume has crashed
					}
					crashed = crashed.Crash(int64(k*100 + j))
				}
				judge(t, w, h, crashed)
			})
	})
}

// TestF12F14F18FailEveryCall lets each write, sync and create fail once, with EIO
// and ENOSPC. What was answered 202 before or after is committed after a restart.
func TestF12F14F18FailEveryCall(t *testing.T) {
	for _, op := range []disktest.Op{disktest.OpSync, disktest.OpWrite, disktest.OpOpen, disktest.OpRename, disktest.OpSyncDir} {
		t.Run(op.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var w *world
				var h *history
				testutil.FailPoints(t, func() *disktest.Sim { return disktest.NewSim(1) }, disktest.Rule{Op: op, Err: errInjected},
					func(sim *disktest.Sim) error {
						w, h = crashWorld(), &history{tried: map[string]bool{}}
						in, err := Open(smallSegments(w.options(sim, clock.Real())))
						if err != nil {
							return err
						}
						latched := false
						for i := range 6 {
							h.produce(in, fmt.Sprint("stuck", i))
							h.produce(in, fmt.Sprint("m", i, padding), fmt.Sprint("n", i))
							if latched && h.tried[fmt.Sprint("m", i, padding)] {
								t.Errorf("a 202 after the WAL latched")
							}
							latched = latched || errors.Is(in.Failed(), model.ErrWALFailed)
							time.Sleep(300 * time.Millisecond)
						}
						return in.Close()
					},
					func(sim *disktest.Sim, _ int, _ error) { judge(t, w, h, sim.Crash(7)) })
			})
		})
	}
}

var errInjected = errors.New("injected")

// A record that does not decode holds up no other: it is kept, counted and told of, and
// the checkpoint stays before it.
func TestUndecodableRecordIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		w.create("t", idA, 3)
		sim := disktest.NewSim(1)
		in := mustOpen(t, w.options(sim, clock.Real()))
		in.StopDispatch()
		mustAccept(t, in, "t", Message{Content: model.Content{Payload: text("before")}, Partition: 0})
		if err := in.log.Append(bg, strange{}); err != nil {
			t.Fatal(err)
		}
		mustAccept(t, in, "t", Message{Content: model.Content{Payload: text("behind")}, Partition: 0})
		mustClose(t, in)

		l := &lines{}
		o := w.options(sim, clock.Real())
		o.Logger = slog.New(slog.NewTextHandler(l, nil))
		in = mustOpen(t, o)
		defer mustClose(t, in)
		after(3*unreadableRetry - time.Second)
		if all := w.all(); all["before"] != 1 || all["behind"] != 1 {
			t.Fatalf("stored %v, want both", all)
		}
		if in.Backlog() != 2 || in.disp.unread.Load() != 1 {
			t.Fatalf("backlog %d, %v unreadable, want 2 and 1", in.Backlog(), in.disp.unread.Load())
		}
		if n := l.count("cannot read an ingress WAL record; keeping it and retrying"); n != 3 || !strings.Contains(l.b.String(), "seq 2: ") {
			t.Fatalf("%d lines in 3 minutes, want 3:\n%s", n, l.b.String())
		}
	})
}

// strange is a WAL body of format 9.
type strange struct{}

func (strange) Size() int                  { return 2 }
func (strange) AppendTo(dst []byte) []byte { return append(dst, 9, 9) }

// TestRealDisk: the same on the operating system's files.
func TestRealDisk(t *testing.T) {
	w := newWorld()
	w.create("t", idA, 3)
	o := w.options(disk.OS{}, clock.Real())
	o.Dir = filepath.Join(t.TempDir(), "ingress", "produce")
	in := mustOpen(t, o)
	var wg sync.WaitGroup
	for g := range 8 {
		wg.Go(func() {
			for i := range 50 {
				if err := in.Accept(bg, "t", Message{Content: model.Content{Payload: text("%d-%d", g, i)}, Partition: AnyPartition}); err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
	testutil.Eventually(t, 10*time.Second, func() bool { return in.Backlog() == 0 }, "the backlog drains")
	if n := len(w.all()); n != 400 {
		t.Fatalf("%d messages stored, want 400", n)
	}
	mustClose(t, in)
	if _, err := os.Stat(filepath.Join(o.Dir, "dispatch.checkpoint")); err != nil {
		t.Fatal(err)
	}
}
