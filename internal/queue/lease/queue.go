package lease

import (
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
)

// stretch is a range of consecutive offsets that are available again and have the
// same delivery count.
type stretch struct {
	model.Run
	count int // deliveries of each
	// after delays their delivery until every record below this offset has been
	// delivered. 0 = no delay.
	after int64
}

// queue holds the records that were leased and are available again, in delivery
// order.
type queue struct {
	buf  []stretch
	head int   // buf[:head] is free
	size int64 // offsets in the queue
}

func (q *queue) live() []stretch { return q.buf[q.head:] }

// pop removes and returns the first offset.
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

// pushBack appends s to the queue.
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

// pushFront puts s at the front, merging it with the first stretch if that
// continues s.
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

// cut removes the offsets in [from, to) and calls f, if not nil, with each removed
// stretch.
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

// shrink frees capacity that is well above what the queue needs.
func (q *queue) shrink() {
	if cap(q.buf) > 2*len(q.live())+keptEntries {
		q.buf, q.head = slices.Clone(q.live()), 0
	}
}

// without returns what is left of s without one of its offsets.
func (s stretch) without(offset int64) (rest []stretch) {
	below, above := s, s
	if below.End = offset; below.Start < below.End {
		rest = append(rest, below)
	}
	if above.Start = offset + 1; above.Start < above.End {
		rest = append(rest, above)
	}
	return rest
}

// delete removes one offset, and reports whether it was in the queue.
func (q *queue) delete(offset int64) bool {
	for i := q.head; i < len(q.buf); i++ {
		if s := &q.buf[i]; s.Start <= offset && offset < s.End {
			q.buf = slices.Replace(q.buf, i, i+1, s.without(offset)...)
			q.size--
			return true
		}
	}
	return false
}
