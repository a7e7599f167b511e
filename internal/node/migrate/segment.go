package migrate

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/klauspost/compress/zstd"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/commitlog"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// A log segment of format 1 has no header. It is a sequence of frames, with big-endian integers:
//
//	CA FE | codec u8 | records u32 | base offset u64 | raw size u32 | stored size u32 | CRC-32C | payload
//
// The CRC covers everything except the magic and itself. The raw payload is a sequence of records:
//
//	size u32 | version u8 = 2 | key size uvarint | key | commit time i64, Unix ms | message
const (
	frameMagic      = "\xca\xfe"
	frameHeaderSize = 27
	frameBytesMax   = 256 << 20
	codecZstd       = 1
	recordVersion   = 2

	// Damaged bytes hide at most gapOffsets offsets per gapBytes. A frame that claims a larger gap
	// is part of a message.
	gapBytes, gapOffsets = 40, 70_000
)

type frame struct {
	compressed  bool
	base, count int64
	rawSize     int64
	size        int // with the header
}

func newDecoder() (*zstd.Decoder, error) {
	return zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecodeAllCapLimit(true), zstd.WithDecoderMaxMemory(frameBytesMax))
}

// parseFrame checks everything about the frame at the start of b except its checksum.
func parseFrame(b []byte) (f frame, ok bool) {
	if len(b) < frameHeaderSize || string(b[:2]) != frameMagic || b[2] > codecZstd {
		return f, false
	}
	be := binary.BigEndian
	stored := int64(be.Uint32(b[19:]))
	f = frame{
		compressed: b[2] == codecZstd, count: int64(be.Uint32(b[3:])), base: int64(be.Uint64(b[7:])),
		rawSize: int64(be.Uint32(b[15:])), size: frameHeaderSize + int(stored),
	}
	return f, f.count > 0 && f.base >= 0 && f.base < offsetMax && f.rawSize <= frameBytesMax && 4*f.count <= f.rawSize &&
		stored <= int64(len(b)-frameHeaderSize) && (f.compressed || stored == f.rawSize)
}

// walkFrames calls visit with each intact frame of a segment and its stored payload, and returns the
// number of bytes after the last one.
func walkFrames(b []byte, s segment, visit func(f frame, stored []byte) error) (tail int, err error) {
	next, end, budget := s.base, 0, searchFactor*int64(len(b))
	for at := 0; at < len(b) && budget > 0; {
		f, ok := parseFrame(b[at:])
		gapMax := int64((at-end+gapBytes-1)/gapBytes) * gapOffsets
		if ok = ok && f.base >= next && f.base+f.count <= s.until && (at == end || f.base-next <= gapMax); ok {
			budget -= int64(f.size)
			ok = disk.CRC32C(disk.CRC32C(0, b[at+2:at+23]), b[at+frameHeaderSize:at+f.size]) == binary.BigEndian.Uint32(b[at+23:])
		}
		if !ok {
			skip := bytes.Index(b[at+1:], []byte(frameMagic))
			if skip < 0 {
				break
			}
			at += 1 + skip
			continue
		}
		if err := visit(f, b[at+frameHeaderSize:at+f.size]); err != nil {
			return 0, err
		}
		at += f.size
		next, end = f.base+f.count, at
	}
	return len(b) - end, nil
}

// eachRecord calls visit with the records of a frame that decode. They are valid during the call.
func (m *migration) eachRecord(f frame, payload []byte, visit func(offset int64, r *commitlog.Record) error) error {
	if f.compressed {
		m.decoded = slices.Grow(m.decoded[:0], int(f.rawSize))
		raw, err := m.zstd.DecodeAll(payload, m.decoded[:0:f.rawSize])
		if payload = raw; err != nil {
			payload = nil // the caller counts the missing offsets
		}
	}
	var r commitlog.Record
	for offset := f.base; offset < f.base+f.count; offset++ {
		body, rest, ok := cutSized(payload)
		if !ok {
			break
		}
		payload = rest
		if r, ok = decodeRecord(body); !ok {
			continue
		}
		if err := visit(offset, &r); err != nil {
			return err
		}
	}
	return nil
}

// cutSized splits off a field that starts with its size as a u32.
func cutSized(b []byte) (field, rest []byte, ok bool) {
	if len(b) < 4 || int64(binary.BigEndian.Uint32(b)) > int64(len(b)-4) {
		return nil, nil, false
	}
	end := 4 + int(binary.BigEndian.Uint32(b))
	return b[4:end], b[end:], true
}

func decodeRecord(b []byte) (r commitlog.Record, ok bool) {
	if len(b) == 0 || b[0] != recordVersion {
		return r, false
	}
	keySize, n := binary.Uvarint(b[1:])
	if b = b[1+max(n, 0):]; n <= 0 || len(b) < 8 || keySize > uint64(len(b)-8) {
		return r, false
	}
	return commitlog.Record{Content: model.Content{Key: b[:keySize], Payload: b[keySize+8:]}, CommittedAt: int64(binary.BigEndian.Uint64(b[keySize:]))}, true
}
