package dedup

import (
	"context"
	"errors"
	"hash/maphash"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/narad-mq/narad/internal/base/memory"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/commitlog"
	"github.com/narad-mq/narad/internal/testing/clocktest"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

// rig is an Index over a real log, with one batch per cycle. Package partition tests the Index under group
// commit.
type rig struct {
	*Index
	t       *testing.T
	sim     *disktest.Sim
	clk     *clocktest.Fake
	budget  *Budget
	log     *commitlog.Log
	produce sync.Mutex
	window  time.Duration
	cleared KeysMark
}

func newRig(t *testing.T, budget *Budget) *rig {
	r := &rig{t: t, sim: disktest.NewSim(1), clk: clocktest.NewFake(time.Unix(1_700_000_000, 0)), budget: budget, window: keyWindow}
	r.reopen()
	t.Cleanup(func() { r.log.Close() })
	return r
}

func (r *rig) reopen() {
	if r.log != nil {
		r.Close()
		wantErr(r.t, r.log.Close(), nil)
	}
	var err error
	r.log, err = commitlog.Open(commitlog.Options{
		FS: r.sim, Dir: "/data/topics/orders/p00000", Topic: "orders", Clock: r.clk, Logger: slog.New(slog.DiscardHandler),
		Metrics: commitlog.NewMetrics(nil), Cache: commitlog.NewCache(0, 0), Retention: func() time.Duration { return 0 },
		Reached: func() int64 { return 0 }, Changed: func() {},
	})
	wantErr(r.t, err, nil)
	r.Index = New(r, r.clk, r.budget)
}

func (r *rig) Key() model.PartitionKey        { return model.PartitionKey{Topic: "orders"} }
func (r *rig) Log() *commitlog.Log            { return r.log }
func (r *rig) KeyWindow() time.Duration       { return r.window }
func (r *rig) KeysCleared() (KeysMark, error) { return r.cleared, nil }

func (r *rig) AfterCommits(_ context.Context, f func() error) error {
	r.produce.Lock()
	defer r.produce.Unlock()
	return f()
}

func (r *rig) BetweenCommits(f func()) bool {
	if !r.produce.TryLock() {
		return false
	}
	defer r.produce.Unlock()
	f()
	return true
}

func (r *rig) Commit(ctx context.Context, recs []model.Record) (first int64, err error) {
	cycle := func() error {
		c := r.Begin(r.clk.Now())
		admitted, err := c.Admit(recs)
		if len(admitted) == 0 {
			c.End(0, true)
			return err
		}
		var stored []commitlog.Record
		for _, a := range admitted {
			stored = append(stored, commitlog.Record{Content: a.Content, CommittedAt: c.now, DedupID: a.DedupID})
		}
		first, err = r.log.Commit(stored)
		c.End(first, err == nil)
		return err
	}
	if err = r.AfterCommits(ctx, cycle); errors.Is(err, ErrNotLoaded) {
		if err = r.Load(ctx, recs); err == nil {
			err = r.AfterCommits(ctx, cycle)
		}
	}
	return first, err
}

func (r *rig) commit(payloads ...string) {
	r.t.Helper()
	var recs []model.Record
	for _, s := range payloads {
		recs = append(recs, model.Record{Content: model.Content{Payload: []byte(s)}})
	}
	_, err := r.Commit(r.t.Context(), recs)
	wantErr(r.t, err, nil)
}

func wantErr(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("got error %v, want %v", err, want)
	}
}

func keyed(key, payload string) []model.Record {
	return []model.Record{{Content: model.Content{Payload: []byte(payload)}, DedupID: model.KeyDedupID(key, &model.Content{Payload: []byte(payload)})}}
}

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

// The table agrees with a map, also where entry numbers wrap around.
func TestKeyTableAgainstAMap(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		type stored struct{ offset, at int64 }
		table, want := &keyTable{seed: maphash.MakeSeed()}, map[int]stored{}
		table.first = rapid.SampledFrom([]uint32{0, 1<<31 - keyChunkEntries, 1<<32 - keyChunkEntries}).Draw(t, "first")
		source := func(key int) model.DedupID { return model.KeyDedupID(strconv.Itoa(key), &model.Content{}) }
		const keys = 600
		now := stored{1<<32 - 300, 1<<40 - 300}
		for range rapid.IntRange(1, 12).Draw(t, "rounds") {
			from := rapid.IntRange(0, keys).Draw(t, "from")
			for i := range rapid.IntRange(1, keys).Draw(t, "count") {
				now = stored{now.offset + 3, now.at + 1}
				table.add(source((from+i)%keys), now.offset, now.at)
				want[(from+i)%keys] = now
			}
			before := now.at - rapid.Int64Range(-1, keys).Draw(t, "window")
			table.expire(before)
			for key := range keys {
				w, ok := want[key]
				if !ok || w.at < before {
					w.offset = model.NotStored
					delete(want, key)
				}
				if got := table.find(source(key), table.hash(source(key))); got != w.offset {
					t.Fatalf("key %d is at %d, want %d", key, got, w.offset)
				}
			}
		}
		if table.expire(now.at + 1); table.bytes() != 0 {
			t.Fatalf("an empty table takes %d bytes", table.bytes())
		}
	})
}

func TestDSP9SearchesOfAllPartitionsShareThePool(t *testing.T) {
	const each = 100
	pool := memory.NewPool("dedup", 16/lookupsShare*(3*each*lookupRecordBytes))
	d := NewBudget(pool, Scratch{})
	var rigs []*rig
	for range 10 {
		r := newRig(t, d)
		r.search(1, 1+each)
		rigs = append(rigs, r)
	}
	for i, r := range rigs {
		if kept := r.recentLookups != nil; kept != (i >= 7) {
			t.Errorf("partition %d remembers its search: %v", i, kept)
		}
		r.clk.Advance(lookupsKeep + 1)
		r.FreeExpired()
	}
	if used := pool.Used(); used != 0 {
		t.Errorf("%d bytes are in use after the searches expired", used)
	}
}

func TestORG4EvictedStreamsAreReadAgain(t *testing.T) {
	d := NewBudget(memory.NewPool("dedup", 16*streamBytes), Scratch{})
	a, b := newRig(t, d), newRig(t, d)
	for _, r := range []*rig{a, b} {
		wantErr(t, r.send(1, 0, 10), nil)
		r.FreeExpired()
	}
	if a.streams != nil {
		t.Fatal("the older partition's streams were not evicted")
	}
	wantErr(t, a.send(1, 5, 20), nil)
	a.hasStream(1, 0, 20)
}

func TestDSP9SearchesAreRememberedWithinBounds(t *testing.T) {
	for _, tc := range []struct {
		later int // records that are searched for after it
		after time.Duration
		want  error
	}{{lookupsMax - 1, lookupsKeep, model.ErrDuplicate}, {2 * lookupsMax, 0, nil}, {0, lookupsKeep + 1, nil}} {
		r := newRig(t, nil)
		r.search(-2*lookupsMax, -lookupsMax)
		r.search(-lookupsMax, -lookupsMax/2)
		r.search(1, 2)
		_, err := r.Commit(t.Context(), numbered(1))
		wantErr(t, err, nil)
		for first := 2; first < 2+tc.later; first += lookupsMax {
			r.search(first, min(first+lookupsMax, 2+tc.later))
		}
		r.clk.Advance(tc.after)
		_, err = r.Commit(t.Context(), numbered(1))
		wantErr(t, err, tc.want)
	}
}

func TestORG4StreamsAreBounded(t *testing.T) {
	r := newRig(t, nil)
	wantErr(t, r.send(1, 0, 1), nil)
	r.commit(slices.Repeat([]string{"of no stream"}, 3*streamSearchStep)...)
	for origin := range uint64(streamsMax) {
		r.streams.last[origin+3] = model.DedupID{}
	}
	wantErr(t, r.send(2, 0, 1), nil)
	wantErr(t, r.send(2, 0, 2), nil)
	r.hasStream(2, 0, 2)
	if s := r.streams; len(s.last) != 1 || s.knows(1) {
		t.Fatalf("%d streams are known, from offset %d on: want only the one asked for", len(s.last), s.from)
	}
	if r.streams.prepend(&streams{searched: streamSearchMax}); !r.streams.knows(1) {
		t.Error("the search goes on past its bound")
	}
}

// impatient is a context whose time is over when it has been asked so often.
type impatient struct {
	context.Context
	left int
}

func (c *impatient) Err() error {
	if c.left--; c.left < 0 {
		return context.DeadlineExceeded
	}
	return nil
}

// Large messages on a slow disk: no request lasts for one step of the search.
func TestORG4SearchGoesOnWhereTimeRanOut(t *testing.T) {
	r := newRig(t, nil)
	wantErr(t, r.send(1, 0, 10), nil)
	for range 16 {
		r.commit(strings.Repeat("x", 200<<10))
	}
	r.reopen()
	for try := 0; r.readStream(&impatient{t.Context(), 4}, 1) != nil; try++ {
		if try == 20 {
			t.Fatal("the search begins anew with every request")
		}
	}
	wantErr(t, r.send(1, 5, 20), nil)
	r.hasStream(1, 0, 20)
}

func TestORG4SearchThatPassedOverSomethingIsNotKept(t *testing.T) {
	r := newRig(t, nil)
	wantErr(t, r.send(1, 0, 10), nil)
	r.reopen()
	r.sim.Fail(disktest.Rule{Op: disktest.OpRead, Path: "*.log"})
	wantErr(t, r.send(2, 0, 1), nil)
	reads := r.sim.Fired()
	wantErr(t, r.send(3, 0, 1), nil)
	if n := r.sim.Fired(); reads == 0 || n != reads {
		t.Errorf("%d reads failed for the first commit and %d for the next, want some and none", reads, n-reads)
	}
	r.sim.ClearRules()
	r.clk.Advance(streamGapKeep)
	wantErr(t, r.send(1, 5, 20), nil)
	r.hasStream(1, 0, 20)
	whole := r.streams
	r.clk.Advance(time.Hour)
	wantErr(t, r.send(1, 5, 20), nil)
	if r.streams != whole {
		t.Error("a search that read everything was made again")
	}
}

// The request whose search meets the failing read runs out of time.
func TestORG4InterruptedSearchThatPassedOverSomethingIsNotKept(t *testing.T) {
	for left := range 6 {
		r := newRig(t, nil)
		wantErr(t, r.send(2, 0, 100), nil)
		wantErr(t, r.send(1, 0, 10), nil)
		r.reopen()
		r.sim.Fail(disktest.Rule{Op: disktest.OpRead, Path: "*.log"})
		_ = r.readStream(&impatient{t.Context(), left}, 1)
		r.sim.ClearRules()
		r.clk.Advance(time.Hour)
		wantErr(t, r.send(1, 0, 10), nil)
		if n := r.Log().HighWatermark(); n != 110 {
			t.Errorf("with %d looks at the time: %d repeats are stored", left, n-110)
		}
	}
}

// The batches of one cycle get their own offsets, and a rejected batch takes none.
func TestCycleOfSeveralBatches(t *testing.T) {
	r := newRig(t, nil)
	r.search(1, 2)
	wantErr(t, r.Load(t.Context(), keyed("a", "m")), nil)
	c := r.Begin(r.clk.Now())
	for _, b := range []struct {
		recs []model.Record
		want error
	}{
		{make([]model.Record, 2), nil}, {keyed("a", "m"), nil}, {keyed("a", "n"), model.ErrDuplicate},
		{numbered(1), nil}, {numbered(1), model.ErrDuplicate}, {keyed("b", "m"), nil},
	} {
		_, err := c.Admit(b.recs)
		wantErr(t, err, b.want)
	}
	c.End(100, true)
	got, err := r.Find(t.Context(), []model.DedupID{keyed("a", "m")[0].DedupID, keyed("b", "m")[0].DedupID}, 0)
	if got = append(got, r.search(1, 2)...); err != nil || !slices.Equal(got, []int64{102, 104, 103}) {
		t.Errorf("found at %v, %v", got, err)
	}
}
