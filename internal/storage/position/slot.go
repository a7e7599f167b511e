package position

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// Shape of a slot; see the package comment. Sizes and offsets are in bytes.
const (
	pageSize     = 4096
	slotMax      = 1 << 20                   // header and body, in data format 2
	largeSlotMax = 131_072*runMax + pageSize // the same from data format 3 on
	bodyMax      = largeSlotMax - slotHeader // of runs
	slotMagic    = "NPO1"
	slotHeader   = 40 // where the body is
	runMin       = 2  // of the shortest run
	runMax       = 2 * binary.MaxVarintLen64
	offsetMax    = int64(1) << 62  // offsets on disk are below it
	seqMax       = uint64(1) << 63 // and so is a slot's seq
)

// slot is one decoded position.
type slot struct {
	seq         uint64
	incarnation model.Incarnation
	pos         model.Position
	large       bool // it may be encoded in up to largeSlotMax bytes
}

// append appends the encoded slot to dst, padded with zeros to whole pages.
func (s slot) append(dst []byte) []byte {
	from := len(dst)
	dst = append(dst, slotMagic...)
	be := binary.BigEndian
	dst = be.AppendUint32(dst, 0) // the CRC
	dst = be.AppendUint64(dst, s.seq)
	dst = be.AppendUint64(dst, uint64(s.pos.Committed))
	id := s.incarnation.Bytes()
	dst = append(dst, id[:]...)
	dst = be.AppendUint64(dst, 0) // runs and length
	runs, end := 0, s.pos.Committed+1
	limit := slotMax
	if s.large {
		limit = largeSlotMax
	}
	var pair [runMax]byte
	for _, r := range s.pos.Ahead {
		p := binary.AppendUvarint(pair[:0], uint64(r.Start-end))
		p = binary.AppendUvarint(p, uint64(r.End-r.Start))
		if len(dst)-from+len(p) > limit {
			break
		}
		dst = append(dst, p...)
		end = r.End
		runs++
	}
	b := dst[from:]
	be.PutUint32(b[32:], uint32(runs))
	be.PutUint32(b[36:], uint32(len(b)-slotHeader))
	be.PutUint32(b[4:], slotCRC(b))
	if rest := len(b) % pageSize; rest > 0 {
		dst = append(dst, make([]byte, pageSize-rest)...)
	}
	return dst
}

// slotRuns returns the number of runs in an encoded slot.
func slotRuns(b []byte) int { return int(binary.BigEndian.Uint32(b[32:])) }

// slotPages returns the number of pages of the slot that begins with b, or 1 if the header is invalid.
func slotPages(b []byte) int64 {
	if len(b) < slotHeader || string(b[:4]) != slotMagic {
		return 1
	}
	body := int64(binary.BigEndian.Uint32(b[36:]))
	if body > bodyMax {
		return 1
	}
	return (slotHeader + body + pageSize - 1) / pageSize
}

// decodeSlot reads one slot from its pages, including padding. written is false when
// there are only zeros, which is how an unused one looks. A later version is a
// *model.FormatError, and other invalid content matches model.ErrCorrupt. It allocates
// at most one run per two bytes of body.
func decodeSlot(b []byte) (s slot, written bool, err error) {
	if bytes.Count(b, []byte{0}) == len(b) {
		return slot{}, false, nil
	}
	if err := slotFormatError(b); err != nil {
		return slot{}, true, err
	}
	if len(b) < slotHeader || string(b[:4]) != slotMagic {
		return slot{}, true, corrupt("no slot in %d bytes that begin with %q", len(b), b[:min(4, len(b))])
	}
	be := binary.BigEndian
	runs, body := be.Uint32(b[32:]), be.Uint32(b[36:])
	if body > bodyMax || slotHeader+int(body) > len(b) || runs > body/runMin {
		return slot{}, true, corrupt("%d runs in a body of %d bytes, slot has %d", runs, body, len(b))
	}
	b = b[:slotHeader+body]
	if got, want := be.Uint32(b[4:]), slotCRC(b); got != want {
		return slot{}, true, corrupt("slot CRC %08x, content has %08x", got, want)
	}
	s = slot{
		seq:         be.Uint64(b[8:]),
		incarnation: model.IncarnationFromBytes([8]byte(b[24:32])),
		pos:         model.Position{Committed: int64(be.Uint64(b[16:]))},
		large:       len(b) > slotMax,
	}
	if s.seq >= seqMax || s.pos.Committed < -1 || s.pos.Committed >= offsetMax {
		return slot{}, true, corrupt("slot seq %d, committed %d: out of range", s.seq, s.pos.Committed)
	}
	s.pos.Ahead, err = decodeRuns(b[slotHeader:], int(runs), s.pos.Committed+1)
	if err != nil {
		return slot{}, true, err
	}
	return s, true, nil
}

func decodeRuns(b []byte, runs int, end int64) ([]model.Run, error) {
	if runs == 0 && len(b) == 0 {
		return nil, nil
	}
	out := make([]model.Run, 0, runs)
	for i := range runs {
		gap, n := binary.Uvarint(b)
		length, m := binary.Uvarint(b[max(n, 0):])
		if n <= 0 || m <= 0 {
			return nil, corrupt("run %d of %d does not decode", i, runs)
		}
		room := uint64(offsetMax - end)
		if gap == 0 || length == 0 || gap > room || length > room-gap {
			return nil, corrupt("run %d of %d: gap %d, length %d after offset %d", i, runs, gap, length, end)
		}
		r := model.Run{Start: end + int64(gap)}
		r.End = r.Start + int64(length)
		out = append(out, r)
		end = r.End
		b = b[n+m:]
	}
	if len(b) > 0 {
		return nil, corrupt("%d bytes after the last of %d runs", len(b), runs)
	}
	return out, nil
}

// slotCRC covers all but the magic and itself.
func slotCRC(b []byte) uint32 {
	return disk.CRC32C(0, b[8:])
}

func corrupt(format string, args ...any) error {
	return fmt.Errorf("%w: "+format, append([]any{model.ErrCorrupt}, args...)...)
}
