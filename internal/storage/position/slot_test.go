package position

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/narad-mq/narad/internal/base/model"
)

const testInc = model.Incarnation("00112233aabbccdd")

var goldenPosition = model.Position{Committed: 41, Ahead: []model.Run{{Start: 44, End: 46}, {Start: 48, End: 49}}}

// TestGoldenSlot is the worked example of the format.
func TestGoldenSlot(t *testing.T) {
	b := slot{seq: 7, incarnation: testInc, pos: goldenPosition}.append(nil)
	head := "4e504f31" + "5521ebdd" + "0000000000000007" + "0000000000000029" +
		"00112233aabbccdd" + "00000002" + "00000004" + "02020201"
	if got := hex.EncodeToString(b[:44]); got != head {
		t.Errorf("head\n%s, want\n%s", got, head)
	}
	if len(b) != pageSize || bytes.Count(b[44:], []byte{0}) != len(b)-44 {
		t.Errorf("%d bytes, or not zeros behind the body", len(b))
	}
	s, written, err := decodeSlot(b)
	if err != nil || !written || s.seq != 7 || s.incarnation != testInc || !equal(s.pos, goldenPosition) {
		t.Errorf("decoded %+v %v %v", s, written, err)
	}
}

func equal(a, b model.Position) bool {
	return a.Committed == b.Committed && slices.Equal(a.Ahead, b.Ahead)
}

// encoded is a slot with one field damaged and the CRC made right again.
func encoded(s slot, damage func(b []byte)) []byte {
	b := s.append(nil)
	damage(b)
	if end := slotHeader + int(binary.BigEndian.Uint32(b[36:])); end <= len(b) {
		binary.BigEndian.PutUint32(b[4:], slotCRC(b[:end]))
	}
	return b
}

func TestSlotRefusals(t *testing.T) {
	be := binary.BigEndian
	huge := binary.AppendUvarint(nil, 1<<63)
	cases := map[string]func(b []byte){
		"magic":               func(b []byte) { b[0] = 'X' },
		"seq too large":       func(b []byte) { be.PutUint64(b[8:], seqMax) },
		"committed below -1":  func(b []byte) { be.PutUint64(b[16:], ^uint64(1)) },
		"committed too large": func(b []byte) { be.PutUint64(b[16:], uint64(offsetMax)) },
		"more runs than body": func(b []byte) { be.PutUint32(b[32:], 3) },
		"runs beyond any":     func(b []byte) { be.PutUint32(b[32:], 1<<31) },
		"fewer runs":          func(b []byte) { be.PutUint32(b[32:], 1) },
		"body past the slot":  func(b []byte) { be.PutUint32(b[36:], pageSize) },
		"body too long":       func(b []byte) { be.PutUint32(b[36:], bodyMax+1) },
		"body huge":           func(b []byte) { be.PutUint32(b[36:], 1<<32-1) },
		"no runs, some body":  func(b []byte) { be.PutUint32(b[32:], 0) },
		"gap 0":               func(b []byte) { b[40] = 0 },
		"length 0":            func(b []byte) { b[41] = 0 },
		"varint unfinished":   func(b []byte) { b[43] = 0x80 },
		"gap overflows":       func(b []byte) { copy(b[40:], huge); be.PutUint32(b[36:], 40) },
		"length overflows":    func(b []byte) { copy(b[41:], huge); be.PutUint32(b[36:], 40) },
	}
	for name, damage := range cases {
		b := encoded(slot{seq: 7, incarnation: testInc, pos: goldenPosition}, damage)
		if s, written, err := decodeSlot(b); !errors.Is(err, model.ErrCorrupt) || !written {
			t.Errorf("%s: %+v %v %v", name, s, written, err)
		}
	}
	b := slot{seq: 1, pos: goldenPosition}.append(nil)
	for _, n := range []int{1, 39, 43} {
		if _, _, err := decodeSlot(b[:n]); !errors.Is(err, model.ErrCorrupt) {
			t.Errorf("%d bytes: %v", n, err)
		}
	}
	for i := range 44 {
		b[i] ^= 0x10
		if _, _, err := decodeSlot(b); !errors.Is(err, model.ErrCorrupt) {
			t.Fatalf("bit flipped in byte %d: %v", i, err)
		}
		b[i] ^= 0x10
	}
	for _, n := range []int{0, 9, pageSize} {
		if _, written, err := decodeSlot(make([]byte, n)); written || err != nil {
			t.Errorf("%d zeros: written %v, %v", n, written, err)
		}
	}
}

// runs are n runs of equal length with equal gaps before them.
func runs(n int, gap, length int64) (out []model.Run) {
	at := int64(0)
	for range n {
		at += gap
		out = append(out, model.Run{Start: at, End: at + length})
		at += length
	}
	return out
}

// TestSlotLimits: the default caps always fit, and far larger ones; a larger set still keeps
// its lowest offsets.
func TestSlotLimits(t *testing.T) {
	for _, c := range []struct {
		name      string
		n         int
		gap, leng int64
		kept      int
		pages     int
	}{
		{"one gap", 1, 1, 1 << 40, 1, 1},
		{"default caps", 2048, 1, 1, 2048, 2},
		{"default caps, a million acked between two", 2048, 1, 1 << 20, 2048, 3},
		{"default caps, any offsets", 2048, 1 << 50, 1 << 50, 2048, 9},
		{"exactly full", (slotMax - slotHeader) / 2, 1, 1, (slotMax - slotHeader) / 2, slotMax / pageSize},
		{"one run too many", (slotMax-slotHeader)/2 + 1, 1, 1, (slotMax - slotHeader) / 2, slotMax / pageSize},
	} {
		pos := model.Position{Committed: -1, Ahead: runs(c.n, c.gap, c.leng)}
		b := slot{seq: 1, pos: pos}.append(nil)
		s, _, err := decodeSlot(b)
		if err != nil || !slices.Equal(s.pos.Ahead, pos.Ahead[:c.kept]) {
			t.Errorf("%s: %d runs kept, %v", c.name, len(s.pos.Ahead), err)
		}
		if len(b) != c.pages*pageSize || slotPages(b[:pageSize]) != int64(c.pages) {
			t.Errorf("%s: %d bytes, %d pages by its header, want %d", c.name, len(b), slotPages(b[:pageSize]), c.pages)
		}
	}
}

func drawPosition(t *rapid.T) model.Position {
	pos := model.Position{Committed: rapid.Int64Range(-1, offsetMax/2).Draw(t, "committed")}
	at := pos.Committed + 1
	for range rapid.IntRange(0, 40).Draw(t, "runs") {
		at += rapid.Int64Range(1, 1<<40).Draw(t, "gap")
		end := at + rapid.Int64Range(1, 1<<40).Draw(t, "length")
		pos.Ahead = append(pos.Ahead, model.Run{Start: at, End: end})
		at = end
	}
	return pos
}

func TestSlotRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		in := slot{seq: rapid.Uint64Range(0, seqMax-1).Draw(t, "seq"), incarnation: testInc, pos: drawPosition(t)}
		out, written, err := decodeSlot(in.append(nil))
		if err != nil || !written || out.seq != in.seq || out.incarnation != testInc || !equal(out.pos, in.pos) {
			t.Fatalf("%+v came back as %+v, %v", in, out, err)
		}
	})
}

// FuzzSlot: any bytes, with the CRC right or not, decode to a valid position or to
// model.ErrCorrupt or model.ErrFormatVersion, and what decodes survives another round.
func FuzzSlot(f *testing.F) {
	b := slot{seq: 7, incarnation: testInc, pos: goldenPosition}.append(nil)
	f.Add(b[:slotHeader+4], true)
	f.Add(b, false)
	f.Add([]byte{}, true)
	f.Add(b[:30], false)
	f.Fuzz(func(t *testing.T, in []byte, sum bool) {
		if pages := slotPages(in); pages < 1 || pages > largeSlotMax/pageSize {
			t.Fatalf("%d pages", pages)
		}
		if sum && len(in) >= slotHeader { // let the mutator behind the CRC
			in = slices.Clone(in)
			copy(in, slotMagic)
			binary.BigEndian.PutUint32(in[36:], uint32(len(in)-slotHeader))
			binary.BigEndian.PutUint32(in[4:], slotCRC(in))
		}
		s, written, err := decodeSlot(in)
		if err != nil {
			if errors.Is(err, model.ErrCorrupt) == errors.Is(err, model.ErrFormatVersion) {
				t.Fatalf("error of another kind: %v", err)
			}
			return
		}
		if !written {
			return
		}
		at := s.pos.Committed + 1
		for _, r := range s.pos.Ahead {
			if r.Start <= at || r.End <= r.Start || r.End > offsetMax {
				t.Fatalf("run %+v after %d", r, at)
			}
			at = r.End
		}
		if s2, _, err := decodeSlot(s.append(nil)); err != nil || !equal(s2.pos, s.pos) || s2.seq != s.seq {
			t.Fatalf("second round: %+v, %v", s2, err)
		}
	})
}
