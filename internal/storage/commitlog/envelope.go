package commitlog

import (
	"encoding/binary"
	"errors"
	"math/bits"

	"github.com/narad-mq/narad/internal/base/model"
)

// Record envelope. A record is written in the oldest version that holds all of it.
const (
	envelopePlain      = 2
	envelopeSourced    = 3         // adds the source
	envelopeAttributed = 4         // adds attributes; data format 3
	envelopeMin        = 1 + 1 + 8 // version, a one-byte key length, commit time
	offsetMax          = 1 << 62   // no log gets here; a larger offset on disk is damage
)

// Record is one record to commit.
type Record struct {
	model.Content
	CommittedAt int64 // Unix milliseconds; raised to the newest commit time of the log
	DedupID     model.DedupID
}

// Stored is one committed record. Its content aliases memory that is never
// written again, so it may be kept, and must not be written to.
type Stored struct {
	Offset        int64
	model.Content       // Key is nil when there is none
	CommittedAt   int64 // Unix milliseconds
	DedupID       model.DedupID
	damaged       bool  // the frame is intact, but the envelope does not decode
	unknown       bool  // the frame is intact, but the envelope or an attribute is of another release
	version       uint8 // of an unknown envelope
}

func (r *Record) envelopeVersion() uint8 {
	switch {
	case len(r.Attrs) > 0:
		return envelopeAttributed
	case r.DedupID != model.DedupID{}:
		return envelopeSourced
	}
	return envelopePlain
}

// envelopeSize is the bytes of r as stored, without its length prefix.
func envelopeSize(r *Record) int64 {
	n, version := 1+uvarintSize(uint64(len(r.Key)))+8+int64(r.Size()), r.envelopeVersion()
	if version >= envelopeSourced {
		n += 8 + uvarintSize(r.DedupID.Seq)
	}
	if version >= envelopeAttributed {
		n += uvarintSize(uint64(len(r.Attrs)))
	}
	return n
}

func uvarintSize(v uint64) int64 { return int64(bits.Len64(v|1)+6) / 7 }

// appendRecord appends the length prefix and the envelope of r.
func appendRecord(dst []byte, r *Record) []byte {
	version := r.envelopeVersion()
	dst = append(binary.BigEndian.AppendUint32(dst, uint32(envelopeSize(r))), version)
	dst = append(binary.AppendUvarint(dst, uint64(len(r.Key))), r.Key...)
	dst = binary.BigEndian.AppendUint64(dst, uint64(r.CommittedAt))
	if version >= envelopeSourced {
		dst = binary.AppendUvarint(binary.BigEndian.AppendUint64(dst, r.DedupID.Origin), r.DedupID.Seq)
	}
	if version >= envelopeAttributed {
		dst = append(binary.AppendUvarint(dst, uint64(len(r.Attrs))), r.Attrs...)
	}
	return append(dst, r.Payload...)
}

// decodeEnvelope decodes one record; the result aliases b. A record that does not decode is marked
// damaged, which does not affect its neighbours. A record of another release is marked unknown, and
// readers stop there.
func decodeEnvelope(offset int64, b []byte) Stored {
	bad := Stored{Offset: offset, damaged: true}
	if len(b) > 0 && (b[0] < envelopePlain || b[0] > envelopeAttributed) {
		return Stored{Offset: offset, unknown: true, version: b[0]}
	}
	if len(b) < envelopeMin {
		return bad
	}
	key, rest := cutSized(b[1:])
	if len(rest) < 8 {
		return bad
	}
	rec := Stored{Offset: offset, Content: model.Content{Key: key}, CommittedAt: int64(binary.BigEndian.Uint64(rest))}
	if rest = rest[8:]; b[0] >= envelopeSourced {
		seq, n := binary.Uvarint(rest[min(8, len(rest)):])
		if n <= 0 {
			return bad
		}
		rec.DedupID, rest = model.DedupID{Origin: binary.BigEndian.Uint64(rest), Seq: seq}, rest[8+n:]
	}
	if b[0] >= envelopeAttributed {
		rec.Attrs, rest = cutSized(rest)
		_, err := model.ParseAttributes(rec.Attrs)
		if rec.unknown = errors.Is(err, model.ErrFormatVersion); rec.Attrs == nil || err != nil && !rec.unknown {
			return bad
		}
	}
	rec.Payload = rest
	return rec
}

// cutSized splits b after a field with a uvarint length. An empty field is nil. Both results are nil if
// b is too short.
func cutSized(b []byte) (field, rest []byte) {
	size, n := binary.Uvarint(b)
	switch {
	case n <= 0 || size > uint64(len(b)-n):
		return nil, nil
	case size == 0:
		return nil, b[n:]
	}
	return b[n:][:size:size], b[n:][size:]
}
