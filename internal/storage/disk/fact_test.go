package disk_test

import (
	"bytes"
	"encoding/hex"
	"math"
	"os"
	"testing"

	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

var hwmMagic = [4]byte{'N', 'H', 'W', '1'}

// The golden vector: the bytes of a fact may never change.
func TestFactGolden(t *testing.T) {
	b := disk.EncodeFact(hwmMagic, 0x0102030405060708)
	if got, want := hex.EncodeToString(b[:]), "4e4857310102030405060708d3533f6c"; got != want {
		t.Errorf("encoded %s, want %s", got, want)
	}
}

func TestFactRoundTrip(t *testing.T) {
	for _, v := range []int64{0, 1, -1, 255, 1 << 40, math.MaxInt64, math.MinInt64} {
		b := disk.EncodeFact(hwmMagic, v)
		if got, ok := disk.DecodeFact(hwmMagic, b[:]); got != v || !ok {
			t.Errorf("%d decodes to %d, ok %v", v, got, ok)
		}
	}
}

// Every damage is seen: no value is invented, and a zeroed fact is not the value 0.
func TestFactDamage(t *testing.T) {
	valid := disk.EncodeFact(hwmMagic, 77)
	cases := map[string][]byte{
		"no bytes":      nil,
		"one byte":      valid[:1],
		"old 8 bytes":   valid[4:12],
		"one short":     valid[:15],
		"one long":      append(bytes.Clone(valid[:]), 0),
		"zero-filled":   make([]byte, disk.FactSize),
		"0xff-filled":   bytes.Repeat([]byte{0xff}, disk.FactSize),
		"another magic": func() []byte { b := disk.EncodeFact([4]byte{'N', 'C', 'P', '1'}, 77); return b[:] }(),
	}
	for name, b := range cases {
		if v, ok := disk.DecodeFact(hwmMagic, b); v != 0 || ok {
			t.Errorf("%s: value %d, ok %v", name, v, ok)
		}
	}
	for bit := range disk.FactSize * 8 {
		b := valid
		b[bit/8] ^= 1 << (bit % 8)
		if v, ok := disk.DecodeFact(hwmMagic, b[:]); v != 0 || ok {
			t.Errorf("bit %d flipped: value %d, ok %v", bit, v, ok)
		}
	}
}

// A fact overwritten in place is, after a crash, one of the values written.
func TestFactOverwriteIsAtomic(t *testing.T) {
	for seed := range int64(200) {
		s := disktest.NewSim(seed)
		f, err := s.Open("hwm", os.O_RDWR|os.O_CREATE)
		must(t, err)
		for v := range int64(6) {
			b := disk.EncodeFact(hwmMagic, v)
			_, err := f.WriteAt(b[:], 0)
			must(t, err)
			if v == 1 {
				must(t, f.Sync())
				must(t, disk.SyncDir(s, "/"))
			}
		}
		b, err := disk.ReadFile(s.Crash(seed), "hwm", disk.FactSize)
		must(t, err)
		if v, ok := disk.DecodeFact(hwmMagic, b); !ok || v < 1 || v > 5 {
			t.Fatalf("seed %d: value %d, ok %v", seed, v, ok)
		}
	}
}

func FuzzDecodeFact(f *testing.F) {
	valid := disk.EncodeFact(hwmMagic, 42)
	f.Add(valid[:])
	f.Add([]byte{})
	f.Add(make([]byte, disk.FactSize))
	f.Fuzz(func(t *testing.T, b []byte) {
		v, ok := disk.DecodeFact(hwmMagic, b)
		again := disk.EncodeFact(hwmMagic, v)
		if ok != bytes.Equal(again[:], b) || !ok && v != 0 {
			t.Fatalf("%x: value %d, ok %v, encodes as %x", b, v, ok, again)
		}
	})
}

func BenchmarkEncodeFact(b *testing.B) {
	b.ReportAllocs()
	for i := range b.N {
		disk.EncodeFact(hwmMagic, int64(i))
	}
}

func BenchmarkOverwriteFact(b *testing.B) {
	f, err := disk.OS{}.Open(b.TempDir()+"/fact", os.O_RDWR|os.O_CREATE)
	if err != nil {
		b.Fatal(err)
	}
	defer f.Close()
	b.ReportAllocs()
	for i := range b.N {
		fact := disk.EncodeFact(hwmMagic, int64(i))
		if _, err := f.WriteAt(fact[:], 0); err != nil {
			b.Fatal(err)
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
