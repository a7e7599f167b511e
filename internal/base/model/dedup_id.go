package model

import (
	"crypto/sha256"
	"encoding/binary"
	"hash/crc32"
)

// DedupID identifies a record across retries and forwarding, so that a partition can drop
// duplicates. The zero value identifies no record.
type DedupID struct {
	Origin uint64 // the producer id, or a hash of an idempotency key
	Seq    uint64
}

// byKey is set in the origins of sources that stand for an idempotency key, and in no others.
const byKey = 1 << 63

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// KeyDedupID returns the dedup id of a message with an idempotency key. Ids with the same key have the same
// Name, and are equal if their messages are.
func KeyDedupID(idempotencyKey string, c *Content) DedupID {
	sum := sha256.Sum256([]byte(idempotencyKey))
	length := binary.BigEndian.AppendUint32(nil, uint32(len(c.Key))) // separates the key from the payload
	message := uint32(0)
	for at := range c.Attrs.all() {
		if at.tag&tagUser != 0 { // the others, such as a send time, differ from retry to retry
			message = crc32.Update(message, castagnoli, at.encoded)
		}
	}
	for _, part := range [...][]byte{length, c.Key, c.Payload} {
		message = crc32.Update(message, castagnoli, part)
	}
	return DedupID{
		Origin: binary.BigEndian.Uint64(sum[:]) | byKey,
		Seq:    uint64(binary.BigEndian.Uint32(sum[8:]))<<32 | uint64(message),
	}
}

// SequenceDedupID returns the dedup id of a numbered record. The origin is the random id of the producer that
// assigns the numbers: a node process, or a fan-out link, whose numbers are the parent's offsets.
func SequenceDedupID(origin, seq uint64) DedupID { return DedupID{Origin: origin &^ byKey, Seq: seq} }

// The Seq of a record in a stream consists of a flag bit that no sequence number reaches, 32 bits of Unix
// seconds, and the low bits of the offset.
const (
	inStream         = 1 << 63
	streamOffsetBits = 31
)

// StreamOrigin returns the origin of a stream into a topic with the given number of partitions. Adding
// partitions starts a new stream: keys then map to partitions that have later records of the old stream but
// lack the records of those keys.
func StreamOrigin(name string, partitions int) uint64 {
	sum := sha256.Sum256(append(binary.BigEndian.AppendUint32(nil, uint32(partitions)), name...))
	return binary.BigEndian.Uint64(sum[:]) &^ byKey
}

// StreamDedupID returns the dedup id of a record in a stream. A stream arrives in order, so a partition detects
// duplicates by the last record it has. The id includes the time (Unix ms), because a log that was lost reuses
// its offsets.
func StreamDedupID(origin uint64, at, offset int64) DedupID {
	return DedupID{Origin: origin, Seq: inStream | uint64(at/1000)<<streamOffsetBits | uint64(offset)%(1<<streamOffsetBits)}
}

// InStream reports whether the source is a StreamDedupID.
func (s DedupID) InStream() bool { return !s.HasKey() && s.Seq&inStream != 0 }

// Follows reports whether s may be later in its stream than t. A later time or a later offset is enough,
// because a clock may have been set back. Offsets are compared as serial numbers (RFC 1982).
func (s DedupID) Follows(t DedupID) bool {
	return s.Seq>>streamOffsetBits > t.Seq>>streamOffsetBits || int64((s.Seq-t.Seq)<<(64-streamOffsetBits)) > 0
}

// HasKey reports whether the source stands for an idempotency key.
func (s DedupID) HasKey() bool { return s.Origin&byKey != 0 }

// Name is the part of a source that stands for the idempotency key alone.
func (s DedupID) Name() DedupID { return DedupID{Origin: s.Origin, Seq: s.Seq >> 32} }

// AnyMessage returns an id that finds the message stored under the idempotency key of s, whatever its content.
func (s DedupID) AnyMessage() DedupID { return DedupID{Origin: s.Origin, Seq: s.Seq >> 32 << 32} }

// Results of a lookup by dedup id, other than an offset.
const (
	NotStored   = -1
	KeyConflict = -2 // idempotency key was already used for a different message
)
