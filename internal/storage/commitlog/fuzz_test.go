package commitlog

import (
	"bytes"
	"encoding/binary"
	"errors"
	"path"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// testHeader is the header of the first segment of the logs that openTest opens.
func testHeader() segmentHeader { return segmentHeader{salt: 0x0102030405060708} }

// segmentOf lays out a segment of one frame.
func segmentOf(s segmentHeader, h frameHeader, recs []Record) []byte {
	b := s.encode()
	return appendFrame(b[:], s.identity(), h, recs)
}

// appendFrame appends an uncompressed frame; h gives its base and epoch.
func appendFrame(dst []byte, id identity, h frameHeader, recs []Record) []byte {
	at := len(dst)
	dst = appendRecords(append(dst, make([]byte, frameHeaderSize)...), recs)
	h.count, h.uncompressed = int32(len(recs)), int64(len(dst)-at-frameHeaderSize)
	h.compressed = h.uncompressed
	putFrameHeader(dst[at:], id, h)
	return dst
}

func goldenRecord() []Record {
	return []Record{{Content: model.Content{Key: []byte("k1"), Payload: []byte(`{"n":1}`)}, CommittedAt: 1700000000000}}
}

// FuzzSegmentHeader: any bytes are a header that encodes to the same, or none.
func FuzzSegmentHeader(f *testing.F) {
	b := segmentHeader{incarnation: "00112233aabbccdd", partition: 3, base: 42, salt: 7}.encode()
	f.Add(b[:])
	f.Add([]byte("NSG1"))
	f.Fuzz(func(t *testing.T, b []byte) {
		if len(b) >= segmentHeaderSize {
			binary.BigEndian.PutUint32(b[32:], disk.CRC32C(0, b[:32]))
		}
		h, version := parseSegmentHeader(b)
		if version == 0 {
			return
		}
		if again := h.encode(); version == segmentVersion && !bytes.Equal(again[:], b[:segmentHeaderSize]) {
			t.Fatalf("%x became %x", b[:segmentHeaderSize], again)
		}
	})
}

// FuzzFrame: any bytes, with the checksums made to fit so that decoding is reached, give
// records or an error, bounded by the input.
func FuzzFrame(f *testing.F) {
	id := testHeader().identity()
	f.Add(appendFrame(nil, id, frameHeader{}, goldenRecord()))
	zipped, err := NewCodec("zstd", "fastest")
	if err != nil {
		f.Fatal(err)
	}
	raw := appendRecords(nil, records(0, 20, 100))
	z, codec := zipped.encode(make([]byte, frameHeaderSize), raw)
	putFrameHeader(z, id, frameHeader{codec: codec, count: 20, uncompressed: int64(len(raw)), compressed: int64(len(z) - frameHeaderSize)})
	f.Add(z)
	f.Add(bytes.Repeat([]byte{0}, 64))
	l := &Log{opt: complete(Options{Codec: zipped})}
	f.Fuzz(func(t *testing.T, b []byte) {
		if len(b) < frameHeaderSize {
			return
		}
		b = bytes.Clone(b)
		b[0], b[1] = frameMagic0, frameMagic1
		binary.BigEndian.PutUint64(b[frameSaltAt:], id.salt)
		binary.BigEndian.PutUint32(b[frameSumAt:], disk.CRC32C(id.seed, b[frameSaltAt:frameSumAt]))
		h, ok := parseFrameHeader(b, id)
		if !ok || h.size() > int64(len(b)) || h.uncompressed > 1<<24 {
			return
		}
		frame := b[:h.size()]
		putFrameHeader(frame, id, h)
		k := newWalk(newWindow(bytes.NewReader(frame), int64(len(frame)), readAheadBytes, make([]byte, windowBytes)), framePos{}, id)
		got, at, ok, err := k.step()
		if err != nil || !ok || at != 0 || got.base != h.base {
			t.Fatalf("a frame whose checksums fit: %+v at %d, %v %v", got, at, ok, err)
		}
		recs, err := l.decode(k.w, []framed{{got, 0}})
		if errors.Is(err, model.ErrFormatVersion) != (h.codec > codecZstd) {
			t.Fatalf("codec %d: %v", h.codec, err)
		}
		if h.codec > codecZstd {
			return
		}
		if err != nil {
			if !errors.Is(err, model.ErrCorrupt) {
				t.Fatal(err)
			}
			return
		}
		if len(recs) != int(h.count) {
			t.Fatalf("%d records of %d", len(recs), h.count)
		}
	})
}

// FuzzEnvelope: what decodes encodes to a record that decodes to the same.
func FuzzEnvelope(f *testing.F) {
	f.Add(appendRecords(nil, goldenRecord())[recordLenSize:])
	f.Add(appendRecord(nil, &Record{Content: model.Content{Key: []byte("k"), Payload: []byte("p")}, DedupID: model.DedupID{Origin: 7, Seq: 300}})[recordLenSize:])
	f.Add(appendRecord(nil, attributedRecord("\x02\x02hi"))[recordLenSize:])
	f.Add([]byte{2, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x01})
	f.Add([]byte{2, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f, 0, 0, 0, 0, 0, 0, 0, 0})
	f.Fuzz(func(t *testing.T, b []byte) {
		s := decodeEnvelope(5, b)
		if s.Offset != 5 {
			t.Fatal("offset lost")
		}
		if s.damaged || s.unknown {
			return
		}
		r := Record{Content: s.Content, CommittedAt: s.CommittedAt, DedupID: s.DedupID}
		out := appendRecord(nil, &r)
		if n := binary.BigEndian.Uint32(out); int64(n) != envelopeSize(&r) || int(n) != len(out)-recordLenSize {
			t.Fatalf("length %d of %d bytes", n, len(out))
		}
		again := decodeEnvelope(5, out[recordLenSize:])
		if again.damaged || !bytes.Equal(again.Key, s.Key) || !bytes.Equal(again.Payload, s.Payload) || !bytes.Equal(again.Attrs, s.Attrs) ||
			again.CommittedAt != s.CommittedAt || again.DedupID != s.DedupID {
			t.Fatalf("%+v became %+v", s, again)
		}
	})
}

// FuzzRecover: whatever the active segment and the hwm file hold, the log opens,
// serves no byte that is not in a valid frame, takes new records, and opens again
// to the same state.
func FuzzRecover(f *testing.F) {
	id := testHeader().identity()
	one := segmentOf(testHeader(), frameHeader{}, goldenRecord())
	f.Add(one, []byte{})
	f.Add(append(bytes.Clone(one), make([]byte, 100)...), []byte("NHW1"))
	f.Add(append(bytes.Clone(one), one[segmentHeaderSize:80]...), []byte{})
	f.Add(appendFrame(append(bytes.Clone(one), "garbage"...), id, frameHeader{base: 3, epoch: 2}, goldenRecord()), []byte{})
	f.Add(append(make([]byte, segmentHeaderSize), one[segmentHeaderSize:]...), []byte{})
	f.Add(segmentOf(segmentHeader{partition: 1, salt: 9}, frameHeader{}, goldenRecord()), []byte{})
	fact := disk.EncodeFact(hwmMagic(), 9)
	f.Add(bytes.Clone(one), fact[:])
	f.Fuzz(func(t *testing.T, segment, hwm []byte) {
		fsys := newVolume(1)
		if err := disk.MkdirDurable(fsys, testDir); err != nil {
			t.Fatal(err)
		}
		for name, content := range map[string][]byte{segmentName(0): segment, hwmName: hwm} {
			if err := disk.WriteFileAtomic(fsys, path.Join(testDir, name), content); err != nil {
				t.Fatal(err)
			}
		}
		if CheckFormat(fsys, testDir, Codec{}) != nil {
			return // another version, see version_test.go
		}
		l := openTest(t, fsys)
		for o := range min(l.HighWatermark(), 100) {
			if _, err := l.Read(o); err != nil && !errors.Is(err, model.ErrDamaged) {
				t.Fatalf("read %d: %v", o, err)
			}
		}
		if l.HighWatermark() >= offsetMax-10 {
			closeLog(t, l)
			return
		}
		next := l.HighWatermark()
		recs := []Record{{Content: model.Content{Payload: []byte("new")}}, {Content: model.Content{Payload: []byte("newer")}}}
		if first, err := l.Commit(recs); err != nil || first != next {
			t.Fatalf("commit at %d: %v, want %d", first, err, next)
		}
		for range 2 {
			if l.HighWatermark() != next+2 {
				t.Fatalf("H=%d, want %d", l.HighWatermark(), next+2)
			}
			if s, err := l.Read(next + 1); err != nil || string(s.Payload) != "newer" {
				t.Fatalf("read back: %q %v", s.Payload, err)
			}
			closeLog(t, l)
			l = openTest(t, fsys)
		}
		closeLog(t, l)
	})
}
