package wal

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/narad-mq/narad/internal/storage/disk"
)

// Sizes of the format, in bytes.
const (
	frameHeaderSize = 28

	// BodyMax is the largest body of one record, in bytes.
	BodyMax = 2 << 20
)

// The length word of a frame: 22 bits of body length (BodyMax needs them all), nine
// of the group's number, one that says the group continues.
const (
	lengthMask = 1<<22 - 1
	groupShift = 22
	groupMask  = 1<<9 - 1
	moreFlag   = 1 << 31
)

var (
	errNoFrame    = errors.New("no frame of this segment")
	errFrameShort = errors.New("frame is cut off")
	errFrameCRC   = errors.New("checksum mismatch")
)

// salt begins every frame of a segment and is new for each use of a file. Producers do not know it, so
// neither payloads nor data left from an earlier use can look like frames.
type salt [8]byte

// group identifies the group commit that a frame belongs to: the number of the write within the segment,
// modulo 512, and whether more frames of that write follow.
type group struct {
	number uint16
	more   bool
}

// following is the group that the frame after one of group g belongs to.
func (g group) following() uint16 {
	if g.more {
		return g.number
	}
	return (g.number + 1) & groupMask
}

// frame is a decoded frame header.
type frame struct {
	seq   uint64
	body  int // bytes
	group group
	sum   uint32 // of the body
}

func (f frame) size() int { return frameHeaderSize + f.body }

// setBodyLength notes a body's length where sealFrame expects it; bodyLength reads it.
func setBodyLength(header []byte, n int) { binary.BigEndian.PutUint32(header[16:], uint32(n)) }
func bodyLength(header []byte) int {
	return int(binary.BigEndian.Uint32(header[16:]) & lengthMask)
}

// sealFrame completes the header of a staged frame: b starts at the frame, whose
// body and body length are in place.
func sealFrame(b []byte, s salt, seq uint64, g group) {
	n := bodyLength(b)
	word := uint32(n) | uint32(g.number&groupMask)<<groupShift
	if g.more {
		word |= moreFlag
	}
	copy(b, s[:])
	binary.BigEndian.PutUint64(b[8:], seq)
	binary.BigEndian.PutUint32(b[16:], word)
	binary.BigEndian.PutUint32(b[20:], disk.CRC32C(0, b[frameHeaderSize:frameHeaderSize+n]))
	binary.BigEndian.PutUint32(b[24:], disk.CRC32C(0, b[:24]))
}

// parseFrameHeader decodes the header at the start of b. An accepted header was written to this segment
// and has the correct frame length.
func parseFrameHeader(b []byte, s salt) (f frame, err error) {
	if len(b) < frameHeaderSize || salt(b) != s || binary.BigEndian.Uint32(b[24:]) != disk.CRC32C(0, b[:24]) {
		return f, errNoFrame
	}
	word := binary.BigEndian.Uint32(b[16:])
	f = frame{
		seq:   binary.BigEndian.Uint64(b[8:]),
		body:  int(word & lengthMask),
		group: group{number: uint16(word >> groupShift & groupMask), more: word&moreFlag != 0},
		sum:   binary.BigEndian.Uint32(b[20:]),
	}
	if f.body < 1 || f.body > BodyMax {
		return frame{}, fmt.Errorf("%w: body of %d bytes", errNoFrame, f.body)
	}
	return f, nil
}

// verify checks the body of the frame at the start of b.
func (f frame) verify(b []byte) error {
	if len(b) < f.size() {
		return errFrameShort
	}
	if disk.CRC32C(0, b[frameHeaderSize:f.size()]) != f.sum {
		return errFrameCRC
	}
	return nil
}
