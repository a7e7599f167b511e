package commitlog

import (
	"encoding/binary"
	"fmt"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// Frame layout and limits; see DESIGN.md.
const (
	frameHeaderSize = 47        // bytes before the stored payload
	frameSaltAt     = 2         // where the segment's salt is, after the magic
	frameSumAt      = 43        // where the header's own checksum is
	framePayloadMax = 1 << 20   // uncompressed bytes the writer puts in one frame of several records
	maxFrameBytes   = 256 << 20 // bound of both length fields, on write and on read
	recordLenSize   = 4         // bytes of the length before each record
	codecNone       = 0
	codecZstd       = 1
	frameFollows    = 0x80 // set in the codec's byte of a frame that is not the first of its append
	frameMagic0     = 0xCA
	frameMagic1     = 0xFE
)

// frameHeader is a decoded frame header.
type frameHeader struct {
	salt         uint64 // of the segment
	codec        uint8
	follows      bool   // the frame before it is of the same append
	count        int32  // records
	base         int64  // offset of the first record
	epoch        uint64 // of the partition's replica set when the frame was written
	uncompressed int64  // payload bytes before the codec
	compressed   int64  // payload bytes as stored
	sum          uint32 // CRC of the stored payload
}

// end is the offset after the last record.
func (h frameHeader) end() int64 { return h.base + int64(h.count) }

// size is the bytes of the whole frame in the file.
func (h frameHeader) size() int64 { return frameHeaderSize + h.compressed }

// putFrameHeader fills the header of frame, whose stored payload follows it already,
// checksums and salt included.
func putFrameHeader(frame []byte, id identity, h frameHeader) {
	frame[0], frame[1] = frameMagic0, frameMagic1
	binary.BigEndian.PutUint64(frame[frameSaltAt:], id.salt)
	frame[10] = h.codec
	if h.follows {
		frame[10] |= frameFollows
	}
	binary.BigEndian.PutUint32(frame[11:], uint32(h.count))
	binary.BigEndian.PutUint64(frame[15:], uint64(h.base))
	binary.BigEndian.PutUint64(frame[23:], h.epoch)
	binary.BigEndian.PutUint32(frame[31:], uint32(h.uncompressed))
	binary.BigEndian.PutUint32(frame[35:], uint32(h.compressed))
	binary.BigEndian.PutUint32(frame[39:], disk.CRC32C(0, frame[frameHeaderSize:]))
	binary.BigEndian.PutUint32(frame[frameSumAt:], disk.CRC32C(id.seed, frame[frameSaltAt:frameSumAt]))
}

// parseFrameHeader decodes the header at the start of b. ok is false if the bytes are not a frame header
// of this segment. An accepted header was written by a log and has bounded lengths. The caller must still
// verify the payload checksum.
func parseFrameHeader(b []byte, id identity) (h frameHeader, ok bool) {
	if len(b) < frameHeaderSize || b[0] != frameMagic0 || b[1] != frameMagic1 {
		return h, false
	}
	h = frameHeader{
		salt:         binary.BigEndian.Uint64(b[frameSaltAt:]),
		codec:        b[10] &^ frameFollows,
		follows:      b[10]&frameFollows != 0,
		count:        int32(binary.BigEndian.Uint32(b[11:])),
		base:         int64(binary.BigEndian.Uint64(b[15:])),
		epoch:        binary.BigEndian.Uint64(b[23:]),
		uncompressed: int64(binary.BigEndian.Uint32(b[31:])),
		compressed:   int64(binary.BigEndian.Uint32(b[35:])),
		sum:          binary.BigEndian.Uint32(b[39:]),
	}
	if id.salt != 0 && h.salt != id.salt || binary.BigEndian.Uint32(b[frameSumAt:]) != disk.CRC32C(id.seed, b[frameSaltAt:frameSumAt]) {
		return frameHeader{}, false
	}
	if h.count < 1 || h.base < 0 || h.base > offsetMax || h.uncompressed > maxFrameBytes || h.compressed > maxFrameBytes ||
		recordLenSize*int64(h.count) > h.uncompressed || h.codec == codecNone && h.compressed != h.uncompressed {
		return frameHeader{}, false
	}
	return h, true
}

// decodePayload appends the records of one frame to dst. payload is the
// uncompressed payload, and the records alias it.
func decodePayload(dst []Stored, h frameHeader, payload []byte) ([]Stored, error) {
	for i := range int64(h.count) {
		if len(payload) < recordLenSize {
			return dst, fmt.Errorf("%w: record %d: no length", model.ErrCorrupt, h.base+i)
		}
		n := int64(binary.BigEndian.Uint32(payload))
		payload = payload[recordLenSize:]
		if n > int64(len(payload)) {
			return dst, fmt.Errorf("%w: record %d: %d bytes, %d left in the frame", model.ErrCorrupt, h.base+i, n, len(payload))
		}
		dst = append(dst, decodeEnvelope(h.base+i, payload[:n:n]))
		payload = payload[n:]
	}
	if len(payload) != 0 {
		return dst, fmt.Errorf("%w: frame at offset %d: %d bytes after the last record", model.ErrCorrupt, h.base, len(payload))
	}
	return dst, nil
}
