package commitlog

import (
	"context"
	"errors"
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

func TestDSP9SearchThatOutlastsItsAskerGoesOn(t *testing.T) {
	l := openTest(t, disktest.NewSim(1))
	recs := make([]Record, 2*findSlab)
	for i := range recs {
		recs[i].Source = model.Source{Origin: 1, Seq: uint64(i)}
	}
	if _, err := l.Commit(recs); err != nil {
		t.Fatal(err)
	}
	find := func(i int) ([]int64, error) {
		return l.Find(&impatient{Context: t.Context()}, []model.Source{recs[i].Source, recs[findSlab].Source, {Origin: 2}}, 0, 0)
	}
	for i := range searchesMax + 1 {
		if got, err := find(i); err == nil {
			t.Fatalf("%v at the first try", got)
		}
	}
	for i := 1; i <= searchesMax; i++ {
		if got, err := find(i); err != nil || !slices.Equal(got, []int64{int64(i), findSlab, model.NotStored}) {
			t.Errorf("search %d at the second try: %v, %v", i, got, err)
		}
	}
	if _, err := find(0); err == nil {
		t.Errorf("more than %d searches are kept", searchesMax)
	}
}
