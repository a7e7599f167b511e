package model

import (
	"encoding/binary"
	"math"
)

// DeadLetter is the value of TagDead: where a dead letter comes from, and why it died.
type DeadLetter struct {
	Topic       string
	Incarnation Incarnation
	Partition   int
	Offset      int64
	Deliveries  int
	DiedAt      int64 // Unix milliseconds
	Reason      string
}

// WithDeadLetter returns a copy of a that is marked as a dead letter. It has no due time and no TTL,
// which would also apply in the dead-letter topic. With(TagDead, nil) removes the mark.
//
// The value is partition, offset, deliveries and time as uvarints, and then topic, incarnation and
// reason, each after its uvarint length.
func (a Attributes) WithDeadLetter(d DeadLetter) Attributes {
	var v []byte
	for _, n := range [...]int64{int64(d.Partition), d.Offset, int64(d.Deliveries), d.DiedAt} {
		v = binary.AppendUvarint(v, uint64(n))
	}
	v = appendSized(appendSized(appendSized(v, d.Topic), d.Incarnation), d.Reason)
	return a.With(TagDue, nil).With(TagTTL, nil).With(TagDead, v)
}

// DeadLetter returns the dead-letter data, if the message has any.
func (a Attributes) DeadLetter() (DeadLetter, bool) { return decodeDeadLetter(a.Get(TagDead)) }

func decodeDeadLetter(v []byte) (DeadLetter, bool) {
	numbers := [...]uint64{math.MaxInt32, math.MaxInt64, math.MaxInt32, timeMax} // first their bounds
	for i, limit := range numbers {
		n, size := binary.Uvarint(v)
		if size <= 0 || n > limit {
			return DeadLetter{}, false
		}
		numbers[i], v = n, v[size:]
	}
	topic, v, _ := cutSized(v)
	incarnation, v, _ := cutSized(v)
	reason, v, ok := cutSized(v)
	if !ok || len(v) > 0 {
		return DeadLetter{}, false
	}
	return DeadLetter{
		Topic: string(topic), Incarnation: Incarnation(incarnation), Partition: int(numbers[0]), Offset: int64(numbers[1]),
		Deliveries: int(numbers[2]), DiedAt: int64(numbers[3]), Reason: string(reason),
	}, true
}

func validDeadLetter(v []byte) bool {
	_, ok := decodeDeadLetter(v)
	return ok
}
