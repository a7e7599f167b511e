package deliveries

import (
	"encoding/binary"
	"math"
	"strings"

	"github.com/klauspost/compress/s2"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// Shape of a block, in bytes; see the package comment.
const (
	magic      = "NDS1"
	headerSize = 28
	blockAim   = 32 << 10 // uncompressed; a block ends with the entry that reaches it
	bodyMax    = 64 << 10 // compressed or not
	reasonMax  = 4 << 10  // longer reasons are cut
)

// Entry is the stored state of one unsettled message. An empty entry cancels the earlier ones.
type Entry = model.DeliveryState

// numbers are the fields of an entry that are stored as differences.
type numbers [8]int64

func numbersOf(e *Entry) numbers {
	return numbers{e.Offset, int64(e.Count), e.FirstAt, e.NotBefore, int64(e.Nacks), int64(e.Marks), int64(e.Cause), e.DiedAt}
}

// entry is the inverse of numbersOf. ok is false if a number is out of range.
func (n numbers) entry() (e Entry, ok bool) {
	e = Entry{
		Offset: n[0], Count: int(n[1]), FirstAt: n[2], NotBefore: n[3],
		Nacks: uint8(n[4]), Marks: model.LeaseMarks(n[5]), Cause: model.DeathCause(n[6]), DiedAt: n[7],
	}
	return e, numbersOf(&e) == n && e.Offset >= 0 && e.Offset < math.MaxInt64 && e.Count >= 0
}

// header identifies the journal that a block belongs to.
type header struct {
	generation  uint64
	incarnation model.Incarnation
}

// appendBlocks appends entries to dst as blocks, with their reasons cut to reasonBytes. If that would make
// dst longer than limit, it leaves out the remaining entries and returns false.
func (h header) appendBlocks(dst []byte, entries []Entry, reasonBytes, limit int) (_ []byte, all bool) {
	var plain, body []byte
	for len(entries) > 0 {
		var previous numbers
		for plain = plain[:0]; len(entries) > 0 && len(plain) < blockAim; entries = entries[1:] {
			e := &entries[0]
			n := numbersOf(e)
			for i := range n {
				plain = binary.AppendVarint(plain, n[i]-previous[i])
			}
			previous = n
			reason := e.Reason
			if len(reason) > reasonBytes {
				reason = strings.ToValidUTF8(reason[:reasonBytes], "")
			}
			plain = binary.AppendUvarint(binary.AppendUvarint(plain, e.Ticket), uint64(len(reason)))
			plain = append(plain, reason...)
		}
		if body = s2.Encode(body[:cap(body)], plain); len(dst)+headerSize+len(body) > limit {
			return dst, false
		}
		dst = h.appendBlock(dst, body)
	}
	return dst, true
}

func (h header) appendBlock(dst, body []byte) []byte {
	from, id, be := len(dst), h.incarnation.Bytes(), binary.BigEndian
	dst = be.AppendUint32(append(dst, magic...), 0) // the CRC
	dst = append(be.AppendUint64(dst, h.generation), id[:]...)
	dst = append(be.AppendUint32(dst, uint32(len(body))), body...)
	be.PutUint32(dst[from+4:], disk.CRC32C(0, dst[from+8:]))
	return dst
}

// snapshot encodes entries in at most limit bytes. If they do not fit, it shortens the reasons, and as a
// last resort leaves out the last entries. whole is false if it had to do either.
func (h header) snapshot(entries []Entry, limit int) (b []byte, whole bool) {
	for _, reasonBytes := range []int{reasonMax, 128, 32, 0} {
		var all bool
		if b, all = h.appendBlocks(b[:0], entries, reasonBytes, limit); all {
			return b, reasonBytes == reasonMax
		}
	}
	return b, false
}

// readBlock returns the header and body of the block at the start of b, if it is intact.
func readBlock(b []byte) (h header, body []byte, ok bool) {
	if len(b) < headerSize || string(b[:4]) != magic {
		return h, nil, false
	}
	be := binary.BigEndian
	size := be.Uint32(b[24:])
	if size > bodyMax || headerSize+int(size) > len(b) || be.Uint32(b[4:]) != disk.CRC32C(0, b[8:headerSize+size]) {
		return h, nil, false
	}
	return header{be.Uint64(b[8:]), model.IncarnationFromBytes([8]byte(b[16:24]))}, b[headerSize : headerSize+size], true
}

// decodeBody appends the entries of a block's body to dst. ok is false if the body is malformed.
func decodeBody(dst []Entry, body []byte) (_ []Entry, ok bool) {
	if n, err := s2.DecodedLen(body); err != nil || n > bodyMax {
		return dst, false
	}
	b, err := s2.Decode(nil, body)
	if err != nil {
		return dst, false
	}
	var (
		n      numbers
		reason string
	)
	for len(b) > 0 {
		for i := range n {
			delta, size := binary.Varint(b)
			if size <= 0 {
				return dst, false
			}
			n[i], b = n[i]+delta, b[size:]
		}
		e, valid := n.entry()
		ticket, i := binary.Uvarint(b)
		length, j := binary.Uvarint(b[max(i, 0):])
		if !valid || i <= 0 || j <= 0 || length > reasonMax || length > uint64(len(b)-i-j) {
			return dst, false
		}
		if b = b[i+j:]; reason != string(b[:length]) { // equal reasons share their memory
			reason = string(b[:length])
		}
		e.Ticket, e.Reason = ticket, reason
		dst, b = append(dst, e), b[length:]
	}
	return dst, true
}
