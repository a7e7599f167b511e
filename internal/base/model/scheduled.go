package model

import (
	"encoding/binary"
	"math"
)

// DelayMSMax bounds the delay of a message and the default delay of a topic: a year, leap day included.
const DelayMSMax int64 = 366 * 24 * 3_600_000

// Delay says when a producer wants a message delivered. The zero value leaves that to the topic's DelayMS.
type Delay struct {
	For, Until bool  // at most one of them is set
	MS         int64 // For: milliseconds from now; Until: a Unix time in milliseconds
}

// MarkKind is what a record means to its partition's schedule. The numbers are stored.
type MarkKind uint8

// The kinds. Only the records of the first two are messages that consumers see.
const (
	Unmarked         MarkKind = iota
	Released                  // the copy of a scheduled message that came due
	Scheduled                 // a message that waits for its due time
	ScheduledInOrder          // the same, and no later message of its ordered topic may overtake it
	Cancelled                 // its idempotency key is that of a cancelled message
	SchedulePurged            // every message that was scheduled before it is dropped
)

// Mark is the value of TagSchedule. Only a partition's leader sets it, and it has a meaning only in that
// partition's log.
type Mark struct {
	Kind MarkKind
	// Replaces is the offset of the record that this one ends, and First the offset at which its message
	// was first stored. Both are -1 if it ends none.
	Replaces, First int64
}

// WithMark returns a copy of a with the mark: a byte for the kind and, if it replaces a record, the two
// offsets as uvarints.
func (a Attributes) WithMark(m Mark) Attributes {
	var buf [1 + 2*binary.MaxVarintLen64]byte
	v := append(buf[:0], byte(m.Kind))
	if m.Replaces >= 0 {
		v = binary.AppendUvarint(binary.AppendUvarint(v, uint64(m.Replaces)), uint64(m.First))
	}
	return a.With(TagSchedule, v)
}

// Mark returns the record's mark. Its kind is Unmarked if there is none.
func (a Attributes) Mark() Mark {
	m := Mark{Replaces: -1, First: -1}
	if len(a) == 0 {
		return m
	}
	v := a.Get(TagSchedule)
	if len(v) == 0 {
		return m
	}
	m.Kind = MarkKind(v[0])
	if replaces, n := binary.Uvarint(v[1:]); n > 0 && replaces < math.MaxInt64 {
		if first, k := binary.Uvarint(v[1+n:]); k > 0 && first <= replaces {
			m.Replaces, m.First = int64(replaces), int64(first)
		}
	}
	return m
}

// Hidden reports whether the record belongs to the schedule. Consumers, replays and children pass over it.
func (a Attributes) Hidden() bool { return len(a) > 0 && a.Mark().Kind > Released }

// FirstOffset returns the offset that the message's producer was told. It differs from Offset if the
// message was scheduled (Q-10b).
func (m *Message) FirstOffset() int64 {
	if first := m.Attrs.Mark().First; first >= 0 {
		return first
	}
	return m.Offset
}
