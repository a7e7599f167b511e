package lease

import (
	"slices"
	"strings"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

// note is the history of a record that came back from a consumer, or is dying. While
// the record is leased, its lease has the current count and marks.
type note struct {
	reason  string
	count   int
	firstAt int64  // Unix ms
	until   int64  // the end of its delay
	delay   uint64 // id of the deadline that ends its delay; 0 = not delayed
	diedAt  int64  // Unix ms
	ticket  uint64
	nacks   uint8
	marks   model.LeaseMarks
	cause   model.DeathCause
}

// note returns the note of an offset, which it creates if necessary.
func (t *Table) note(offset int64) *note {
	n := t.notes[offset]
	if n == nil {
		if t.notes == nil {
			t.notes = make(map[int64]*note)
		}
		n = new(note)
		t.notes[offset], t.notedBelow = n, max(t.notedBelow, offset+1)
	}
	return n
}

// forget drops the note of an offset that is neither delayed nor dying.
func (t *Table) forget(offset int64) {
	if offset < t.notedBelow {
		delete(t.notes, offset)
	}
}

// forgetBelow drops the notes below an offset, with their delays and deaths.
func (t *Table) forgetBelow(end int64) {
	for offset, n := range t.notes {
		if offset < end {
			t.cancelDelay(n)
			delete(t.notes, offset)
		}
	}
	t.dying.trim(end)
}

// nack places a record whose lease l was just dropped, and reports whether it is
// available at once.
func (t *Table) nack(now int64, l lease, s model.Settlement) bool {
	offset, delay := s.Handle.Offset, s.After
	n := t.note(offset)
	if n.reason != s.Reason {
		n.reason = strings.Clone(s.Reason) // it may be part of a request's buffer
	}
	if s.Dead && t.caps.DeadLetters {
		n.count, n.firstAt, n.marks = l.count, l.firstAt, l.marks
		t.kill(now, offset, model.DiedRejected)
		return false
	}
	if steps := t.caps.Backoff; !s.Timed && len(steps) > 0 {
		delay = time.Duration(steps[min(int(n.nacks), len(steps)-1)]) * time.Millisecond
		n.nacks = min(n.nacks+1, model.BackoffStepsMax)
	}
	t.changed(offset)
	return t.giveBack(now, offset, l, delay)
}

// giveBack places a record whose lease l ended without an ack, and reports whether it
// is available at once.
func (t *Table) giveBack(now, offset int64, l lease, delay time.Duration) bool {
	n := t.note(offset)
	n.count, n.firstAt, n.marks = l.count, l.firstAt, l.marks
	switch {
	case l.marks&model.DiesLate == 0 && t.dies(now, offset, l.count):
		return false
	case delay > 0:
		t.delay(offset, n, later(now, delay))
		return false
	}
	t.waiting.pushBack(single(offset, l.count, t.hwm))
	return true
}

// undo drops a lease that no consumer saw, and returns the deliveries before it.
func (t *Table) undo(offset int64, l lease) (count int) {
	t.drop(offset)
	t.changed(offset)
	if l.count <= 1 {
		t.forget(offset)
		return 0
	}
	n := t.note(offset)
	n.count, n.firstAt = l.count-1, l.firstAt
	return n.count
}

// delay holds back an offset that is in no state.
func (t *Table) delay(offset int64, n *note, until int64) {
	t.dueID++
	n.until, n.delay = until, t.dueID
	t.delayed++
	if len(t.retries) > 2*t.delayed {
		t.retries = slices.DeleteFunc(t.retries, func(d deadline) bool { return t.delayedBy(d) == nil })
		t.retries.fix()
	}
	t.retries.push(deadline{expires: until, offset: offset, id: n.delay})
}

// cancelDelay ends the delay of a record, if it has one, and leaves it in no state.
func (t *Table) cancelDelay(n *note) {
	if n.delay != 0 {
		n.until, n.delay = 0, 0
		t.delayed--
	}
}

// delayedBy returns the note of the record whose delay ends with d, or nil if d is stale.
func (t *Table) delayedBy(d deadline) *note {
	if n := t.notes[d.offset]; n != nil && n.delay == d.id {
		return n
	}
	return nil
}

// endDelays makes the records available whose retry is due.
func (t *Table) endDelays(now int64) {
	for len(t.retries) > 0 && t.retries[0].expires <= now {
		d := t.retries.pop()
		if n := t.delayedBy(d); n != nil {
			t.cancelDelay(n)
			t.waiting.pushBack(single(d.offset, n.count, t.hwm))
			t.noteExpiration(d.expires)
		}
	}
}

// nextRetry returns when the first delay ends.
func (t *Table) nextRetry() (at int64, ok bool) {
	for len(t.retries) > 0 {
		if t.delayedBy(t.retries[0]) != nil {
			return t.retries[0].expires, true
		}
		t.retries.pop()
	}
	return 0, false
}

// Retrying returns the number of records that wait for the time of their retry.
func (t *Table) Retrying() int { return t.delayed }
