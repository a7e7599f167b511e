package partition

import (
	"errors"
	"math"
	"strconv"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/narad-mq/narad/internal/base/memory"
	"github.com/narad-mq/narad/internal/base/model"
)

func within(d *Dedup) func(*Options) { return func(o *Options) { o.Dedup = d } }

// fillKeys commits keys from "0" on until one is rejected, and returns how many were stored.
func (r *rig) fillKeys() (n int) {
	r.t.Helper()
	for ; n < keysMax/8; n++ {
		if _, err := r.Commit(r.t.Context(), keyed(strconv.Itoa(n), "m")); err != nil {
			wantErr(r.t, err, model.ErrKeyBusy)
			return n
		}
	}
	r.t.Fatal("no key was rejected")
	return 0
}

// knowsKeys checks that retries of the n keys of fillKeys are duplicates, at their offsets.
func (r *rig) knowsKeys(n int) {
	r.t.Helper()
	for i := range n {
		recs := keyed(strconv.Itoa(i), "m")
		_, err := r.Commit(r.t.Context(), recs)
		wantErr(r.t, err, model.ErrRepeated)
		if at, err := r.Find(r.t.Context(), []model.Source{recs[0].Source}, 0); err != nil || at[0] != int64(i) {
			r.t.Fatalf("key %d is at %v: %v", i, at, err)
		}
	}
}

func TestP26KeysOfAllPartitionsShareThePool(t *testing.T) {
	pool := memory.NewPool("dedup", 64<<10)
	d := NewDedup(pool)
	a, b := newRig(t, within(d)), newRig(t, within(d))
	n := a.fillKeys()
	if used := pool.Used(); used > pool.Size() || used > int64(n)*34 || used < pool.Size()/2 {
		t.Errorf("%d keys take %d bytes of %d", n, used, pool.Size())
	}
	if end := a.Log().End(); end != int64(n) {
		t.Errorf("%d messages are stored, %d were accepted", end, n)
	}
	if more := b.fillKeys(); more > n/4 {
		t.Errorf("another partition took %d more keys", more)
	}
	b.commit("without a key")
	a.clk.Advance(keyWindow)
	a.FreeExpired()
	a.knowsKeys(n)

	a.clk.Advance(time.Millisecond)
	a.FreeExpired()
	_, err := b.Commit(t.Context(), keyed("new", "m"))
	wantErr(t, err, nil)
	wantErr(t, b.CloseNow(), nil)
	if used := pool.Used(); used != 0 {
		t.Errorf("%d bytes are in use after expiry and close", used)
	}
}

// A partition that is opened, as after a failover, loads its keys although other partitions fill the pool.
func TestP26KeysAreLoadedIntoAFullPool(t *testing.T) {
	pool := memory.NewPool("dedup", 64<<10)
	d := NewDedup(pool)
	var rigs []*rig
	var n int
	for range 3 {
		r := newRig(t, within(d))
		n = r.fillKeys()
		wantErr(t, r.Partition.Close(), nil)
		rigs = append(rigs, r)
	}
	for _, r := range rigs[:2] {
		r.open(within(d))
		r.knowsKeys(n)
	}
	if pool.Used() <= pool.Size() {
		t.Fatal("the pool is not overfull: the test proves nothing")
	}

	// Past keysLoadFactor a partition rejects what it cannot check, and goes on when there is room.
	last := rigs[2]
	last.open(within(d))
	_, err := last.Commit(t.Context(), keyed(strconv.Itoa(n-1), "m"))
	if !errors.Is(err, model.ErrKeyBusy) || pool.Used() > (keysLoadFactor+1)*pool.Size() {
		t.Fatalf("%v with %d bytes in use", err, pool.Used())
	}
	wantErr(t, rigs[0].Partition.Close(), nil)
	last.knowsKeys(n)
}

func TestDSP9SearchesOfAllPartitionsShareThePool(t *testing.T) {
	const each = 100
	pool := memory.NewPool("dedup", 16/lookupsShare*(3*each*lookupRecordBytes))
	d := NewDedup(pool)
	var rigs []*rig
	for range 10 {
		r := newRig(t, within(d))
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
	d := NewDedup(memory.NewPool("dedup", 16*streamBytes))
	a, b := newRig(t, within(d)), newRig(t, within(d))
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

// The table agrees with a map, also where entry numbers, offsets and times pass 32 bits.
func TestKeyTableAgainstAMap(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		type stored struct{ offset, at int64 }
		pool := memory.NewPool("dedup", math.MaxInt64)
		table, want := newKeys(NewDedup(pool)), map[int]stored{}
		table.first = rapid.SampledFrom([]uint32{0, 1<<31 - keyChunkEntries, 1<<32 - keyChunkEntries}).Draw(t, "first")
		source := func(key int) model.Source { return model.KeySource(strconv.Itoa(key), nil, nil) }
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
				if got := table.find(source(key)); got != w.offset {
					t.Fatalf("key %d is at %d, want %d", key, got, w.offset)
				}
			}
		}
		if table.expire(now.at + 1); pool.Used() != 0 {
			t.Fatalf("an empty table takes %d bytes", pool.Used())
		}
	})
}
