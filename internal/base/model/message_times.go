package model

import (
	"cmp"
	"encoding/binary"
)

// All times here are Unix milliseconds, and are stored as 8 bytes, big-endian.

// Bounds of expiry.
const (
	TTLMaxMS    = 365 * 24 * 3600 * 1000 // of a message's time to live, and of a topic's max_age_ms
	MaxAgeMSMin = 60_000
)

// timeMax bounds a stored time, so that adding a duration to it cannot overflow.
const timeMax = 1 << 48

func validTime(v []byte) bool { return len(v) == 8 && binary.BigEndian.Uint64(v) < timeMax }

func (a Attributes) time(tag Tag) int64 {
	if v := a.Get(tag); validTime(v) {
		return int64(binary.BigEndian.Uint64(v))
	}
	return 0
}

func (a Attributes) withTime(tag Tag, at int64) Attributes {
	if at <= 0 {
		return a.With(tag, nil)
	}
	return a.With(tag, binary.BigEndian.AppendUint64(nil, uint64(at)))
}

// SentAt returns the stored send time, or 0.
func (a Attributes) SentAt() int64 { return a.time(TagSent) }

// WithSentAt returns a copy of a with the send time. 0 removes it.
func (a Attributes) WithSentAt(at int64) Attributes { return a.withTime(TagSent, at) }

// SentAt returns when the message was sent. Without a stored send time, that is its commit time.
func (m *Message) SentAt() int64 { return cmp.Or(m.Attrs.SentAt(), m.CommittedAt) }

// DueAt returns the time before which nobody gets the message, or 0.
func (a Attributes) DueAt() int64 { return a.time(TagDue) }

// WithDueAt returns a copy of a with the due time, before which its TTL does not start. 0 removes the
// due time, and leaves the TTL as it is.
func (a Attributes) WithDueAt(at int64) Attributes { return a.withTime(TagDue, at).StartTTL(at) }

// A TTL is stored as its length and the time from which it counts.
func validTTL(v []byte) bool {
	return len(v) == 16 && binary.BigEndian.Uint64(v)-1 < TTLMaxMS && validTime(v[8:])
}

func (a Attributes) ttl() (ms, from int64) {
	if v := a.Get(TagTTL); validTTL(v) {
		return int64(binary.BigEndian.Uint64(v)), int64(binary.BigEndian.Uint64(v[8:]))
	}
	return 0, 0
}

func (a Attributes) withTTL(ms, from int64) Attributes {
	return a.With(TagTTL, binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, uint64(ms)), uint64(from)))
}

// WithTTL returns a copy of a with a time to live. It counts from the due time or from StartTTL, which
// the ingress calls at accept. 0 removes it.
func (a Attributes) WithTTL(ms int64) Attributes {
	if ms == 0 {
		return a.With(TagTTL, nil)
	}
	return a.withTTL(ms, a.DueAt())
}

// StartTTL returns attributes whose TTL, if they have one, starts no earlier than at.
func (a Attributes) StartTTL(at int64) Attributes {
	if ms, from := a.ttl(); ms != 0 && at > from {
		return a.withTTL(ms, at)
	}
	return a
}

// ExpiresAt returns the time from which the TTL forbids a delivery, or 0 if there is no TTL.
func (a Attributes) ExpiresAt() int64 {
	ms, from := a.ttl()
	return from + ms
}

// Carried returns the message's content with its id and send time fixed, so that they survive a commit
// under another dedup id or to another partition. Storing it needs DataFormat3.
func (m *Message) Carried() Content {
	c := m.Content
	c.Attrs = c.Attrs.WithID(m.ID).WithSentAt(m.SentAt())
	if c.Attrs.Get(TagSchedule) != nil {
		c.Attrs = c.Attrs.With(TagSchedule, nil)
	}
	return c
}

// Fresh returns the attributes of a new message that is made from this one, such as a fan-out copy: it
// gets an id and a send time of its own, and is due. Fresh copies only if something changes.
func (a Attributes) Fresh() Attributes {
	out := a
	for at := range a.all() {
		if at.tag == TagID || at.tag == TagSent || at.tag == TagDue || at.tag == TagSchedule {
			out = out.With(at.tag, nil)
		}
	}
	return out
}
