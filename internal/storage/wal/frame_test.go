package wal

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"testing"

	"github.com/narad-mq/narad/internal/storage/disk"
)

// vectorBody is the record of internal/queue/ingress's vector.
func vectorBody() blob {
	field := func(b []byte, s string) []byte {
		return append(binary.BigEndian.AppendUint32(b, uint32(len(s))), s...)
	}
	b := field([]byte{2}, "t1")
	b = field(b, "00112233aabbccdd")
	b = field(b, "k1")
	b = binary.BigEndian.AppendUint32(b, 2)
	b = binary.BigEndian.AppendUint64(b, 1700000000000)
	return field(b, `{"n":1}`)
}

var vectorSalt = salt{0, 1, 2, 3, 4, 5, 6, 7}

// frameBytes is a sealed frame with the vector's salt.
func frameBytes(body []byte, seq uint64, g group) []byte {
	b := make([]byte, frameHeaderSize, frameHeaderSize+len(body))
	setBodyLength(b, len(body))
	b = append(b, body...)
	sealFrame(b, vectorSalt, seq, g)
	return b
}

// TestGoldenVector pins name and frame to the bytes of that example.
func TestGoldenVector(t *testing.T) {
	if got, want := segmentName(1, vectorSalt), "00000000000000000001-0001020304050607.wal"; got != want {
		t.Errorf("segment %s, want %s", got, want)
	}
	body := vectorBody()
	if len(body) != 56 {
		t.Fatalf("vector body of %d bytes, want 56", len(body))
	}
	f := frameBytes(body, 1, group{})
	if got, want := hex.EncodeToString(f[:frameHeaderSize]), "0001020304050607"+"0000000000000001"+"00000038"+"257641c6"+"36028de0"; got != want {
		t.Errorf("frame header\n%s, want\n%s", got, want)
	}
	if !bytes.Equal(f[frameHeaderSize:], body) {
		t.Error("the body is not stored as it is")
	}
}

func TestGroupRoundTrip(t *testing.T) {
	for _, g := range []group{{}, {number: 1}, {number: groupMask}, {number: 300, more: true}, {more: true}} {
		b := frameBytes(make([]byte, 10), 77, g)
		f, err := parseFrameHeader(b, vectorSalt)
		if err != nil || f.seq != 77 || f.body != 10 || f.group != g {
			t.Errorf("group %+v: decoded %+v, %v", g, f, err)
		}
		if err := f.verify(b); err != nil {
			t.Errorf("group %+v: %v", g, err)
		}
	}
	if got := (group{number: groupMask}).following(); got != 0 {
		t.Errorf("group after 511: %d, want 0", got)
	}
	if got := (group{number: 5, more: true}).following(); got != 5 {
		t.Errorf("group after an unfinished 5: %d, want 5", got)
	}
}

// TestLengthBounds checks that a length is refused before anything is allocated
// for it (F22).
func TestLengthBounds(t *testing.T) {
	for _, c := range []struct {
		word uint32
		want error
	}{{0, errNoFrame}, {1, nil}, {BodyMax, nil}, {BodyMax + 1, errNoFrame}, {lengthMask, errNoFrame}, {1 << 31, errNoFrame}, {1<<31 | 5, nil}} {
		b := frameBytes(make([]byte, 10), 1, group{})
		binary.BigEndian.PutUint32(b[16:], c.word)
		binary.BigEndian.PutUint32(b[24:], disk.CRC32C(0, b[:24]))
		if _, err := parseFrameHeader(b, vectorSalt); !errors.Is(err, c.want) {
			t.Errorf("length word %#x: %v, want %v", c.word, err, c.want)
		}
	}
}

// TestEveryFlippedBit flips each bit of a frame: none may pass, nor one of another segment (F20).
func TestEveryFlippedBit(t *testing.T) {
	for bit := range (frameHeaderSize + 56) * 8 {
		b := frameBytes(vectorBody(), 1, group{})
		b[bit/8] ^= 1 << (bit % 8)
		f, err := parseFrameHeader(b, vectorSalt)
		if inBody := bit >= frameHeaderSize*8; (err == nil) != inBody || inBody && f.verify(b) == nil {
			t.Errorf("frame with bit %d flipped: %v", bit, err)
		}
	}
	if _, err := parseFrameHeader(frameBytes(vectorBody(), 1, group{}), salt{1}); !errors.Is(err, errNoFrame) {
		t.Errorf("frame of another segment: %v", err)
	}
}

func TestSegmentNames(t *testing.T) {
	if base, s, ok := parseSegmentName(segmentName(7, vectorSalt)); base != 7 || s != vectorSalt || !ok {
		t.Errorf("base %d, salt %x, %v", base, s, ok)
	}
	const salt = "-00ff0000000000aa"
	for name, want := range map[string]bool{
		"00000000000000000007" + salt + ".wal": true, "18446744073709551615" + salt + ".wal": true, "18446744073709551616" + salt + ".wal": false,
		"7" + salt + ".wal": false, "0000000000000000007a" + salt + ".wal": false, "+0000000000000000007" + salt + ".wal": false,
		"00000000000000000007" + salt + ".log": false, "00000000000000000007" + salt: false, "00000000000000000007.wal": false, "-.wal": false, ".wal": false,
		"00000000000000000007-00FF0000000000AA.wal": false, "00000000000000000007-00ff0000000000.wal": false, "00000000000000000007" + salt + "-.wal": false,
	} {
		if _, _, ok := parseSegmentName(name); ok != want {
			t.Errorf("%q taken for a segment: %v, want %v", name, ok, want)
		}
	}
}

// FuzzScan runs recovery's scanner over arbitrary bytes: it must not panic, must stay within the
// file, and must accept only frames in order.
func FuzzScan(f *testing.F) {
	one := frameBytes(vectorBody(), 1, group{})
	two := frameBytes(rec(2, 30), 2, group{number: 1, more: true})
	three := frameBytes(rec(3, 30), 3, group{number: 1})
	f.Add([]byte{})
	f.Add(one)
	f.Add(bytes.Join([][]byte{one, two, three}, nil))
	f.Add(bytes.Join([][]byte{one, two[:30], make([]byte, 20), three}, nil))
	f.Add(append(make([]byte, 40), one...))
	f.Add(append([]byte{'0'}, three[:frameHeaderSize+2]...)) // torn, and proof that others are damaged
	f.Fuzz(func(t *testing.T, b []byte) {
		scanOf := func(until uint64) *scan {
			s := scan{seg: &segment{base: 1, path: "x"}, until: until}
			s.open(bytes.NewReader(b), vectorSalt, int64(len(b)))
			return &s
		}
		s := scanOf(endless)
		at, err := s.newest(discard)
		if cap(s.view.buf) > windowMax {
			t.Fatalf("window of %d bytes, at most %d", cap(s.view.buf), windowMax)
		}
		if err != nil {
			return
		}
		if at.end > int64(len(b)) || at.group > at.end {
			t.Fatalf("end %d, group %d in %d bytes", at.end, at.group, len(b))
		}
		// What was accepted is accepted again once another segment follows.
		again := scanOf(at.next)
		again.synced = at.next
		if scanProgress, err := again.walk(); err != nil || scanProgress.next != at.next || scanProgress.end > at.end {
			t.Fatalf("second scan %+v, %v; first %+v", scanProgress, err, at)
		}
	})
}
