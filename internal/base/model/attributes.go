package model

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"iter"
)

// Tag identifies a message attribute. Its high five bits are a number, and the low three are flags.
// The flags let a reader handle an attribute that it does not know.
type Tag uint8

const (
	// tagRequired stops a reader that does not know the attribute. Without it, the reader passes it on.
	tagRequired Tag = 1 << iota
	// tagUser marks a value that the producer gives verbatim. It shares the payload's size limit, and
	// is compared like the payload when an idempotency key is used again.
	tagUser
	// tagLocal keeps the attribute in its cluster: a remote child does not send it, and a batch from
	// another cluster may not have it. Any producer can send such a batch, so set this flag on a value
	// that the server vouches for.
	tagLocal

	tagNumberShift = 3
)

// The attributes. Numbers are consecutive, and a released tag never changes.
const (
	TagHeaders  Tag = 0<<tagNumberShift | tagUser                // the producer's headers
	TagTrace    Tag = 1 << tagNumberShift                        // trace context, as headers; it may differ from retry to retry
	TagID       Tag = 2<<tagNumberShift | tagLocal               // the id, where DeriveMessageID would give another
	TagSent     Tag = 3<<tagNumberShift | tagLocal               // the send time, where the commit time will not do
	TagDue      Tag = 4<<tagNumberShift | tagLocal | tagRequired // the time before which nobody gets the message
	TagTTL      Tag = 5<<tagNumberShift | tagRequired            // the time to live, and when it starts
	TagDead     Tag = 6<<tagNumberShift | tagLocal               // where a dead letter comes from, and why
	TagSystem   Tag = 7<<tagNumberShift | tagLocal               // what a front end notes, such as the sender, as headers
	TagSchedule Tag = 8<<tagNumberShift | tagLocal | tagRequired // what the record means to its partition's schedule
)

// knownTags has a row for each attribute, in the order of their numbers.
var knownTags = []struct {
	tag   Tag
	valid func(value []byte) bool // nil = any bytes
}{
	{TagHeaders, validHeaders},
	{TagTrace, validHeaders},
	{TagID, func(v []byte) bool { return len(v) == len(MessageID{}) }},
	{TagSent, validTime},
	{TagDue, validTime},
	{TagTTL, validTTL},
	{TagDead, validDeadLetter},
	{TagSystem, validHeaders},
	{TagSchedule, func([]byte) bool { return false }}, // set at commit, never at accept
}

func (t Tag) number() int { return int(t >> tagNumberShift) }

// Bounds of a message with attributes, in bytes.
const (
	UserBytesMax            = PayloadBytesMax + 4<<10 // payload and user attributes, with room for their tags and lengths
	ServerAttributeBytesMax = 16 << 10                // all other attributes
)

// Attributes are the tagged values of a message, or nil if it has none. Each is a tag, a uvarint
// length and the value, in ascending order of tag numbers. The WAL, the partition log and the node
// RPCs all hold these same bytes, and check them with ParseAttributes.
type Attributes []byte

type attribute struct {
	tag            Tag
	value, encoded []byte
}

// all yields the attributes up to the end of a, or up to one that is cut short.
func (a Attributes) all() iter.Seq[attribute] {
	return func(yield func(attribute) bool) {
		for rest := a; len(rest) > 0; {
			size, n := binary.Uvarint(rest[1:])
			if n <= 0 || size > uint64(len(rest)-1-n) {
				return
			}
			end := 1 + n + int(size)
			if !yield(attribute{Tag(rest[0]), rest[1+n : end : end], rest[:end]}) {
				return
			}
			rest = rest[end:]
		}
	}
}

// ParseAttributes checks encoded attributes and returns them without copying. The error is a
// *FormatError for a required attribute that this release does not know, and otherwise ErrCorrupt.
func ParseAttributes(b []byte) (Attributes, error) {
	if len(b) == 0 {
		return nil, nil
	}
	size, last := 0, -1
	for at := range Attributes(b).all() {
		n := at.tag.number()
		if n <= last {
			break
		}
		if n >= len(knownTags) && at.tag&tagRequired != 0 {
			return nil, &FormatError{Kind: "message attribute", Found: n, Reads: len(knownTags) - 1}
		}
		size, last = size+len(at.encoded), n
	}
	if size != len(b) {
		return nil, fmt.Errorf("%w attributes: cut short or out of order at byte %d", ErrCorrupt, size)
	}
	return b, nil
}

// Get returns the value of an attribute, or nil if there is none. The value aliases a.
func (a Attributes) Get(tag Tag) []byte {
	for at := range a.all() {
		if at.tag == tag {
			return at.value
		}
	}
	return nil
}

// With returns a copy of a in which the attribute has the value. A nil value removes the attribute.
func (a Attributes) With(tag Tag, value []byte) Attributes {
	var out, later Attributes
	for at := range a.all() {
		if at.tag.number() < tag.number() {
			out = append(out, at.encoded...)
		} else if at.tag.number() > tag.number() {
			later = append(later, at.encoded...)
		}
	}
	if value != nil {
		out = append(binary.AppendUvarint(append(out, byte(tag)), uint64(len(value))), value...)
	}
	return append(out, later...)
}

// Remote returns the attributes that travel to another cluster. It copies only if there are others.
func (a Attributes) Remote() Attributes {
	out := a
	for at := range a.all() {
		if at.tag&tagLocal != 0 {
			out = out.With(at.tag, nil)
		}
	}
	return out
}

// UnmarshalText decodes the form that attributes have in JSON, which is base64.
func (a *Attributes) UnmarshalText(text []byte) error {
	b, err := base64.StdEncoding.AppendDecode(nil, text)
	if err == nil {
		*a, err = ParseAttributes(b)
	}
	return err
}

// CheckAttributes checks the attributes of a message that is about to be accepted. It is stricter than
// ParseAttributes: every attribute must be known and valid, and all must be within their bounds.
func (c *Content) CheckAttributes() error {
	if _, err := ParseAttributes(c.Attrs); err != nil {
		return fmt.Errorf("%w: attributes are malformed, or need a newer release", ErrInvalid)
	}
	user := 0
	for at := range c.Attrs.all() {
		switch n := at.tag.number(); {
		case n >= len(knownTags) || knownTags[n].tag != at.tag:
			return fmt.Errorf("%w: attribute %d is unknown to this release", ErrInvalid, n)
		case knownTags[n].valid != nil && !knownTags[n].valid(at.value):
			return fmt.Errorf("%w: attribute %d has an invalid value", ErrInvalid, n)
		case at.tag&tagUser != 0:
			user += len(at.encoded)
		}
	}
	if n := user + len(c.Payload); n > UserBytesMax {
		return fmt.Errorf("%w: payload and attributes of %d bytes, at most %d", ErrTooLarge, n, UserBytesMax)
	}
	if n := len(c.Attrs) - user; n > ServerAttributeBytesMax {
		return fmt.Errorf("%w: server attributes of %d bytes, at most %d", ErrTooLarge, n, ServerAttributeBytesMax)
	}
	return nil
}
