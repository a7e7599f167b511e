package commitlog

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// segmentHeaderSize is the bytes before the first frame of a segment.
const segmentHeaderSize = 36

// Every segment begins with segmentMagic. segmentVersion determines the layout of the rest of the header
// and of the frames.
const (
	segmentMagic   = "NSG"
	segmentVersion = '1'
)

// segmentHeader identifies the partition that a segment belongs to. It names no node, so the segment is
// byte for byte the same on every replica.
type segmentHeader struct {
	incarnation model.Incarnation // of the topic; "" = identified by name only
	partition   int
	base        int64  // offset of the first record, which the file's name says too
	salt        uint64 // random, never 0; repeated in every frame
}

// identity holds what is needed to recognise the frames of one segment.
type identity struct {
	segmentHeader        // salt is 0 if the header is damaged, until the first valid frame supplies it
	seed          uint32 // where the checksums of frame headers begin: the CRC of incarnation, partition and base
}

// encode lays the header out; see DESIGN.md.
func (h segmentHeader) encode() (b [segmentHeaderSize]byte) {
	inc := h.incarnation.Bytes()
	copy(b[:3], segmentMagic)
	b[3] = segmentVersion
	copy(b[4:12], inc[:])
	binary.BigEndian.PutUint32(b[12:], uint32(h.partition))
	binary.BigEndian.PutUint64(b[16:], uint64(h.base))
	binary.BigEndian.PutUint64(b[24:], h.salt)
	binary.BigEndian.PutUint32(b[32:], disk.CRC32C(0, b[:32]))
	return b
}

// parseSegmentHeader decodes the header at the start of b. version is 0 if b has no valid header.
func parseSegmentHeader(b []byte) (h segmentHeader, version byte) {
	if len(b) < segmentHeaderSize || string(b[:3]) != segmentMagic || binary.BigEndian.Uint32(b[32:]) != disk.CRC32C(0, b[:32]) {
		return h, 0
	}
	return segmentHeader{
		incarnation: model.IncarnationFromBytes([8]byte(b[4:])),
		partition:   int(binary.BigEndian.Uint32(b[12:])),
		base:        int64(binary.BigEndian.Uint64(b[16:])),
		salt:        binary.BigEndian.Uint64(b[24:]),
	}, b[3]
}

func (h segmentHeader) identity() identity {
	b := h.encode()
	return identity{segmentHeader: h, seed: disk.CRC32C(0, b[4:24])}
}

// header returns the header of this log's segment at base, without a salt.
func (l *Log) header(base int64) segmentHeader {
	return segmentHeader{incarnation: l.opt.Incarnation, partition: l.opt.Partition, base: base}
}

// newHeader returns the header for a segment that is about to get its first frame. Producers must not be
// able to guess the salt.
func (l *Log) newHeader(base int64) segmentHeader {
	h := l.header(base)
	for h.salt == 0 {
		var b [8]byte
		rand.Read(b[:]) // never fails since Go 1.24: it crashes the program instead
		h.salt = binary.BigEndian.Uint64(b[:])
	}
	return h
}

// errForeign means that a segment file in this log's directory belongs to another log or base offset.
var errForeign = errors.New("segment is not of this log")

// identify reads the identity of the segment in f. A damaged header loses no records: the frames are then
// checked against the identity that this log expects. It returns errForeign if the segment belongs to
// another log or was renamed, and a *model.FormatError if it has another version.
func (l *Log) identify(f io.ReaderAt, base int64) (identity, error) {
	var b [segmentHeaderSize]byte
	n, err := f.ReadAt(b[:], 0)
	if disk.IsMediumError(err) {
		return l.header(base).identity(), nil // as one that is damaged
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return identity{}, fmt.Errorf("read header of %s, %d bytes of %d: %w", segmentName(base), n, len(b), err)
	}
	if err := segmentFormatError(b[:n], base); err != nil {
		return identity{}, model.InFile(err, l.segmentPath(base))
	}
	h, version := parseSegmentHeader(b[:])
	if version == 0 {
		return l.header(base).identity(), nil
	}
	if h.incarnation.Differs(l.opt.Incarnation) || h.partition != l.opt.Partition || h.base != base {
		return identity{}, fmt.Errorf("%w: %s holds offsets from %d of partition %d of topic incarnation %q, not of partition %d of %q",
			errForeign, l.segmentPath(base), h.base, h.partition, h.incarnation, l.opt.Partition, l.opt.Incarnation)
	}
	return h.identity(), nil
}
