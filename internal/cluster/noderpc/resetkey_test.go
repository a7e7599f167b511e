package noderpc

import (
	"bytes"
	"encoding/hex"
	"syscall"
	"testing"

	"github.com/narad-mq/narad/internal/testing/disktest"
)

// TestResetKeyGolden pins the file's bytes.
func TestResetKeyGolden(t *testing.T) {
	want := "4e524b31" + "07" + "00000000000000000000000000000000000000000000000000000000000000" + "9a7871dc"
	got := hex.EncodeToString(encodeResetKey(ResetKey{7}))
	if got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// TestKeepResetKey: the next process has the same key, unless the file was lost or damaged;
// a volume that takes no file costs the next process its key, not this one.
func TestKeepResetKey(t *testing.T) {
	sim := disktest.NewSim(1)
	const name = "/data/rpc.reset"
	if err := sim.Mkdir("/data"); err != nil {
		t.Fatal(err)
	}
	keep := func() ResetKey {
		t.Helper()
		k, err := KeepResetKey(sim, name)
		if err != nil || k == (ResetKey{}) {
			t.Fatalf("got %x, %v", k, err)
		}
		return k
	}
	first := keep()
	if keep() != first {
		t.Error("the next process has another key")
	}
	if err := sim.Corrupt(name, func(b []byte) []byte { b[4]++; return b }); err != nil {
		t.Fatal(err)
	}
	second := keep()
	if second == first || keep() != second {
		t.Error("a damaged file was believed, or not replaced")
	}
	if err := sim.Remove(name); err != nil {
		t.Fatal(err)
	}
	sim.Fail(disktest.Rule{Op: disktest.OpWrite, Err: syscall.ENOSPC})
	if k, err := KeepResetKey(sim, name); err == nil || k == (ResetKey{}) {
		t.Errorf("on a full volume: %x, %v", k, err)
	}
}

func FuzzResetKey(f *testing.F) {
	f.Add(encodeResetKey(ResetKey{1, 2, 3}))
	f.Add([]byte(resetKeyMagic))
	f.Fuzz(func(t *testing.T, b []byte) {
		if k, ok := decodeResetKey(b); ok && !bytes.Equal(encodeResetKey(k), b) {
			t.Errorf("%x was read as %x", b, k)
		}
	})
}
