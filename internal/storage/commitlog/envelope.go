package commitlog

import (
	"encoding/binary"
	"math/bits"

	"github.com/narad-mq/narad/internal/base/model"
)

// Record envelope.
const (
	envelopeVersion = 2
	envelopeSourced = 3         // with a source
	envelopeMin     = 1 + 1 + 8 // version, a one-byte key length, commit time
	offsetMax       = 1 << 62   // no log gets here; a larger offset on disk is damage
)

// Record is one record to commit.
type Record struct {
	model.Content
	CommittedAt int64 // Unix milliseconds; raised to the newest commit time of the log
	Source      model.Source
}

// Stored is one committed record. Its content aliases memory that is never
// written again, so it may be kept, and must not be written to.
type Stored struct {
	Offset        int64
	model.Content       // Key is nil when there is none
	CommittedAt   int64 // Unix milliseconds
	Source        model.Source
	damaged       bool  // the frame checks out, the envelope does not decode
	unknown       bool  // the frame checks out, the envelope has another version
	version       uint8 // of an unknown envelope
}

// envelopeSize is the bytes of r as stored, without its length prefix.
func envelopeSize(r *Record) int64 {
	n := 1 + uvarintSize(uint64(len(r.Key))) + int64(len(r.Key)) + 8 + int64(len(r.Payload))
	if r.Source != (model.Source{}) {
		n += 8 + uvarintSize(r.Source.Seq)
	}
	return n
}

func uvarintSize(v uint64) int64 { return int64(bits.Len64(v|1)+6) / 7 }

// appendRecord appends the length prefix and the envelope of r.
func appendRecord(dst []byte, r *Record) []byte {
	dst = binary.BigEndian.AppendUint32(dst, uint32(envelopeSize(r)))
	sourced := r.Source != (model.Source{})
	if sourced {
		dst = append(dst, envelopeSourced)
	} else {
		dst = append(dst, envelopeVersion)
	}
	dst = binary.AppendUvarint(dst, uint64(len(r.Key)))
	dst = append(dst, r.Key...)
	dst = binary.BigEndian.AppendUint64(dst, uint64(r.CommittedAt))
	if sourced {
		dst = binary.BigEndian.AppendUint64(dst, r.Source.Origin)
		dst = binary.AppendUvarint(dst, r.Source.Seq)
	}
	return append(dst, r.Payload...)
}

// decodeEnvelope decodes one record; the result aliases b. One that does not
// decode is marked damaged: it reads as a damaged record and hides no neighbour.
// One of another version is marked unknown: readers stop there.
func decodeEnvelope(offset int64, b []byte) Stored {
	bad := Stored{Offset: offset, damaged: true}
	if len(b) > 0 && b[0] != envelopeVersion && b[0] != envelopeSourced {
		return Stored{Offset: offset, unknown: true, version: b[0]}
	}
	if len(b) < envelopeMin {
		return bad
	}
	keyLen, n := binary.Uvarint(b[1:])
	if n <= 0 {
		return bad
	}
	rest := b[1+n:]
	if len(rest) < 8 || keyLen > uint64(len(rest)-8) {
		return bad
	}
	rec := Stored{Offset: offset}
	if keyLen > 0 {
		rec.Key = rest[:keyLen:keyLen]
	}
	rec.CommittedAt = int64(binary.BigEndian.Uint64(rest[keyLen:]))
	rec.Payload = rest[keyLen+8:]
	if b[0] == envelopeVersion {
		return rec
	}
	if len(rec.Payload) < 8 {
		return bad
	}
	rec.Source.Origin = binary.BigEndian.Uint64(rec.Payload)
	rec.Source.Seq, n = binary.Uvarint(rec.Payload[8:])
	if n <= 0 {
		return bad
	}
	rec.Payload = rec.Payload[8+n:]
	return rec
}
