package model

import (
	"encoding/binary"
	"encoding/hex"
)

// MessageID identifies a message to its producer and its consumers. Its text form is a UUID.
// The zero value means "not known".
type MessageID [16]byte

// MessageIDTextSize is the length of the text form.
const MessageIDTextSize = 36

// DeriveMessageID returns the id of a record without TagID, so that an id costs no storage. Released
// programs show these ids, so the result must never change.
//
// A numbered dedup id is unique, is known at accept and survives rerouting, so it alone decides. An
// idempotency key may be used again after its window, so the record's position counts too. That is
// the position in the receipt, which for a duplicate is the first's. A record without a dedup id has
// only its position. A stream may go to several topics, and its receipts have no positions.
func DeriveMessageID(d DedupID, topic Incarnation, partition int, offset int64) (id MessageID) {
	placed := d.HasKey() || d == DedupID{}
	if d.HasKey() {
		d = d.Name()
	}
	hi, lo := permute(d.Origin, d.Seq)
	if placed || d.InStream() {
		for i := range len(topic) {
			lo = (lo ^ uint64(topic[i])) * fnvPrime
		}
		hi, lo = permute(hi, lo)
	}
	if placed {
		hi, lo = permute(hi^uint64(partition), lo^uint64(offset))
	}
	binary.BigEndian.PutUint64(id[:], hi)
	binary.BigEndian.PutUint64(id[8:], lo)
	id[6], id[8] = id[6]&0x0f|0x40, id[8]&0x3f|0x80 // version and variant of a random UUID
	return id
}

const fnvPrime = 0x100000001b3

// permute maps 128 bits one to one onto 128 bits that look random: a Feistel network over the
// finalizer of SplitMix64.
func permute(hi, lo uint64) (uint64, uint64) {
	for range 3 {
		x := lo + 0x9e3779b97f4a7c15
		x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
		x = (x ^ x>>27) * 0x94d049bb133111eb
		hi, lo = lo, hi^x^x>>31
	}
	return hi, lo
}

// MessageID returns the id of a record with this content: its TagID, or else DeriveMessageID.
func (c *Content) MessageID(d DedupID, topic Incarnation, partition int, offset int64) MessageID {
	if id := c.Attrs.ID(); !id.IsZero() {
		return id
	}
	return DeriveMessageID(d, topic, partition, offset)
}

// ID returns the stored id, or the zero id.
func (a Attributes) ID() (id MessageID) {
	copy(id[:], a.Get(TagID))
	return id
}

// WithID returns a copy of a that fixes the message's id. The zero id removes it.
func (a Attributes) WithID(id MessageID) Attributes {
	if id.IsZero() {
		return a.With(TagID, nil)
	}
	return a.With(TagID, id[:])
}

// IsZero reports whether the id is not known.
func (id MessageID) IsZero() bool { return id == MessageID{} }

// AppendTo appends the text form.
func (id MessageID) AppendTo(dst []byte) []byte {
	dst = hex.AppendEncode(dst, id[:4])
	for at := 4; at < 10; at += 2 {
		dst = hex.AppendEncode(append(dst, '-'), id[at:at+2])
	}
	return hex.AppendEncode(append(dst, '-'), id[10:])
}

func (id MessageID) String() string { return string(id.AppendTo(make([]byte, 0, MessageIDTextSize))) }
