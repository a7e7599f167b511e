package commitlog

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/narad-mq/narad/internal/testing/disktest"
)

func TestPickerReadsWithoutCaching(t *testing.T) {
	for _, name := range []string{"none", "zstd"} {
		for _, size := range []int{100, windowBytes} {
			t.Run(fmt.Sprint(name, size), func(t *testing.T) {
				codec, err := NewCodec(name, "")
				if err != nil {
					t.Fatal(err)
				}
				cache := NewCache(0, 0)
				l := openTest(t, disktest.NewSim(1), func(o *Options) { o.Codec, o.Cache, o.SegmentBytes = codec, cache, 500 })
				defer l.Close()
				for range 3 {
					commit(t, l, 3, size)
				}
				for _, b := range l.view.blocks {
					cache.drop(b)
				}
				k, offsets := l.Picker(), []int64{0, 2, 4, 5, 5, 8, 7, 1}
				got := make([]Stored, len(offsets))
				for i, offset := range offsets {
					if got[i], err = k.Read(offset); err != nil {
						t.Fatal(err)
					}
				}
				k.Close()
				for i, offset := range offsets {
					checkStored(t, got[i], offset, size)
				}
				if cache.used != 0 {
					t.Fatalf("%d bytes were cached", cache.used)
				}
			})
		}
	}
}

func TestPickerFailsLikeRead(t *testing.T) {
	fsys, hwm := damaged(t, 0, func(b []byte, fs []framed) []byte {
		b[fs[1].at+frameHeaderSize+recordLenSize+envelopeMin+3] ^= 1
		return b
	})
	l := openTest(t, fsys, func(o *Options) { o.Cache = NewCache(1, 0) })
	defer l.Close()
	k, failed := l.Picker(), 0
	defer k.Close()
	for offset := int64(-1); offset <= hwm; offset++ {
		got, err := k.Read(offset)
		want, wantErr := l.Read(offset)
		if !reflect.DeepEqual(got, want) || !reflect.DeepEqual(err, wantErr) {
			t.Fatalf("offset %d: got %v, %v; want %v, %v", offset, got, err, want, wantErr)
		}
		if err != nil {
			failed++
		}
	}
	if failed <= 2 {
		t.Fatal("no damage was found")
	}
}

func TestPickerStaysWithinAFrame(t *testing.T) {
	for _, payload := range []string{"", "\x00\x00\x00", "\x00\x00\x00\x02x", "\xff\xff\xff\xffx", "\x00\x00\x00\x01\x02", "\x00\x00\x00\x01\x7f"} {
		if s, ok := (&Picker{rest: []byte(payload), end: 1}).pick(0); ok {
			t.Errorf("%q reads as %v", payload, s)
		}
	}
}
