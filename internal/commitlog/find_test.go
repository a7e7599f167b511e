package commitlog

import (
	"context"
	"errors"
	"path"
	"slices"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/clock"
	"github.com/narad-mq/narad/internal/disktest"
	"github.com/narad-mq/narad/internal/model"
)

// Records are found by where they came from, in whichever segment, after a restart too, and only
// as far back as is asked for.
func TestFind(t *testing.T) {
	fake := clock.NewFake(time.UnixMilli(1_000_000))
	fs := disktest.NewSim(1)
	open := func() *Log {
		return openTest(t, fs, func(o *Options) { o.Clock, o.SegmentBytes = fake, 4<<10 })
	}
	l := open()
	source := func(i int) model.Source { return model.Source{Origin: 1<<63 + uint64(i%2), Seq: uint64(i) << 20} }
	for i := range 200 {
		recs := []Record{{Payload: make([]byte, 100), CommittedAt: fake.Now().UnixMilli(), Source: source(i)}}
		if _, err := l.Commit(recs); err != nil {
			t.Fatal(err)
		}
		fake.Advance(time.Second)
	}
	ask := []model.Source{source(150), {}, source(1000), source(7), source(199), {Origin: source(8).Origin, Seq: source(9).Seq}, source(199)}
	for range 2 {
		for since, want := range map[int64][]int64{
			0:                     {150, -1, -1, 7, 199, -1, 199},
			1_000_000 + 100*1000:  {150, -1, -1, -1, 199, -1, 199},
			1_000_000 + 150*1000:  {150, -1, -1, -1, 199, -1, 199},
			1_000_000 + 151*1000:  {-1, -1, -1, -1, 199, -1, 199},
			1_000_000 + 1000*1000: {-1, -1, -1, -1, -1, -1, -1},
		} {
			if got, err := l.Find(t.Context(), ask, since, 0); err != nil || !slices.Equal(got, want) {
				t.Errorf("since %d: %v %v, want %v", since, got, err, want)
			}
		}
		closeLog(t, l)
		if _, err := l.Find(t.Context(), ask, 0, 0); !errors.Is(err, model.ErrLogClosed) {
			t.Errorf("closed log: %v", err)
		}
		l = open()
	}
	gone, leave := context.WithCancel(t.Context())
	leave()
	if _, err := l.Find(gone, ask, 0, 0); !errors.Is(err, context.Canceled) {
		t.Errorf("who asked is gone: %v", err)
	}
}

// A search goes through so many records from its time on, and so many of the newest.
func TestDSP9FindAtItsBounds(t *testing.T) {
	l := openTest(t, disktest.NewSim(1))
	recs := make([]Record, 2*findRecordsMax+1)
	for i := range recs {
		recs[i].Source = model.Source{Origin: 1, Seq: uint64(i)}
	}
	if _, err := l.Commit(recs); err != nil {
		t.Fatal(err)
	}
	got, err := l.Find(t.Context(), []model.Source{recs[findRecordsMax-1].Source, recs[findRecordsMax].Source, recs[findRecordsMax+1].Source}, 0, 0)
	if want := []int64{findRecordsMax - 1, -1, findRecordsMax + 1}; err != nil || !slices.Equal(got, want) {
		t.Errorf("%v %v, want %v", got, err, want)
	}
}

// What was committed within the skew is looked at, and does not use the search up.
func TestDSP9BurstBeforeARecordDoesNotHideIt(t *testing.T) {
	l := openTest(t, disktest.NewSim(1))
	recs := make([]Record, findRecordsMax+1)
	for i := range recs {
		recs[i].Source, recs[i].CommittedAt = model.Source{Origin: 1, Seq: uint64(i)}, 9000
	}
	recs[findRecordsMax].CommittedAt = 10_000
	if _, err := l.Commit(recs); err != nil {
		t.Fatal(err)
	}
	got, err := l.Find(t.Context(), []model.Source{recs[0].Source, recs[findRecordsMax].Source}, 10_000, time.Second)
	if want := []int64{0, findRecordsMax}; err != nil || !slices.Equal(got, want) {
		t.Errorf("%v %v, want %v", got, err, want)
	}
}

// impatient is an asker who is gone after one slab.
type impatient struct {
	context.Context
	looks int
}

func (c *impatient) Err() error {
	if c.looks++; c.looks > 1 {
		return context.DeadlineExceeded
	}
	return nil
}

// numbered is a log of so many records, each with its offset as its number.
func numbered(t *testing.T, n int, origin func(i int) uint64) (*Log, []Record) {
	l := openTest(t, disktest.NewSim(1))
	recs := make([]Record, n)
	for i := range recs {
		recs[i].Source, recs[i].CommittedAt = model.Source{Origin: origin(i), Seq: uint64(i)}, int64(i)
	}
	if _, err := l.Commit(recs); err != nil {
		t.Fatal(err)
	}
	return l, recs
}

// A dispatcher whose question failed asks for one record next, and then for another batch.
func TestDSP9SearchThatOutlastsItsAskersEndsWhateverTheyAsk(t *testing.T) {
	const slabs = 5
	l, recs := numbered(t, slabs*findSlab, func(i int) uint64 { return uint64(1 + i%3) })
	find := func(i int) ([]int64, error) {
		return l.Find(&impatient{Context: t.Context()}, []model.Source{recs[i].Source, recs[len(recs)-1-i].Source, {Origin: 9}}, int64(i), 0)
	}
	tries := 0
	for _, err := find(0); err != nil; _, err = find(tries) {
		if tries++; tries > slabs {
			t.Fatalf("no end after %d tries: %v", tries, err)
		}
	}
	if tries == 0 {
		t.Fatal("no asker gave up")
	}
	l.Rest()
	for i := range 100 {
		if got, err := find(i); err != nil || !slices.Equal(got, []int64{int64(i), int64(len(recs) - 1 - i), model.NotStored}) {
			t.Fatalf("question %d: %v, %v", i, got, err)
		}
	}
	l.Rest()
	l.Rest()
	if _, err := find(0); err == nil {
		t.Error("the sources are kept though nobody asks")
	}
}

// Past its bound the index keeps what the search at hand needs, and nothing else.
func TestDSP9IndexOfSourcesAtItsBound(t *testing.T) {
	l, recs := numbered(t, 2*findRecordsMax, func(i int) uint64 { return uint64(1 + i) })
	absent := []model.Source{{Origin: 1, Seq: 1}}
	if _, err := l.Find(t.Context(), absent, 0, 0); err != nil || l.sources.bytes <= sourcesMax {
		t.Fatalf("%d bytes, %v", l.sources.bytes, err)
	}
	if _, err := l.Find(&impatient{Context: t.Context()}, absent, 0, 0); err != nil {
		t.Errorf("a search dropped what it needs: %v", err)
	}
	last := recs[len(recs)-1]
	if got, err := l.Find(t.Context(), []model.Source{last.Source}, last.CommittedAt, 0); err != nil || got[0] != int64(len(recs)-1) || len(l.sources.runs) != 1 {
		t.Errorf("%v, %v; %d runs are kept", got, err, len(l.sources.runs))
	}
}

// What the disk did not give is not taken for read.
func TestDSP9RecordIsFoundOnceTheDiskGivesItAgain(t *testing.T) {
	const commits, size = 40, 10_000
	fsys := disktest.NewSim(1)
	l := openTest(t, fsys)
	var all []model.Source
	for i := range commits {
		all = append(all, model.Source{Origin: 1, Seq: uint64(commits - i)})
		if _, err := l.Commit([]Record{{Payload: make([]byte, size), Source: all[i]}}); err != nil {
			t.Fatal(err)
		}
	}
	closeLog(t, l)
	l = openTest(t, fsys)
	for _, refused := range []int64{size, 0} {
		if err := fsys.Refuse(path.Join(l.opt.Dir, segmentName(0)), 10*refused, 12*refused); err != nil {
			t.Fatal(err)
		}
		got, err := l.Find(t.Context(), all, 0, 0)
		if err != nil || got[5] != 5 || got[commits-1] != commits-1 || slices.Contains(got, model.NotStored) != (refused > 0) {
			t.Errorf("%d bytes refused: %v, %v", 2*refused, got, err)
		}
	}
}
