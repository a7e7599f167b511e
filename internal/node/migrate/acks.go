package migrate

import (
	"bytes"
	"encoding/binary"
	"path"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// consumer.ahead has two slots, of which the valid one with the higher sequence number counts:
//
//	NCA1 | format u16 = 1 | flags u16 | sequence u64 | committed i64 | topic id [8] | runs u32 | size u32 | runs… | CRC-32C
//
// A run of acked offsets is two uvarints: the gap before it and its length. consumer.offset may hold
// a higher committed offset.
const (
	aheadName      = "consumer.ahead"
	slotSize       = 4096
	slotHeaderSize = 40
	slotSumAt      = slotSize - 4
)

type slot struct {
	seq   uint64
	topic model.Incarnation
	acks  model.Position
}

func decodeSlot(b []byte) (s slot, ok bool) {
	be := binary.BigEndian
	if len(b) != slotSize || string(b[:6]) != "NCA1\x00\x01" || be.Uint32(b[slotSumAt:]) != disk.CRC32C(0, b[:slotSumAt]) {
		return s, false
	}
	s = slot{seq: be.Uint64(b[8:]), topic: model.IncarnationFromBytes([8]byte(b[24:])), acks: model.Position{Committed: int64(be.Uint64(b[16:]))}}
	size := be.Uint32(b[36:])
	if s.acks.Committed < -1 || s.acks.Committed >= offsetMax || size > slotSumAt-slotHeaderSize {
		return s, false
	}
	runs, end := b[slotHeaderSize:slotHeaderSize+size], s.acks.Committed+1
	for len(runs) > 0 {
		gap, n := binary.Uvarint(runs)
		length, m := binary.Uvarint(runs[max(n, 0):])
		if room := uint64(offsetMax - end); n <= 0 || m <= 0 || gap == 0 || length == 0 || gap > room || length > room-gap {
			return s, false
		}
		start := end + int64(gap)
		end, runs = start+int64(length), runs[n+m:]
		s.acks.Ahead = append(s.acks.Ahead, model.Run{Start: start, End: end})
	}
	return s, len(s.acks.Ahead) == int(be.Uint32(b[32:]))
}

func (m *migration) readAcks(p *partition) (model.Position, error) {
	const consequence = "some acked messages may be delivered again"
	name := path.Join(p.dir, aheadName)
	b, err := readSmall(name)
	if err != nil {
		return model.Position{}, err
	}
	newest := slot{acks: model.NoPosition()}
	for i := range 2 {
		part := b[min(i*slotSize, len(b)):min((i+1)*slotSize, len(b))]
		switch s, ok := decodeSlot(part); {
		case ok && s.seq >= newest.seq && !s.topic.Differs(p.topic.ID):
			newest = s
		case !ok && bytes.Count(part, []byte{0}) < len(part):
			m.warn("slot %d of %s is damaged: %s", i, name, consequence)
		}
	}
	committed, err := m.readNumber(path.Join(p.dir, "consumer.offset"), "NCO1", consequence)
	acks := newest.acks
	acks.Committed = max(acks.Committed, committed)
	for len(acks.Ahead) > 0 && acks.Ahead[0].Start <= acks.Committed+1 {
		acks.Committed, acks.Ahead = max(acks.Committed, acks.Ahead[0].End-1), acks.Ahead[1:]
	}
	return acks, err
}
