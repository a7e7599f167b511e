package partition

import (
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/memory"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/dedup"
)

// Bounds of package dedup, as the spec states them (P-26, DSP-9).
const (
	keyWindow        = 10 * time.Minute
	keysMax          = 1 << 19
	keysLoadFactor   = 2
	lookupsKeep      = time.Minute
	clockSkewMax     = 2 * time.Second
	streamSearchStep = 1024
)

func within(d *dedup.Budget) func(*Options) { return func(o *Options) { o.Dedup = d } }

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
		wantErr(r.t, err, model.ErrDuplicate)
		if at, err := r.Find(r.t.Context(), []model.DedupID{recs[0].DedupID}, 0); err != nil || at[0] != int64(i) {
			r.t.Fatalf("key %d is at %v: %v", i, at, err)
		}
	}
}

func TestP26KeysOfAllPartitionsShareThePool(t *testing.T) {
	pool := memory.NewPool("dedup", 64<<10)
	d := dedup.NewBudget(pool)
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
	d := dedup.NewBudget(pool)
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
