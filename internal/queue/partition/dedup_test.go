package partition

import (
	"bytes"
	"encoding/hex"
	"strconv"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/memory"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/dedup"
	"github.com/narad-mq/narad/internal/queue/replica"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

// Bounds of package dedup, as the spec states them (P-26, DSP-9).
const (
	keyWindow        = 10 * time.Minute
	lookupsKeep      = time.Minute
	clockSkewMax     = 2 * time.Second
	streamSearchStep = 1024
)

func within(d *dedup.Budget) func(*Options) { return func(o *Options) { o.Dedup = d } }

// A purge can clear the keys, for good. Later keys count as usual.
func TestQ20ClearedKeysStayCleared(t *testing.T) {
	r := newRig(t)
	commit := func(key string, want error) {
		t.Helper()
		_, err := r.Commit(t.Context(), keyed(key, "m"))
		wantErr(t, err, want)
	}
	wantErr(t, r.clearKeys(t.Context()), nil) // of a partition without files
	commit("a", nil)
	commit("b", nil)
	r.sim.Fail(disktest.Rule{Op: disktest.OpWrite, Path: keysMarkFile + ".tmp", N: 1})
	if r.clearKeys(t.Context()) == nil {
		t.Fatal("the write did not fail")
	}
	commit("a", model.ErrDuplicate)
	wantErr(t, r.clearKeys(t.Context()), nil)
	commit("a", nil)
	wantErr(t, r.Partition.Close(), nil)
	r.open()
	commit("a", model.ErrDuplicate)
	commit("b", nil)
	if !replica.IsSidecar(keysMarkFile) {
		t.Error("the mark is not replicated")
	}
}

func TestQ20PartitionWithKeysOnDiskStaysOpen(t *testing.T) {
	scratch := dedup.Scratch{FS: disktest.NewSim(1), Dir: "/keys"}
	r := newRig(t, within(dedup.NewBudget(memory.NewPool("dedup", 16<<10), scratch)))
	for i := range 300 {
		_, err := r.Commit(t.Context(), keyed(strconv.Itoa(i), "m"))
		wantErr(t, err, nil)
	}
	for _, want := range []bool{false, true} {
		if closed, err := r.CloseIdle(func() bool { return false }, func(Gauges) {}); closed != want || err != nil {
			t.Fatalf("closed: %v, %v; want %v", closed, err, want)
		}
		r.clk.Advance(keyWindow + time.Millisecond)
		r.FreeExpired()
	}
}

const goldenKeysMark = "4e4b433100000000000000031804acba4e4b43310000018bcfe568009ac1cbce"

func TestKeysMarkGolden(t *testing.T) {
	want := dedup.KeysMark{Offset: 3, At: 1_700_000_000_000}
	b := encodeKeysMark(want)
	if got, ok := decodeKeysMark(b); !ok || got != want || hex.EncodeToString(b) != goldenKeysMark {
		t.Errorf("%x decodes to %v, %v", b, got, ok)
	}
}

func FuzzDecodeKeysMark(f *testing.F) {
	f.Add(encodeKeysMark(dedup.KeysMark{Offset: 1, At: 2}))
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, b []byte) {
		if m, ok := decodeKeysMark(b); ok && !bytes.Equal(encodeKeysMark(m), b) {
			t.Errorf("%x decodes to %v", b, m)
		}
	})
}
