package commitlog

import (
	"bytes"
	"encoding/hex"
	"errors"
	"path"
	"reflect"
	"slices"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
)

func attributedRecord(attrs string) *Record {
	return &Record{Content: model.Content{Key: []byte("k"), Payload: []byte("p"), Attrs: model.Attributes(attrs)}, CommittedAt: 5}
}

func TestEnvelopeWithAttributesVector(t *testing.T) {
	r := attributedRecord("\x02\x02hi")
	b := appendRecord(nil, r)
	const want = "0000001a" + "04" + "016b" + "0000000000000005" + "0000000000000000" + "00" + "04" + "02026869" + "70"
	if got := hex.EncodeToString(b); got != want {
		t.Fatalf("got %s\nwant %s", got, want)
	}
	b = b[recordLenSize:]
	if got := decodeEnvelope(7, b); !reflect.DeepEqual(got, Stored{Offset: 7, Content: r.Content, CommittedAt: 5}) {
		t.Errorf("got %+v", got)
	}
	for n := range len(b) - len(r.Payload) {
		if got := decodeEnvelope(7, b[:n]); !got.damaged {
			t.Errorf("the first %d bytes decode to %+v", n, got)
		}
	}
	if got := decodeEnvelope(7, appendRecord(nil, attributedRecord("\x02\x02h"))[recordLenSize:]); !got.damaged {
		t.Errorf("an attribute that is cut short decodes to %+v", got)
	}
}

// No reader passes over data of another version, and neither recovery nor a commit removes it.
func TestFMT3ReadersStopAtAnotherVersion(t *testing.T) {
	id := testHeader().identity()
	first := segmentOf(testHeader(), frameHeader{}, records(0, 2, 50))
	withFrame := func(change func(frame []byte, h *frameHeader)) []byte {
		frame := appendFrame(nil, id, frameHeader{base: 2}, records(2, 2, 50))
		h, _ := parseFrameHeader(frame, id)
		change(frame, &h)
		putFrameHeader(frame, id, h)
		return append(bytes.Clone(first), frame...)
	}
	for _, c := range []struct {
		name    string
		segment []byte
		sealed  bool
		stop    int64
	}{
		{"record", withFrame(func(f []byte, _ *frameHeader) { f[frameHeaderSize+recordLenSize] = 99 }), false, 2},
		{"attribute", appendFrame(bytes.Clone(first), id, frameHeader{base: 2}, slices.Repeat([]Record{*attributedRecord("\xf9\x00")}, 2)), false, 2},
		{"codec", withFrame(func(_ []byte, h *frameHeader) { h.codec = 9 }), false, 2},
		{"sealed newer segment", []byte("NSG2 and anything"), true, 0},
		{"sealed format 1 segment", []byte("\xca\xfe\x00\x00\x00\x00\x04\x00\x00\x00\x00\x00\x00\x00\x00 and a payload"), true, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			fsys, l := openSegment(t, c.segment[:0])
			closeLog(t, l)
			files := map[int64][]byte{0: c.segment}
			if next := testHeader(); c.sealed {
				next.base = 4
				files[4] = segmentOf(next, frameHeader{base: 4}, records(4, 2, 50))
			}
			for base, b := range files {
				if err := disk.WriteFileAtomic(fsys, path.Join(testDir, segmentName(base)), b); err != nil {
					t.Fatal(err)
				}
			}
			want := func(what string, err error) {
				t.Helper()
				other, ok := errors.AsType[*model.FormatError](err)
				if !ok || other.File != path.Join(testDir, segmentName(0)) || errors.Is(err, model.ErrDamaged) {
					t.Errorf("%s: %v", what, err)
				}
			}
			want("CheckFormat", CheckFormat(fsys, testDir, Codec{}))
			l = openTest(t, fsys)
			commit(t, l, 2, 50)
			checkRange(t, l, 0, c.stop, 50)
			_, err := l.Read(c.stop)
			want("Read", err)
			slab, err := l.Slab(nil, 0, SlabLimit{MaxRecords: 10})
			if slab.Next != c.stop || slab.Skipped != 0 {
				t.Errorf("slab up to %d, %d skipped, %v", slab.Next, slab.Skipped, err)
			}
			_, err = l.Slab(nil, c.stop, SlabLimit{MaxRecords: 10})
			want("Slab", err)
			want("Walk", l.Walk(t.Context(), 0, l.HighWatermark(), func(*Stored) bool { return true }))
			_, err = l.Find(t.Context(), []model.DedupID{{Origin: 1, Seq: 1}}, 0, 0)
			want("Find", err)
			chunk, err := l.Frames(nil, c.stop, 1<<20)
			if err == nil {
				err = l.CheckChunk(chunk)
			}
			want("Frames", err)
			closeLog(t, l)
			if !bytes.HasPrefix(activeBytes(t, fsys, 0), c.segment) {
				t.Error("the segment was changed")
			}
		})
	}
}

func TestFMT4ReplicaRejectsFramesOfAnotherVersion(t *testing.T) {
	h := testHeader()
	frame := appendFrame(nil, h.identity(), frameHeader{}, records(0, 2, 50))
	newer := Chunk{Header: h.encode(), Frames: bytes.Clone(frame), Next: 2}
	copy(newer.Header[:], "NSG2 and anything")
	header, _ := parseFrameHeader(frame, h.identity())
	header.codec = 9
	putFrameHeader(frame, h.identity(), header)
	for _, c := range []Chunk{newer, {Header: h.encode(), Frames: frame, Next: 2}} {
		_, l := openSegment(t, nil)
		if at, err := l.Take(l.LogEnd(), c); !errors.Is(err, model.ErrFormatVersion) || at.End != 0 {
			t.Errorf("at %+v, %v", at, err)
		}
		closeLog(t, l)
	}
}

// FuzzFormat: the version checks accept any bytes.
func FuzzFormat(f *testing.F) {
	f.Add(segmentOf(testHeader(), frameHeader{}, goldenRecord()))
	f.Add([]byte("NSG2"))
	f.Add([]byte{frameMagic0, frameMagic1})
	f.Fuzz(func(t *testing.T, b []byte) {
		for _, err := range []error{segmentFormatError(b, 0), checkFrameFormats(b, testHeader().identity(), Codec{})} {
			if err != nil && !errors.Is(err, model.ErrFormatVersion) {
				t.Fatal(err)
			}
		}
	})
}
