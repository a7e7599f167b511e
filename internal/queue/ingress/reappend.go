package ingress

import (
	"slices"
	"time"
)

// Records that cannot be committed stay in the WAL and hold back the checkpoint. To keep the WAL from
// retaining everything after them, the dispatcher re-appends them from time to time and marks the
// originals done; order is not guaranteed. A copy reaches the dispatcher like any newly accepted record.
// An unreadable record stays where it is.

// reappendState tracks the re-appending of waiting records.
type reappendState struct {
	every         int64          // bytes to accept between two rounds, on top of twice the waiting bytes
	until         uint64         // records before this seq are re-appended
	left          []*destination // destinations that still have such records
	busy          bool
	at            time.Time // the next re-append does not start before this time
	maybeCopiedAt int64     // accept time of the newest record whose append failed, and may have left a copy; Unix ms
	yields        time.Time // after a failed forward, commits go first until then: a partition may take the records
	taken         int64     // bytes picked up from the WAL since the last round
	runs          int       // the fewest WAL-only runs seen since the last round
	joining       bool      // only short runs are re-appended, to save memory
}

// includeInReappend adds the records of a failed commit to the re-append round that they missed while in
// flight. Otherwise a record that keeps probing a dead leader would hold back the checkpoint.
func (s *scheduler) includeInReappend(f *task) {
	m := &s.reappend
	if s.leaving() { // the survey would miss a record that is in flight every time it runs
		m.until, m.joining = s.track.frontier, false
	}
	if f.items[0].seq < m.until && !slices.Contains(m.left, f.from) {
		m.left = append(m.left, f.from)
	}
}

// blocked reports whether d's records may have to wait for a while.
func (d *destination) blocked() bool { return d.stuck || !d.healthy() }

// survey summarizes all destinations. The dispatcher takes one every second while it has work.
type survey struct {
	at           time.Time // of the next one
	oldest       int64     // accept time of the oldest record not done, Unix ms; 0 = none
	runs         int       // queued, of records in the WAL only
	destinations int
}

// surveyIfDue takes a survey if one is due. It also drops idle deleted topics and decides whether to start
// a re-append round.
func (s *scheduler) surveyIfDue(now time.Time) {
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
				if d.blocked() {
					stuck = append(stuck, d)
				}
			}
			idle = idle && d.queue.len() == 0 && d.ownCommit == nil && d.reroutedCommit == nil && d.hung == 0 && !d.reading
		}
		v.destinations += len(t.destinations)
		if s.refresh(t); idle && t.view == nil {
			v.destinations -= len(t.destinations)
			delete(s.topics, name)
			s.report.metrics.forget(name)
		}
	}
	for _, f := range s.load.tasks {
		older(f.oldest)
	}
	s.survey = v
	m := &s.reappend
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

// leaving reports whether this node is draining, so that waiting records are forwarded to another node.
func (s *scheduler) leaving() bool { return s.draining != nil && s.draining() }

// nextReappend returns the next re-append task, or nil. It takes one destination after another, so that
// the copies of each are adjacent. Between two such tasks the disk is left to producers for a few times as
// long as the last one took.
func (s *scheduler) nextReappend(now time.Time) *task {
	m, o := &s.reappend, s.owners[0]
	if m.busy || now.Before(m.at) || o.full() {
		return nil
	}
	f, records, bytes := &task{owner: o, reappend: true, forward: s.leaving()}, uint64(0), int64(0)
	for len(m.left) > 0 && records < readRecords && bytes < readBytes {
		d := m.left[len(m.left)-1]
		if !d.blocked() || d.queue.len() == 0 || d.queue.first().seq >= m.until || m.joining && d.queue.first().long() {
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

// noteUnreadable schedules unreadable records for a retry. The most recent failures are retried first.
func (s *scheduler) noteUnreadable(it item, now time.Time) {
	s.retryAt, s.progress.exemptAll = now.Add(unreadableRetry), true
	s.unread = append([]item{it}, s.unread...)
}

// finishDamaged marks quarantined records as done.
func (s *scheduler) finishDamaged(damaged []item) {
	for _, it := range damaged {
		for i := range it.n {
			s.track.done(it.seq + i)
		}
		s.report.metrics.damaged.Add(float64(it.n))
	}
}

// retry returns a task for the records that did not fit into an earlier WAL task, or else for the
// unreadable records if their retry is due.
func (s *scheduler) retry(now time.Time) *task {
	if rest := s.rest; len(rest) > 0 {
		s.rest = nil
		return s.started(&task{owner: s.owners[0], buffers: buffers{items: rest}}, now)
	}
	if len(s.unread) == 0 || now.Before(s.retryAt) {
		return nil
	}
	f := &task{owner: s.owners[0], again: true, buffers: buffers{items: s.unread}}
	s.unread = nil
	return s.started(f, now)
}

// finishWALTask processes the result of a WAL task.
func (s *scheduler) finishWALTask(r *result, now time.Time) {
	f := r.task
	if f.reappend {
		s.reappend.busy = false
	}
	if f.reappend && !f.forward { // a draining node has no producers that need the disk
		s.reappend.at = now.Add(cooldownFactor * now.Sub(f.launched))
	}
	if r.err != nil {
		s.reappend.left = nil // the checkpoint waits for the next round
		s.reappend.yields = now.Add(commitBudget)
		for _, it := range r.got {
			s.reappend.maybeCopiedAt = max(s.reappend.maybeCopiedAt, it.at)
		}
		s.report.warn("produce dispatcher: failed to re-append waiting records to a WAL", "", "another_node", f.forward, "err", r.err)
	}
	if f.from == nil {
		s.finishMixedTask(r, now)
		return
	}
	back := make([]item, 0, len(r.got)+len(r.rest))
	for _, it := range r.got {
		if it.rec == nil {
			s.noteUnreadable(it, now)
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

// readAhead returns a task that reads the records from the frontier towards seq to. These arrived faster
// than they were dispatched, or were left by an earlier process.
func (s *scheduler) readAhead(to uint64, now time.Time) *task {
	s.load.ahead = true
	n := min(to-s.track.frontier, readRecords)
	return s.started(&task{owner: s.owners[0], ahead: true, buffers: buffers{items: []item{{seq: s.track.frontier, n: n}}}}, now)
}

// finishMixedTask processes a WAL task whose records may belong to any destination: a read at the
// frontier, a retry, or a re-append.
func (s *scheduler) finishMixedTask(r *result, now time.Time) {
	ahead, moved := r.task.ahead, r.task.reappend && r.err == nil
	switch {
	case ahead:
		s.load.ahead = false // the rest is read next time
	case !r.task.again:
		for _, it := range r.rest {
			if it.rec != nil { // its memory was uncharged when the task started
				s.addMemory(it.rec)
				s.evict(&it)
			}
			s.rest = append(s.rest, it)
		}
	case len(r.rest) > 0:
		s.unread = append(r.rest, s.unread...)
		s.retryAt = now // unless some could not be read again
	}
	s.finishDamaged(r.damaged)
	for _, it := range r.got {
		switch {
		case it.rec == nil:
			for n := it.n; ahead && n > 0; n-- {
				s.track.take()
			}
			s.noteUnreadable(it, now)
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
