package commitlog

import (
	"context"
	"errors"
	"path"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/testing/clocktest"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

// Records are found by where they came from, in whichever segment, after a restart too, and only
// as far back as is asked for.
func TestFind(t *testing.T) {
	fake := clocktest.NewFake(time.UnixMilli(1_000_000))
	fs := disktest.NewSim(1)
	open := func() *Log {
		return openTest(t, fs, func(o *Options) { o.Clock, o.SegmentBytes = fake, 4<<10 })
	}
	l := open()
	source := func(i int) model.DedupID { return model.DedupID{Origin: 1<<63 + uint64(i%2), Seq: uint64(i) << 20} }
	for i := range 200 {
		recs := []Record{{Content: model.Content{Payload: make([]byte, 100)}, CommittedAt: fake.Now().UnixMilli(), DedupID: source(i)}}
		if _, err := l.Commit(recs); err != nil {
			t.Fatal(err)
		}
		fake.Advance(time.Second)
	}
	ask := []model.DedupID{source(150), {}, source(1000), source(7), source(199), {Origin: source(8).Origin, Seq: source(9).Seq}, source(199)}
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
		recs[i].DedupID = model.DedupID{Origin: 1, Seq: uint64(i)}
	}
	if _, err := l.Commit(recs); err != nil {
		t.Fatal(err)
	}
	got, err := l.Find(t.Context(), []model.DedupID{recs[findRecordsMax-1].DedupID, recs[findRecordsMax].DedupID, recs[findRecordsMax+1].DedupID}, 0, 0)
	if want := []int64{findRecordsMax - 1, -1, findRecordsMax + 1}; err != nil || !slices.Equal(got, want) {
		t.Errorf("%v %v, want %v", got, err, want)
	}
}

// What was committed within the skew is looked at, and does not use the search up.
func TestDSP9BurstBeforeARecordDoesNotHideIt(t *testing.T) {
	l := openTest(t, disktest.NewSim(1))
	recs := make([]Record, findRecordsMax+1)
	for i := range recs {
		recs[i].DedupID, recs[i].CommittedAt = model.DedupID{Origin: 1, Seq: uint64(i)}, 9000
	}
	recs[findRecordsMax].CommittedAt = 10_000
	if _, err := l.Commit(recs); err != nil {
		t.Fatal(err)
	}
	got, err := l.Find(t.Context(), []model.DedupID{recs[0].DedupID, recs[findRecordsMax].DedupID}, 10_000, time.Second)
	if want := []int64{0, findRecordsMax}; err != nil || !slices.Equal(got, want) {
		t.Errorf("%v %v, want %v", got, err, want)
	}
}

// impatient is an asker who is gone once the index has changed.
type impatient struct {
	context.Context
	l     *Log
	bytes int
}

func impatientAt(t *testing.T, l *Log) *impatient { return &impatient{t.Context(), l, l.sources.bytes} }

func (c *impatient) Err() error {
	if c.l.sources.bytes != c.bytes {
		return context.DeadlineExceeded
	}
	return nil
}

// numbered is a log of so many records, each with its offset as its number.
func numbered(t *testing.T, n int, origin func(i int) uint64) (*Log, []Record) {
	l := openTest(t, disktest.NewSim(1))
	recs := make([]Record, n)
	for i := range recs {
		recs[i].DedupID, recs[i].CommittedAt = model.DedupID{Origin: origin(i), Seq: uint64(i)}, int64(i)
	}
	if _, err := l.Commit(recs); err != nil {
		t.Fatal(err)
	}
	return l, recs
}

// A dispatcher whose question failed asks for one record next, and then for another batch.
func TestDSP9SearchThatOutlastsItsAskersEndsWhateverTheyAsk(t *testing.T) {
	const slabs = 5
	l, recs := numbered(t, slabs*findBatchRecords, func(i int) uint64 { return uint64(1 + i%3) })
	find := func(i int) ([]int64, error) {
		return l.Find(impatientAt(t, l), []model.DedupID{recs[i].DedupID, recs[len(recs)-1-i].DedupID, {Origin: 9}}, int64(i), 0)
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
	l.ReleaseIdleIndex()
	for i := range 100 {
		if got, err := find(i); err != nil || !slices.Equal(got, []int64{int64(i), int64(len(recs) - 1 - i), model.NotStored}) {
			t.Fatalf("question %d: %v, %v", i, got, err)
		}
	}
	l.ReleaseIdleIndex()
	l.ReleaseIdleIndex()
	if _, err := find(0); err == nil {
		t.Error("the sources are kept though nobody asks")
	}
}

// Past its bound the index keeps what the search at hand needs, and nothing else.
func TestDSP9IndexOfSourcesAtItsBound(t *testing.T) {
	l, recs := numbered(t, 2*findRecordsMax, func(i int) uint64 { return uint64(1 + i) })
	absent := []model.DedupID{{Origin: 1, Seq: 1}}
	if _, err := l.Find(t.Context(), absent, 0, 0); err != nil || l.sources.bytes <= sourcesMax {
		t.Fatalf("%d bytes, %v", l.sources.bytes, err)
	}
	if _, err := l.Find(impatientAt(t, l), absent, 0, 0); err != nil {
		t.Errorf("a search dropped what it needs: %v", err)
	}
	last := recs[len(recs)-1]
	if got, err := l.Find(t.Context(), []model.DedupID{last.DedupID}, last.CommittedAt, 0); err != nil || got[0] != int64(len(recs)-1) || len(l.sources.runs) != 1 {
		t.Errorf("%v, %v; %d runs are kept", got, err, len(l.sources.runs))
	}
}

// refusingSlowly is a disk that takes its time over a bad sector.
type refusingSlowly struct {
	disk.FS
	rejectForeign func()
}

type slowFile struct {
	disk.File
	rejectForeign func()
}

func (f refusingSlowly) Open(name string, flag int) (disk.File, error) {
	file, err := f.FS.Open(name, flag)
	if err != nil {
		return nil, err
	}
	return slowFile{file, f.rejectForeign}, nil
}

func (f slowFile) ReadAt(b []byte, at int64) (int, error) {
	n, err := f.File.ReadAt(b, at)
	if disk.IsMediumError(err) {
		f.rejectForeign()
	}
	return n, err
}

// badSectors is a log with records that the disk refuses, where a bisection begins, until they are mended.
func badSectors(t *testing.T, fake *clocktest.Fake, rejectForeign func()) (l *Log, all []model.DedupID, mend func()) {
	const commits, size = 40, 10_000
	fsys := disktest.NewSim(1)
	l = openTest(t, fsys)
	for i := range commits {
		all = append(all, model.DedupID{Origin: 1, Seq: uint64(commits - i)})
		if _, err := l.Commit([]Record{{Content: model.Content{Payload: make([]byte, size)}, DedupID: all[i]}}); err != nil {
			t.Fatal(err)
		}
	}
	closeLog(t, l)
	l = openTest(t, refusingSlowly{fsys, rejectForeign}, func(o *Options) { o.Clock = fake })
	bad := func(from, to int64) {
		if err := fsys.Refuse(path.Join(l.opt.Dir, segmentName(0)), from, to); err != nil {
			t.Fatal(err)
		}
	}
	bad(19*size, 22*size)
	return l, all, func() { bad(0, 0) }
}

// A quick refusal is not remembered; a slow one is, until the searches have ended.
func TestDSP9WhenTheDiskIsAskedAgainForWhatItRefused(t *testing.T) {
	for _, takes := range []time.Duration{0, slowReadFailure} {
		fake := clocktest.NewFake(time.Unix(0, 0))
		l, all, mend := badSectors(t, fake, func() { fake.Advance(takes) })
		find := func(whole bool) {
			t.Helper()
			got, err := l.Find(t.Context(), all, 0, 0)
			if err != nil || got[5] != 5 || got[len(all)-1] != int64(len(all)-1) || slices.Contains(got, model.NotStored) == whole {
				t.Errorf("refused in %v: %v, %v", takes, got, err)
			}
		}
		find(false)
		mend()
		find(takes == 0)
		l.ReleaseIdleIndex()
		l.ReleaseIdleIndex()
		find(true)
	}
}

// Each asker is gone after the first refusal, and a round of maintenance comes between two.
func TestDSP9SearchEndsOnADiskThatIsSlowerThanItsAskers(t *testing.T) {
	fake, leave := clocktest.NewFake(time.Unix(0, 0)), func() {}
	l, all, _ := badSectors(t, fake, func() { fake.Advance(time.Minute); leave() })
	for range len(all) {
		var ctx context.Context
		ctx, leave = context.WithCancel(t.Context())
		_, err := l.Find(ctx, all, 0, 0)
		if leave(); err == nil {
			return
		}
		l.ReleaseIdleIndex()
	}
	t.Error("no search has ended")
}

func TestDSP9RefusalsAtTheirBound(t *testing.T) {
	var r unreadableSpans
	for i := range int64(unreadableSpansMax + 1) {
		r.add(span{i, i + 1})
	}
	if first, second := r.skip(0), r.skip(1); first != 0 || second != unreadableSpansMax+1 {
		t.Errorf("behind 0: %d, behind 1: %d", first, second)
	}
}

// The record is the first one since its time, and far from both ends of the log.
func TestDSP9FailedReadDoesNotMoveASearch(t *testing.T) {
	const n, at = 6 * findRecordsMax, 9 * findRecordsMax / 2
	fsys := disktest.NewSim(1)
	l := openTest(t, fsys)
	recs := make([]Record, 1024)
	for first := 0; first < n; first += len(recs) {
		for i := range recs {
			recs[i] = Record{DedupID: model.DedupID{Origin: 1, Seq: uint64(first + i)}, CommittedAt: int64(first + i)}
		}
		if _, err := l.Commit(recs); err != nil {
			t.Fatal(err)
		}
	}
	closeLog(t, l)
	l = openTest(t, fsys)
	fsys.Fail(disktest.Rule{Op: disktest.OpRead, N: 1, Err: syscall.EMFILE})
	ask := []model.DedupID{{Origin: 1, Seq: at}}
	if got, err := l.Find(t.Context(), ask, at, 0); !errors.Is(err, syscall.EMFILE) {
		t.Errorf("for want of descriptors: %v, %v", got, err)
	}
	closeLog(t, l)
	if err := fsys.Corrupt(path.Join(l.opt.Dir, segmentName(0)), func(b []byte) []byte { b[len(b)/2+2000] ^= 1; return b }); err != nil {
		t.Fatal(err)
	}
	if got, err := openTest(t, fsys).Find(t.Context(), ask, at, 0); err != nil || got[0] != at {
		t.Errorf("with damage before it: %v, %v", got, err)
	}
}
