package migrate

import (
	"bytes"
	"encoding/binary"
	"os"
	"path/filepath"
	"testing"

	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// appendWALFrame appends a frame whose checksum includes salt.
func appendWALFrame(b, salt []byte, seq int, body []byte) []byte {
	be := binary.BigEndian
	header := be.AppendUint32(be.AppendUint64(nil, uint64(seq)), uint32(len(body)))
	sum := disk.CRC32C(disk.CRC32C(disk.CRC32C(0, salt), header), body)
	return append(be.AppendUint32(append(append(b, walFrameMagic...), header...), sum), body...)
}

// checkSearchBound gives found a segment of 4 KiB that starts with prefix and ends with an intact
// frame. Between them are false frame headers, whose checksums cover the given total of bytes.
func checkSearchBound(t *testing.T, prefix, intact []byte, falseHeader func(cost int) []byte, found func([]byte) bool) {
	const size, step = 4096, 1024
	for cost, want := range map[int]bool{searchFactor*size - 1: true, searchFactor * size: false, searchFactor*size + step: false} {
		b := bytes.Clone(prefix)
		for left := cost; left > 0; left -= step {
			b = append(b, falseHeader(min(left, step))...)
		}
		b = append(append(b, make([]byte, size-len(b)-len(intact))...), intact...)
		if found(b) != want {
			t.Errorf("after false frames of %d bytes: found the intact frame is %v", cost, !want)
		}
	}
}

func TestMIG7TheSearchForALogFrameIsBounded(t *testing.T) {
	intact := unhex(goldenFrame)
	checkSearchBound(t, nil, intact, func(cost int) []byte {
		h := bytes.Clone(intact[:frameHeaderSize])
		binary.BigEndian.PutUint32(h[15:], uint32(cost-frameHeaderSize))
		binary.BigEndian.PutUint32(h[19:], uint32(cost-frameHeaderSize))
		return h
	}, func(b []byte) (found bool) {
		tail, err := walkFrames(b, segment{until: offsetMax}, func(frame, []byte) error { found = true; return nil })
		if err != nil || found != (tail == 0) {
			t.Errorf("found is %v with %d unread bytes: %v", found, tail, err)
		}
		return found
	})
}

func TestMIG7TheSearchForAWALFrameIsBounded(t *testing.T) {
	header := unhex(goldenWAL)[:walHeaderSize]
	checkSearchBound(t, header, appendWALFrame(nil, header[8:16], 1, []byte("intact")), func(cost int) []byte {
		return appendWALFrame(nil, nil, 1, make([]byte, cost))[:walFrameHeaderSize]
	}, func(b []byte) bool {
		frames, _ := walFrames(b, segment{base: 1, until: offsetMax})
		return len(frames) == 1
	})
}

func TestMIG8TheComparedWALRecordsAreBounded(t *testing.T) {
	const id = "0123456789abcdef"
	be := binary.BigEndian
	for _, c := range []struct{ dirs, records, compared int }{
		{1, candidatesMax, candidatesMax},
		{1, candidatesMax + 1, candidatesMax},
		{64, candidatesMax/64 + 1, candidatesMax / 64},
	} {
		b := unhex(goldenWAL)[:walHeaderSize]
		for seq := 1; seq <= c.records; seq++ {
			body := append([]byte{1, 0, 0, 0, 1, 't'}, make([]byte, 4+12)...) // no key, partition 0, time 0
			b = appendWALFrame(b, b[8:16], seq, be.AppendUint32(be.AppendUint32(body, 4), uint32(seq)))
		}
		d := &directory{path: t.TempDir()}
		d.wal = []segment{{path: filepath.Join(d.path, "wal"), base: 1, until: offsetMax, size: int64(len(b))}}
		if err := os.WriteFile(d.wal[0].path, b, 0o600); err != nil {
			t.Fatal(err)
		}
		m := &migration{
			Options: Options{DropDuplicates: true, Progress: func(string, int64, int64) {}},
			dirs:    make([]*directory, c.dirs), topics: map[string]*catalog.TopicContents{"t": {}}, repeats: duplicates{},
		}
		m.topics["t"].ID = id
		if err := m.checkWAL(t.Context(), d); err != nil || m.report.Damaged != 0 {
			t.Fatalf("%+v: %v, report %+v", c, err, m.report)
		}
		last := m.repeats.find(id, nil, be.AppendUint32(nil, uint32(c.compared)))
		if len(m.repeats[id]) != c.compared || last == nil {
			t.Errorf("%+v: %d records are compared, the last one as %v", c, len(m.repeats[id]), last)
		}
	}
}
