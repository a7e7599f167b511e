// Package schedule keeps track of the scheduled messages of one partition. They are hidden records of the
// partition's log, and a Schedule is a function of that log. See DESIGN.md.
package schedule

import (
	"github.com/narad-mq/narad/internal/base/bitset"
	"github.com/narad-mq/narad/internal/base/model"
)

// Schedule knows which records wait for their due time. It has no clock, goroutine or lock, and its only
// I/O is to its scratch file.
type Schedule struct {
	next    int64      // the first offset that Apply has not seen
	pending bitset.Set // the records that wait
	index   index      // has an entry for each of them, except between Take and Return; other entries are stale
	taken   bool       // Take has run since the last Reset
	paused  int64      // nothing is due before this time

	inOrder bitset.Set // the pending records of kind ScheduledInOrder
	lastDue int64      // the latest due time of those
}

// New returns an empty schedule for a log in which no record below from is pending.
func New(from int64, file Scratch) *Schedule { return &Schedule{next: from, index: newIndex(file)} }

// Next returns the offset of the first record that the schedule has not seen.
func (s *Schedule) Next() int64 { return s.next }

// Len returns the number of messages that wait.
func (s *Schedule) Len() int64 { return s.pending.Len() }

// Pending reports whether the record at offset waits for its due time.
func (s *Schedule) Pending(offset int64) bool { return s.pending.Has(offset) }

// Start returns the offset from which the log must be kept and read to build this schedule again.
func (s *Schedule) Start() int64 { return min(s.next, s.pending.Next(0)) }

// Offsets returns the offsets of the first pending records at or after from, at most limit.
func (s *Schedule) Offsets(from int64, limit int) (offsets []int64) {
	for x := s.pending.Next(from); x != bitset.None && len(offsets) < limit; x = s.pending.Next(x + 1) {
		offsets = append(offsets, x)
	}
	return offsets
}

// Apply takes account of a committed record. Records must come in the order of the log, and those below
// Next are ignored. It returns the record's mark, or the zero Mark if it was ignored.
func (s *Schedule) Apply(offset int64, c *model.Content) model.Mark {
	if offset < s.next {
		return model.Mark{}
	}
	s.next = offset + 1
	m := c.Attrs.Mark()
	if m.Replaces >= 0 {
		s.Drop(m.Replaces)
	}
	switch m.Kind {
	case model.SchedulePurged:
		s.Reset(s.next)
	case model.Scheduled, model.ScheduledInOrder:
		e := Entry{Due: c.Attrs.DueAt(), First: m.First, Offset: offset, Size: int64(c.Size())}
		if e.First < 0 {
			e.First = offset
		}
		s.pending.Add(offset)
		s.index.push(e)
		if m.Kind == model.ScheduledInOrder {
			s.inOrder.Add(offset)
			s.lastDue = max(s.lastDue, e.Due)
		}
	}
	return m
}

// SkipTo tells the schedule that it has seen every record below offset that can be read.
func (s *Schedule) SkipTo(offset int64) { s.next = max(s.next, offset) }

// Drop forgets a pending record, and reports whether there was one.
func (s *Schedule) Drop(offset int64) bool {
	if s.pending.Remove(offset, offset+1) == 0 {
		return false
	}
	if s.inOrder.Remove(offset, offset+1); s.inOrder.Len() == 0 {
		s.lastDue = 0
	}
	if s.pending.Len() == 0 {
		s.index.clear()
	}
	return true
}

// Reset empties the schedule, which continues with the record at from.
func (s *Schedule) Reset(from int64) {
	s.index.clear()
	*s = Schedule{next: from, index: s.index}
}

// Compact frees the parts of the index that hold only stale entries.
func (s *Schedule) Compact() { s.index.dropBelow(s.Start()) }

// LastInOrder returns the latest due time of the messages that no later message may overtake, or 0 if none waits.
func (s *Schedule) LastInOrder() int64 { return s.lastDue }

// NextDue returns a time before which no message is due. ok is false if the index is empty.
func (s *Schedule) NextDue() (at int64, ok bool) {
	e, ok := s.index.peek()
	return max(e.Due, s.paused), ok
}

// Pause makes all messages wait until the given time at least. They keep their order.
func (s *Schedule) Pause(until int64) { s.paused = until }

// Take removes entries that are due at now from the index, and returns those of pending records in the order
// of their delivery. It stops after the given number of entries, or once their records have the given size.
// The records stay pending: the caller commits records that replace them, or calls Return.
//
// After an error the schedule is reset to its Start, and has to see the log again.
func (s *Schedule) Take(now int64, entries int, bytes int64) (due []Entry, err error) {
	s.taken = true
	for e, ok := s.index.peek(); ok && max(e.Due, s.paused) <= now && entries > 0 && bytes > 0; e, ok = s.index.peek() {
		if err := s.index.pop(); err != nil {
			s.Reset(s.Start())
			return nil, err
		}
		if entries--; s.pending.Has(e.Offset) {
			due, bytes = append(due, e), bytes-e.Size
		}
	}
	return due, nil
}

// Return puts the entries that Take returned back, as far as their records are still pending. After a Reset
// it does nothing, because Apply gives those records new entries.
func (s *Schedule) Return(entries []Entry) {
	if !s.taken {
		return
	}
	for _, e := range entries {
		if s.pending.Has(e.Offset) {
			s.index.push(e)
		}
	}
}
