package model

import (
	"crypto/sha256"
	"encoding/binary"
	"hash/crc32"
)

// Source names a record for good, whoever sends it on and how often: so a partition can tell
// whether it has it. The zero value names none.
type Source struct {
	Origin uint64 // random: who gave out the number, like a node since its start
	Seq    uint64
}

// byKey is set in the origins of sources that stand for an idempotency key, and in no others.
const byKey = 1 << 63

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// KeySource is the source of a message with an idempotency key. Those of one key have the same Name;
// they are equal if the messages are.
func KeySource(idempotencyKey string, c *Content) Source {
	sum := sha256.Sum256([]byte(idempotencyKey))
	length := binary.BigEndian.AppendUint32(nil, uint32(len(c.Key))) // else the end of one might be the beginning of the other
	message := uint32(0)
	for at := range c.Attrs.all() {
		if at.tag&tagUser != 0 { // the others, such as a send time, differ from retry to retry
			message = crc32.Update(message, castagnoli, at.encoded)
		}
	}
	for _, part := range [...][]byte{length, c.Key, c.Payload} {
		message = crc32.Update(message, castagnoli, part)
	}
	return Source{
		Origin: binary.BigEndian.Uint64(sum[:]) | byKey,
		Seq:    uint64(binary.BigEndian.Uint32(sum[8:]))<<32 | uint64(message),
	}
}

// NumberSource is the source of a record that has a number from whoever is known by a random origin: a
// node since its start, or a link for the offsets of its parent.
func NumberSource(origin, seq uint64) Source { return Source{Origin: origin &^ byKey, Seq: seq} }

// The Seq of a source in a stream: a bit that no number reaches, the second in 32 bits, and the low bits
// of the offset.
const (
	inStream         = 1 << 63
	streamOffsetBits = 31
)

// StreamOrigin is the origin of a stream into a topic of so many partitions. With more it is another
// stream: keys then lead to partitions that have later records of the old one, and not theirs.
func StreamOrigin(name string, partitions int) uint64 {
	sum := sha256.Sum256(append(binary.BigEndian.AppendUint32(nil, uint32(partitions)), name...))
	return binary.BigEndian.Uint64(sum[:]) &^ byKey
}

// StreamSource is the source of a record in a stream. These come in order, so a partition tells a repeat
// by the last one it has. The time (Unix ms) counts beside the offset, because a log that was lost
// gives out its offsets again.
func StreamSource(origin uint64, at, offset int64) Source {
	return Source{Origin: origin, Seq: inStream | uint64(at/1000)<<streamOffsetBits | uint64(offset)%(1<<streamOffsetBits)}
}

// InStream reports whether the source is a StreamSource.
func (s Source) InStream() bool { return !s.HasKey() && s.Seq&inStream != 0 }

// Follows reports whether s may be later in its stream than t: by its second, or by its offset, for a
// clock may have been set back. Offsets are compared as serial numbers (RFC 1982).
func (s Source) Follows(t Source) bool {
	return s.Seq>>streamOffsetBits > t.Seq>>streamOffsetBits || int64((s.Seq-t.Seq)<<(64-streamOffsetBits)) > 0
}

// HasKey reports whether the source stands for an idempotency key.
func (s Source) HasKey() bool { return s.Origin&byKey != 0 }

// Name is the part of a source that stands for the idempotency key alone.
func (s Source) Name() Source { return Source{Origin: s.Origin, Seq: s.Seq >> 32} }

// What a partition answers for a source that it is asked for, if no offset.
const (
	NotStored   = -1
	OtherStored = -2 // idempotency key was already used for a different message
)
