package position

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/storage/deliveries"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

const journalDir = "/data/jobs/p00000"

// counter is a shard that counts deliveries.
type counter struct {
	shard
	tracked *Tracked
	entries map[int64]deliveries.Entry
	changed map[int64]bool
	reset   bool
}

func trackCounter(c *Committer, fsys disk.FS) (*counter, error) {
	s := &counter{entries: map[int64]deliveries.Entry{}, changed: map[int64]bool{}}
	pos, st, err := loadBoth(fsys)
	for _, e := range st.Entries {
		s.entries[e.Offset] = e
	}
	s.pos, s.tracked = pos, c.Track(key, journalDir, testInc, s)
	return s, err
}

func loadBoth(fsys disk.FS) (model.Position, deliveries.State, error) {
	pos, err := Load(fsys, journalDir, testInc)
	st, err2 := deliveries.Load(fsys, journalDir, testInc, pos)
	return pos, st, errors.Join(err, err2)
}

func newCounter(t *testing.T) (*rig, *disktest.Sim, *counter) {
	sim := disktest.NewSim(1)
	r := newRig(t, sim)
	mkErr := disk.MkdirDurable(sim, journalDir)
	s, err := trackCounter(r.c, sim)
	if err = errors.Join(mkErr, err); err != nil {
		t.Fatal(err)
	}
	return r, sim, s
}

func (s *counter) Deliveries(all bool) (out []deliveries.Entry, reset bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	reset, s.reset = s.reset, false
	for offset, e := range s.entries {
		if all || reset || s.changed[offset] {
			out = append(out, e)
		}
	}
	clear(s.changed)
	slices.SortFunc(out, func(a, b deliveries.Entry) int { return cmp.Compare(a.Offset, b.Offset) })
	return out, reset
}

func (s *counter) deliver(offset int64, reason string) {
	s.mu.Lock()
	s.entries[offset] = deliveries.Entry{Offset: offset, Count: s.entries[offset].Count + 1, FirstAt: 1_767_225_600_000 + offset, Reason: reason}
	s.changed[offset] = true
	s.mu.Unlock()
	s.tracked.DeliveriesChanged()
}

func (s *counter) settle(offset int64) {
	s.ack(offset)
	s.mu.Lock()
	delete(s.entries, offset)
	s.mu.Unlock()
	s.tracked.Dirty()
}

func noise(rng *rand.Rand, n int) string {
	b := make([]byte, n)
	for i := range b {
		b[i] = byte('!' + rng.IntN(90))
	}
	return string(b)
}

func journalSize(sim *disktest.Sim) int {
	b, _ := sim.Dump(path.Join(journalDir, deliveries.FileName))
	return len(b)
}

func TestQ1_MessageAckedWithinATickCostsNoWrite(t *testing.T) {
	r, sim, s := newCounter(t)
	for offset := range int64(20) {
		s.deliver(offset, "")
		r.tick() // it is in flight at the tick
		s.settle(offset)
	}
	r.durably()
	if n := journalSize(sim); n != 0 || !s.tracked.Saved() {
		t.Errorf("journal has %d bytes, saved: %t", n, s.tracked.Saved())
	}
}

func TestQ1_WritesFollowWhatChanged(t *testing.T) {
	const outstanding = 120_000
	r, sim, s := newCounter(t)
	for offset := range int64(outstanding) {
		s.deliver(offset, "")
	}
	r.durably()
	before, _ := sim.Dump(path.Join(journalDir, deliveries.FileName))
	sim.Fail(disktest.Rule{Op: disktest.OpWrite, Path: FileName})
	s.deliver(77, "timeout")
	r.durably()
	after, _ := sim.Dump(path.Join(journalDir, deliveries.FileName))
	if grown := len(after) - len(before); grown <= 0 || grown > 100 || !slices.Equal(after[:len(before)], before) || sim.Fired() > 0 {
		t.Errorf("one change: journal went from %d to %d bytes, and the position was written %d times", len(before), len(after), sim.Fired())
	}
	_, st, err := loadBoth(sim.Crash(1))
	if err != nil || len(st.Entries) != outstanding || st.Entries[77] != s.entries[77] {
		t.Errorf("after a crash: %d entries, %v", len(st.Entries), err)
	}
}

// history delivers and acks at random through snapshots, appends, a restart and the removal of the file.
// Whenever all is durable, it calls durable.
func history(t *testing.T, sim *disktest.Sim, durable func(*counter)) *counter {
	rng := rand.New(rand.NewPCG(1, 2))
	r := newRig(t, sim)
	s, err := trackCounter(r.c, sim)
	for round := 0; round < 12 && err == nil && !sim.Crashed(); round++ {
		for offset := range int64(60) {
			switch {
			case holds(s.position(), offset):
			case round == 11 || rng.IntN(15) == 0:
				s.settle(offset)
			default:
				s.deliver(offset, noise(rng, 4000))
			}
		}
		r.tick()
		if round%3 == 2 {
			if r.durably(); s.tracked.Saved() {
				durable(s)
			}
		}
		if round == 5 && s.tracked.Saved() {
			s.tracked.Forget()
			next, loadErr := trackCounter(r.c, sim)
			if err = loadErr; err == nil {
				s = next
			}
		}
	}
	for i := 0; i < 200 && err == nil && !sim.Crashed() && !s.tracked.Saved(); i++ {
		r.tick()
	}
	if err == nil && !sim.Crashed() && !s.tracked.Saved() {
		t.Error("the state is not saved long after a single failure")
	}
	return s
}

func TestQ1_CountsNeverResetAtACrashOrFailureInAnyCall(t *testing.T) {
	fresh := func() *disktest.Sim {
		sim := disktest.NewSim(1)
		if err := disk.MkdirDurable(sim, journalDir); err != nil {
			t.Fatal(err)
		}
		return sim
	}
	whole := fresh()
	history(t, whole, func(*counter) {})
	if journalSize(whole) != 0 {
		t.Errorf("a journal of %d bytes remains although all is settled", journalSize(whole))
	}
	for n := 1; n <= whole.Calls(); n++ {
		for _, crash := range []bool{true, false} {
			sim := fresh()
			if crash {
				sim.CrashAt(n)
			} else {
				sim.Fail(disktest.Rule{N: n})
			}
			var promised map[int64]deliveries.Entry
			check := func(s *counter, seed int64) {
				pos, st, err := loadBoth(sim.Crash(seed))
				if err != nil {
					t.Fatal(err)
				}
				got := map[int64]int{}
				for _, e := range st.Entries {
					got[e.Offset] = e.Count
					if live, ok := s.entries[e.Offset]; ok && e.Count > live.Count {
						t.Fatalf("call %d, crash %t: offset %d has count %d, but was delivered %d times", n, crash, e.Offset, e.Count, live.Count)
					}
				}
				for offset, e := range promised {
					if !holds(pos, offset) && got[offset] < e.Count {
						t.Fatalf("call %d, crash %t: offset %d has count %d, but %d was durable", n, crash, offset, got[offset], e.Count)
					}
				}
			}
			var last *counter
			s := history(t, sim, func(s *counter) {
				if promised = maps.Clone(s.entries); sim.Fired() > 0 && last == nil {
					last = s // the first state that is reported as saved after the failure
					check(s, 0)
				}
			})
			for seed := range int64(3) {
				check(s, seed)
			}
		}
	}
}

func TestQ1_ResetForgetsEarlierEntries(t *testing.T) {
	r, sim, s := newCounter(t)
	s.deliver(0, "")
	s.deliver(1, "")
	r.durably()
	clear(s.entries)
	s.reset = true
	s.deliver(1, "again")
	r.durably()
	if _, st, err := loadBoth(sim.Crash(1)); err != nil || len(st.Entries) != 1 || st.Entries[0] != s.entries[1] {
		t.Errorf("entries %v, %v", st.Entries, err)
	}
}

func TestQ1_CloseStoresTheLastDeliveries(t *testing.T) {
	r, sim, s := newCounter(t)
	s.deliver(0, "")
	r.tick()
	s.deliver(1, "")
	if err := r.c.finish(); err != nil {
		t.Fatal(err)
	}
	if _, st, err := loadBoth(sim.Crash(1)); err != nil || len(st.Entries) != 2 {
		t.Errorf("entries %v, %v", st.Entries, err)
	}
}

func TestQ1_FullDiskDelaysCountsButNotAcks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := disktest.NewSim(1)
		c := NewCommitter(Options{FS: sim, Clock: clock.Real(), Logger: telemetry.Discard()})
		defer c.Close()
		mkErr := disk.MkdirDurable(sim, journalDir)
		s, err := trackCounter(c, sim)
		if err = errors.Join(mkErr, err); err != nil {
			t.Fatal(err)
		}
		sim.Fail(disktest.Rule{Op: disktest.OpWrite, Path: "deliveries.*", Err: syscall.ENOSPC})
		s.deliver(1, "")
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := s.tracked.FlushDeliveries(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("FlushDeliveries on a full disk: %v", err)
		}
		s.settle(0)
		ctx, cancel = context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := s.tracked.Flush(ctx); err != nil {
			t.Fatalf("Flush on a full disk: %v", err)
		}
		sim.ClearRules()
		first := s.tracked.FlushDeliveries(ctx) // a snapshot
		s.deliver(1, "")
		if err := errors.Join(first, s.tracked.FlushDeliveries(ctx)); err != nil { // an append
			t.Fatal(err)
		}
		for seed := range int64(20) {
			if pos, st, err := loadBoth(sim.Crash(seed)); err != nil || pos.Committed != 0 || len(st.Entries) != 1 || st.Entries[0].Count != 2 {
				t.Fatalf("position %v, entries %v, %v", pos, st.Entries, err)
			}
		}
	})
}

func TestPOS5_PositionHoldsManyGaps(t *testing.T) {
	for _, c := range []struct {
		format    model.DataFormat
		n         int
		gap, size int64
		fits      bool
	}{
		{model.DataFormat2, 120_000, 1 << 25, 1 << 25, true},
		{model.DataFormat2, 262_000, 16_383, 16_383, true},
		{model.DataFormat2, 263_000, 16_383, 16_383, false},
		{model.DataFormat3, 131_072, 1 << 43, 1 << 43, true},
		{model.DataFormat3, 655_000, 16_383, 16_383, true},
		{model.DataFormat3, 657_000, 16_383, 16_383, false},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			r, sim, s := newCounter(t)
			r.c.opts.Format = func() model.DataFormat { return c.format }
			s.pos.Ahead = runs(c.n, c.gap, c.size)
			s.tracked.Dirty()
			r.durably()
			pos, _, err := loadBoth(sim)
			if logged := strings.Contains(r.log.String(), "too many gaps"); err != nil || slices.Equal(pos.Ahead, s.pos.Ahead) != c.fits || logged == c.fits {
				t.Errorf("%d runs stored, logged: %t, %v", len(pos.Ahead), logged, err)
			}
		})
	}
}
