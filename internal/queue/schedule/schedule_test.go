package schedule

import (
	"bytes"
	"encoding/hex"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

func newFiles(t *testing.T) (*Files, *disktest.Sim) {
	sim := disktest.NewSim(1)
	f := &Files{FS: sim, Dir: "/p"}
	if err := f.WriteStart(0); err != nil {
		t.Fatal(err)
	}
	return f, sim
}

// fill schedules n messages with random due times.
func fill(s *Schedule, n int) {
	r, plan := rand.New(rand.NewPCG(1, 2)), Planner{}
	for range n {
		s.Apply(s.Next(), &model.Content{Attrs: plan.Plan(model.Attributes(nil).WithDueAt(1 + r.Int64N(5000)))})
	}
}

func TestQ11IndexSpillsAndKeepsTheOrder(t *testing.T) {
	for _, failedWrites := range []int{0, 1} {
		f, sim := newFiles(t)
		if failedWrites > 0 {
			sim.Fail(disktest.Rule{Op: disktest.OpWrite, N: 1})
		}
		s := New(0, f)
		if fill(s, runEntries-1); s.index.slots != 0 {
			t.Fatal("spilled below the bound")
		}
		const n = 3*runEntries + 5
		fill(s, n-(runEntries-1))
		if len(s.index.fresh.items) != 5 || len(s.index.runs.items) != 3 {
			t.Fatalf("%d entries in memory, %d runs", len(s.index.fresh.items), len(s.index.runs.items))
		}
		s.Drop(7)
		early, _ := s.Take(2500, n, math.MaxInt64)
		late, err := s.Take(5000, n, math.MaxInt64)
		if all := slices.Concat(early, late); err != nil || len(all) != n-1 || !slices.IsSortedFunc(all, compare) ||
			early[len(early)-1].Due != 2500 || late[0].Due != 2501 {
			t.Fatalf("%d and %d entries, %v", len(early), len(late), err)
		}
	}
}

func TestTakeIsBounded(t *testing.T) {
	s := New(0, nil)
	fill(s, 10)
	some, _ := s.Take(5000, 3, math.MaxInt64)
	one, _ := s.Take(5000, 10, 1)
	s.Drop(some[0].Offset)
	s.Return(some)
	if rest, _ := s.Take(5000, 10, math.MaxInt64); len(some) != 3 || len(one) != 1 || len(rest) != 8 {
		t.Errorf("%d, %d and %d entries", len(some), len(one), len(rest))
	}
}

func TestDamagedIndexIsBuiltAgain(t *testing.T) {
	f, _ := newFiles(t)
	s := New(0, f)
	fill(s, runEntries)
	s.Drop(0)
	if _, err := f.WriteAt([]byte("damage"), blockBytes); err != nil {
		t.Fatal(err)
	}
	if due, err := s.Take(5000, runEntries, math.MaxInt64); err == nil || len(due) > 0 || s.Next() != 1 || s.Start() != 1 {
		t.Errorf("%d entries, next %d, %v", len(due), s.Next(), err)
	}
}

func TestCompactFreesStaleRuns(t *testing.T) {
	f, _ := newFiles(t)
	s := New(0, f)
	fill(s, runEntries+1)
	for offset := range int64(runEntries) {
		s.Drop(offset)
	}
	if s.Compact(); s.index.slots != 0 || s.Len() != 1 {
		t.Errorf("%d slots, %d pending", s.index.slots, s.Len())
	}
}

func TestFilesGoldenAndClose(t *testing.T) {
	f, sim := newFiles(t)
	if err := f.WriteStart(258); err != nil {
		t.Fatal(err)
	}
	b, _ := disk.ReadFile(sim, "/p/"+StartFile, 100)
	if at, ok := f.ReadStart(); at != 258 || !ok || hex.EncodeToString(b[:12]) != "4e5343310000000000000102" {
		t.Errorf("%x reads as %d, %v", b, at, ok)
	}
	_, _ = f.WriteAt([]byte("x"), 0)
	f.Close()
	if _, err := f.WriteAt([]byte("x"), 0); err == nil || f.WriteStart(1) == nil {
		t.Error("written after Close")
	}
	if files, _ := sim.List("/p"); len(files) != 1 {
		t.Errorf("left %v", files)
	}
}

func TestMarkGolden(t *testing.T) {
	for want, m := range map[string]model.Mark{
		"450102":       {Kind: model.Scheduled, Replaces: -1, First: -1},
		"450401ac0205": {Kind: model.Released, Replaces: 300, First: 5},
	} {
		if a := model.Attributes(nil).WithMark(m); hex.EncodeToString(a) != want || a.Mark() != m || a.Fresh() != nil {
			t.Errorf("%+v is %x", m, a)
		}
	}
}

// FuzzApply: no stored mark makes a schedule panic, and one that decodes survives encoding.
func FuzzApply(f *testing.F) {
	f.Add([]byte{2})
	f.Add([]byte{1, 0xac, 2, 5})
	f.Add(append([]byte{3}, bytes.Repeat([]byte{0xff}, 20)...))
	f.Fuzz(func(t *testing.T, v []byte) {
		a := model.Attributes(nil).With(model.TagSchedule, v)
		if m := New(0, nil).Apply(9, &model.Content{Attrs: a}); a.WithMark(m).Mark() != m {
			t.Errorf("%x decodes to %+v", v, m)
		}
	})
}
