package lease

import (
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
)

// stretch is consecutive offsets that are free again and have been handed out equally
// often.
type stretch struct {
	model.Run
	count int // deliveries of each
	// after: they are handed out once every record below it has been. 0 = at once.
	after int64
}

// queue is the records that were leased and are free again, in the order in which they
// are handed out.
type queue struct {
	buf  []stretch
	head int   // buf[:head] is free
	size int64 // offsets in the queue
}

func (q *queue) live() []stretch { return q.buf[q.head:] }

// pop takes the first offset out.
func (q *queue) pop() (offset int64, count int) {
	s := &q.buf[q.head]
	offset, count = s.Start, s.count
	q.size--
	if s.Start++; s.Start == s.End {
		q.head++
	}
	if q.head == len(q.buf) {
		q.buf, q.head = q.buf[:0], 0
	}
	return offset, count
}

// pushBack puts s behind the others.
func (q *queue) pushBack(s stretch) {
	if len(q.buf) == cap(q.buf) && q.head > len(q.buf)/2 {
		q.buf, q.head = append(q.buf[:0], q.live()...), 0
	}
	q.buf = append(q.buf, s)
	q.size += s.End - s.Start
}

// joins reports whether t continues s.
func (s stretch) joins(t stretch) bool {
	return s.End == t.Start && s.count == t.count && s.after == t.after
}

// pushFront puts s before the others, as one with the first when that continues it.
func (q *queue) pushFront(s stretch) {
	q.size += s.End - s.Start
	if q.head < len(q.buf) && s.joins(q.buf[q.head]) {
		q.buf[q.head].Start = s.Start
		return
	}
	if q.head == 0 {
		q.head = len(q.buf) + 1
		q.buf = append(make([]stretch, q.head, 2*q.head), q.buf...)
	}
	q.head--
	q.buf[q.head] = s
}

// cut takes the offsets of [from, to) out and calls f, unless it is nil, with each stretch
// of them.
func (q *queue) cut(from, to int64, f func(stretch)) {
	old := q.live()
	*q = queue{}
	for _, s := range old {
		in, rest := s, s
		in.Start, in.End = max(s.Start, from), min(s.End, to)
		if in.Start >= in.End {
			q.pushBack(s)
			continue
		}
		if f != nil {
			f(in)
		}
		if rest.End = in.Start; rest.Start < rest.End {
			q.pushBack(rest)
		}
		if rest.Start, rest.End = in.End, s.End; rest.Start < rest.End {
			q.pushBack(rest)
		}
	}
}

// shrink gives back room that is well above what the queue needs.
func (q *queue) shrink() {
	if cap(q.buf) > 2*len(q.live())+keptEntries {
		q.buf, q.head = slices.Clone(q.live()), 0
	}
}
