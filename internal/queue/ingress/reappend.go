package ingress

import (
	"slices"
	"time"
)

// Records that cannot leave stay in the WAL, and the checkpoint stands before them. So
// that the WAL does not keep everything behind them, they are appended to it again now
// and then, and their old places count as done: order is not promised. A copy comes back
// like any other record that was accepted. One that could not be read keeps its place.

// moving is the work of appending again.
type moving struct {
	every   int64          // bytes accepted between two times, besides twice what waits
	until   uint64         // records accepted before this seq are appended again
	left    []*destination // that still have such
	busy    bool
	at      time.Time // not before
	doubted int64     // accept time of the newest record whose append failed, and may have left a copy; Unix ms
	yields  time.Time // until when commits go first, since a hand-on failed: a partition may take its records
	taken   int64     // bytes taken from the WAL since the last time
	runs    int       // the fewest that waited in the WAL since the last time
	joining bool      // only short runs are appended again, to save memory
}

// missed has records of a failed flight follow those that were appended again while it was under way.
// Else the one that probes a dead owner, again and again, would keep the checkpoint where it is.
func (s *scheduler) missed(f *flight) {
	m := &s.moving
	if s.leaving() { // no survey finds a record that is on such a flight whenever it looks
		m.until, m.joining = s.track.frontier, false
	}
	if f.items[0].seq < m.until && !slices.Contains(m.left, f.from) {
		m.left = append(m.left, f.from)
	}
}

// waits reports whether its records may not leave for a while.
func (d *destination) waits() bool { return d.stuck || !d.well() }

// survey is what the dispatcher looks for in all its destinations, once a second while
// it has any work.
type survey struct {
	at           time.Time // of the next one
	oldest       int64     // accept time of the oldest record not done, Unix ms; 0 = none
	runs         int       // queued, of records in the WAL only
	destinations int
}

// look takes a survey, if it is time for one.
func (s *scheduler) look(now time.Time) {
	if s.track.open == 0 {
		s.survey.oldest, s.survey.runs = 0, 0
	}
	if now.Before(s.survey.at) {
		return
	}
	v := survey{at: now.Add(surveyEvery)}
	waits, stuck := int64(0), []*destination(nil)
	older := func(at int64) {
		if v.oldest == 0 || at < v.oldest {
			v.oldest = at
		}
	}
	for name, t := range s.topics {
		idle := true
		for _, d := range t.destinations {
			if d.queue.len() > 0 {
				v.runs += d.queue.runs
				waits += d.queue.bytes
				older(d.queue.first().at)
				if d.waits() {
					stuck = append(stuck, d)
				}
			}
			idle = idle && d.queue.len() == 0 && d.home == nil && d.away == nil && d.hung == 0 && !d.reading
		}
		v.destinations += len(t.destinations)
		if s.refresh(t); idle && t.view == nil {
			v.destinations -= len(t.destinations)
			delete(s.topics, name)
			s.report.metrics.forget(name)
		}
	}
	for _, f := range s.load.flights {
		older(f.oldest)
	}
	s.survey = v
	m := &s.moving
	m.runs = min(m.runs, v.runs)
	switch {
	case len(m.left) > 0 || len(stuck) == 0:
	case s.leaving() || m.taken > m.every+2*waits:
		m.until, m.left, m.taken, m.runs, m.joining = s.track.frontier, stuck, 0, v.runs, false
	case v.runs >= s.bounds.runs || v.runs > s.bounds.runs/2 && v.runs > m.runs+s.bounds.runs/4:
		m.until, m.left, m.runs, m.joining = s.track.frontier, stuck, v.runs, true
		for _, d := range stuck {
			d.queue.shortFirst()
		}
	}
}

// leaving reports whether what waits goes to another node, for this one is not to come back.
func (s *scheduler) leaving() bool { return s.leaves != nil && s.leaves() }

// move returns the next records to be appended to the WAL again, of one destination after
// the other, so that the copies of each lie side by side. Between two such turns the disk is
// left to producers for a few times what the last one took.
func (s *scheduler) move(now time.Time) *flight {
	m, o := &s.moving, s.owners[0]
	if m.busy || now.Before(m.at) || o.full() {
		return nil
	}
	f, records, bytes := &flight{owner: o, move: true, handOn: s.leaving()}, uint64(0), int64(0)
	for len(m.left) > 0 && records < readRecords && bytes < readBytes {
		d := m.left[len(m.left)-1]
		if !d.waits() || d.queue.len() == 0 || d.queue.first().seq >= m.until || m.joining && d.queue.first().long() {
			m.left = m.left[:len(m.left)-1]
			continue
		}
		fits := 1 + (readBytes-bytes)*int64(d.queue.first().n)/d.queue.first().bytes
		it := d.queue.pop(min(readRecords-records, uint64(fits)))
		f.items = append(f.items, it)
		records, bytes = records+it.n, bytes+it.bytes
		s.schedule(d, now)
	}
	if m.busy = len(f.items) > 0; m.busy {
		return f
	}
	return nil
}

// lost notes records that could not be read. Next time the last of them come first.
func (s *scheduler) lost(it item, now time.Time) {
	s.retryAt, s.progress.exemptAll = now.Add(unreadableRetry), true
	s.unread = append([]item{it}, s.unread...)
}

// lose ends records that were set aside.
func (s *scheduler) lose(damaged []item) {
	for _, it := range damaged {
		for i := range it.n {
			s.track.done(it.seq + i)
		}
		s.report.metrics.damaged.Add(float64(it.n))
	}
}

// retry returns records that a turn had no room for, or else those that could not be read, to be tried again.
func (s *scheduler) retry(now time.Time) *flight {
	if rest := s.rest; len(rest) > 0 {
		s.rest = nil
		return s.started(&flight{owner: s.owners[0], buffers: buffers{items: rest}}, now)
	}
	if len(s.unread) == 0 || now.Before(s.retryAt) {
		return nil
	}
	f := &flight{owner: s.owners[0], again: true, buffers: buffers{items: s.unread}}
	s.unread = nil
	return s.started(f, now)
}

// turned takes the result of a turn at the WAL.
func (s *scheduler) turned(r *result, now time.Time) {
	f := r.flight
	if f.move {
		s.moving.busy = false
	}
	if f.move && !f.handOn { // a node that leaves has no producers to leave its disk to
		s.moving.at = now.Add(restFactor * now.Sub(f.launched))
	}
	if r.err != nil {
		s.moving.left = nil // the checkpoint stands a while longer
		s.moving.yields = now.Add(commitBudget)
		for _, it := range r.got {
			s.moving.doubted = max(s.moving.doubted, it.at)
		}
		s.report.warn("produce dispatcher: records that wait could not be appended to a WAL again", "", "another_node", f.handOn, "err", r.err)
	}
	if f.from == nil {
		s.mixed(r, now)
		return
	}
	back := make([]item, 0, len(r.got)+len(r.rest))
	for _, it := range r.got {
		if it.rec == nil {
			s.lost(it, now)
			continue
		}
		it.rec.reread = true
		s.addMemory(it.rec)
		back = append(back, it)
	}
	for _, it := range r.rest {
		if it.rec != nil {
			s.addMemory(it.rec)
		}
		back = append(back, it)
	}
	f.from.reading = false
	s.putBack(f.from, back, now)
}

// readOn returns a turn at the WAL for the records from the frontier to seq to: what came
// faster than it was dispatched, or is left of an earlier process.
func (s *scheduler) readOn(to uint64, now time.Time) *flight {
	s.load.ahead = true
	n := min(to-s.track.frontier, readRecords)
	return s.started(&flight{owner: s.owners[0], ahead: true, buffers: buffers{items: []item{{seq: s.track.frontier, n: n}}}}, now)
}

// mixed takes records of any destinations: those at the frontier, some that could not be
// read before, and some that were appended to the WAL again, if that succeeded.
func (s *scheduler) mixed(r *result, now time.Time) {
	ahead, moved := r.flight.ahead, r.flight.move && r.err == nil
	switch {
	case ahead:
		s.load.ahead = false // the rest is read next time
	case !r.flight.again:
		for _, it := range r.rest {
			if it.rec != nil { // memory does not count it since the flight left
				s.addMemory(it.rec)
				s.leave(&it)
			}
			s.rest = append(s.rest, it)
		}
	case len(r.rest) > 0:
		s.unread = append(r.rest, s.unread...)
		s.retryAt = now // unless some could not be read again
	}
	s.lose(r.damaged)
	for _, it := range r.got {
		switch {
		case it.rec == nil:
			for n := it.n; ahead && n > 0; n-- {
				s.track.take()
			}
			s.lost(it, now)
		case ahead:
			if it.seq < s.ownFrom {
				s.progress.of(it.rec.identity()).recovered.add(amount{1, it.bytes})
			}
			s.place(s.track.take(), it.rec, true, now)
		case moved:
			s.addMemory(it.rec)
			s.done(it)
		default:
			s.enqueue(it.seq, it.rec, now)
		}
	}
}
