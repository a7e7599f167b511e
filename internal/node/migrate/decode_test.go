package migrate

import (
	"encoding/binary"
	"encoding/hex"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/commitlog"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// Bytes that commit 15b7100 wrote.
const (
	goldenFrame = "cafe00 00000001 0000000000000000 00000017 00000017 54bd1945 00000013 02 02 6b31 0000018bcfe56800 7b226e223a317d"
	goldenWAL   = "4e57534547303031a33dec1967c3c970000000000000000100000000b065d9c44e5746310000000000000001000000be81bc65f5020000000764656c65746564" +
		"00000010393963653035643766653966613136310000000000000000000001a2b38141c30000008a7b226964223a302c226e6f7465223a226f72646572206f72" +
		"646572206f72646572206f72646572206f72646572206f72646572206f72646572206f72646572206f72646572206f72646572206f72646572206f7264657220" +
		"6f72646572206f72646572206f72646572206f72646572206f72646572206f72646572206f72646572206f7264657220227d"
	goldenSlot = "4e4341310001000000000000000000010000000000000001417aa8f673c90283000000020000000401020201"
	goldenMeta = "021a00000000000000210000000000000014000000405ac674d200e8f3c8"
)

func unhex(s string) []byte {
	b, err := hex.DecodeString(strings.ReplaceAll(s, " ", ""))
	if err != nil {
		panic(err)
	}
	return b
}

// sealSlot pads the start of a slot with zeros and adds its checksum.
func sealSlot(start []byte) []byte {
	b := make([]byte, slotSumAt)
	copy(b, start)
	return binary.BigEndian.AppendUint32(b, disk.CRC32C(0, b))
}

func TestGoldenVectors(t *testing.T) {
	var got commitlog.Record
	tail, err := walkFrames(unhex(goldenFrame), segment{until: offsetMax}, func(f frame, stored []byte) error {
		return new(migration).eachRecord(f, stored, func(_ int64, r *commitlog.Record) error { got = *r; return nil })
	})
	if tail != 0 || err != nil || string(got.Key) != "k1" || string(got.Payload) != `{"n":1}` || got.CommittedAt != 1700000000000 {
		t.Errorf("log frame: %+v, tail %d, %v", got, tail, err)
	}
	frames, _ := walFrames(unhex(goldenWAL), segment{base: 1, until: offsetMax})
	if len(frames) != 1 {
		t.Fatalf("WAL: %d frames", len(frames))
	}
	if r, ok := decodeWALRecord(frames[0].body); !ok || r.topic != "deleted" || !strings.HasPrefix(string(r.Payload), `{"id":0,`) {
		t.Errorf("WAL record: %+v", r)
	}
	want := model.Position{Committed: 1, Ahead: []model.Run{{Start: 3, End: 5}, {Start: 7, End: 8}}}
	if s, ok := decodeSlot(sealSlot(unhex(goldenSlot))); !ok || !reflect.DeepEqual(s.acks, want) {
		t.Errorf("slot: %+v", s)
	}
	if index, _, err := decodeApplied(unhex(goldenMeta)); err != nil || index != 33 {
		t.Errorf("fsm_meta: index %d, %v", index, err)
	}
}

func FuzzDecoders(f *testing.F) {
	for _, s := range []string{goldenFrame, goldenWAL, goldenSlot, goldenMeta} {
		f.Add(unhex(s))
	}
	f.Add(unhex(goldenWAL)[walHeaderSize+walFrameHeaderSize:])
	zstd, err := newDecoder()
	if err != nil {
		f.Fatal(err)
	}
	defer zstd.Close()
	f.Fuzz(func(_ *testing.T, b []byte) {
		m := &migration{zstd: zstd}
		records := func(f frame, stored []byte) error {
			return m.eachRecord(f, stored, func(int64, *commitlog.Record) error { return nil })
		}
		_, _ = walkFrames(b, segment{until: offsetMax}, records)
		_ = records(frame{count: 3}, b)
		_ = records(frame{count: 3, compressed: true, rawSize: 1 << 10}, b)
		frames, _ := walFrames(b, segment{base: 1, until: offsetMax})
		dropTorn(frames, 1)
		decodeWALRecord(b)
		decodeSlot(sealSlot(b))
		_, _, _ = decodeApplied(b)
	})
}

func TestMIG7OnlyAGapInTheLastGroupIsATornWrite(t *testing.T) {
	for _, c := range []struct {
		name   string
		frames []walFrame
		kept   int
	}{
		{"no gap", []walFrame{{1, 0, 1, nil}, {2, 1, 1, nil}, {3, 1, 2, nil}}, 3},
		{"in the last group", []walFrame{{1, 0, 1, nil}, {3, 1, 1, nil}, {4, 1, 2, nil}}, 1},
		{"in an earlier group", []walFrame{{1, 0, 1, nil}, {3, 1, 2, nil}, {4, 2, 3, nil}}, 3},
		{"a whole group", []walFrame{{1, 0, 1, nil}, {3, 2, 3, nil}}, 2},
		{"both", []walFrame{{2, 0, 1, nil}, {3, 1, 1, nil}, {5, 1, 2, nil}}, 2},
	} {
		if kept := len(dropTorn(c.frames, 1)); kept != c.kept {
			t.Errorf("%s: kept %d frames, want %d", c.name, kept, c.kept)
		}
	}
}

func TestMIG8AmbiguousWALRecordsAreKept(t *testing.T) {
	r := &walRecord{Record: model.Record{Incarnation: "0123456789abcdef", Content: model.Content{Key: []byte("k"), Payload: []byte("ping")}, AcceptedAt: 100}}
	for _, c := range []struct {
		name      string
		inWALs    int
		commits   []int64
		committed bool
	}{
		{"unique and committed", 1, []int64{100}, true},
		{"not committed", 1, nil, false},
		{"an earlier message with the same content", 1, []int64{99}, false},
		{"accepted twice", 2, []int64{101}, false},
		{"committed twice", 1, []int64{101, 102}, false},
	} {
		d := duplicates{}
		d.watch(r)
		for range c.inWALs {
			_ = d.accepted(r)
		}
		for _, at := range c.commits {
			d.stored(r.Incarnation, &commitlog.Record{Content: model.Content{Key: r.Key, Payload: r.Payload}, CommittedAt: at})
		}
		if d.committed(r) != c.committed {
			t.Errorf("%s: committed is %v", c.name, !c.committed)
		}
	}
}

func TestBounds(t *testing.T) {
	var m migration
	for range listedMax + 10 {
		m.damage(1, "lost")
	}
	if r := m.report; r.Damaged != listedMax+10 || slices.Index(r.Damage, "and more") != listedMax || len(r.Damage) != listedMax+1 {
		t.Errorf("report: %+v", r)
	}
	if _, err := m.readSegment(t.Context(), segment{path: "huge.log", size: segmentBytesMax + 1}); err == nil || !strings.Contains(err.Error(), "at most") {
		t.Errorf("an oversized segment: %v", err)
	}
}
