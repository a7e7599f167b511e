package ingress

import (
	"errors"
	"slices"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/commit"
)

// launch returns the next task to start, or nil if none is due or no slot is free.
func (s *scheduler) launch(now time.Time) *task {
	for s.load.slots < slotsMax {
		s.owners[0].paused = s.load.reread > s.bounds.rereadBytes && s.load.slots > 0
		// A draining node forwards first. Otherwise a record that is rerouted from one failing partition
		// to the next would never be found waiting.
		if s.leaving() && !now.Before(s.reappend.yields) {
			if f := s.nextReappend(now); f != nil {
				return s.started(f, now)
			}
		}
		d := s.nextDue(now)
		if d == nil {
			return s.started(s.nextReappend(now), now)
		}
		d.unschedule()
		if f := s.begin(d, now); f != nil {
			return s.started(f, now)
		}
	}
	return nil
}

// begin builds a task from d's records. It returns nil if nothing can be sent now, and has then
// rescheduled d.
func (s *scheduler) begin(d *destination, now time.Time) *task {
	s.refresh(d.topic)
	f := &task{from: d, budget: commitBudget}
	limit := uint64(readRecords)
	if d.view() != nil { // without a view, the records only wait for their topic's deletion to be confirmed
		if limit = s.route(f, now); limit == 0 {
			s.schedule(d, now)
			return nil
		}
		if f.owner.full() {
			s.queueAt(f.owner, d, now)
			return nil
		}
	} else if d.unconfirmed != "" && !s.confirm.gone(identity{d.topic.name, d.unconfirmed}, now) {
		d.again = now.Add(unconfirmedFor) // avoid reading the WAL only to repeat the same check
		s.schedule(d, now)
		return nil
	}
	d.setStuck(false)
	d.again, d.unconfirmed = time.Time{}, ""
	if d.queue.first().rec == nil {
		return s.read(d, limit, now)
	}
	waits := s.fill(f, limit, now)
	if len(f.items) > 0 {
		return f
	}
	if waits {
		d.again = now.Add(unconfirmedFor)
	}
	s.schedule(d, now)
	return nil
}

// read returns a task that reads d's records back from the WAL. While the memory for such records is full,
// d waits for the commits in flight. If only hung commits hold that memory, it reads one record at a time.
func (s *scheduler) read(d *destination, limit uint64, now time.Time) *task {
	o := s.owners[0]
	if o.full() {
		o.ready.set(d, now)
		return nil
	}
	if s.load.reread > s.bounds.rereadBytes {
		limit = 1
	}
	return &task{from: d, owner: o, buffers: buffers{items: d.queue.popRecords(min(limit, readRecords))}}
}

// fill moves records from the front of the queue into the task, up to the limits of one commit. A record
// of another topic incarnation is discarded if the Raft leader has confirmed the deletion, and is skipped
// otherwise. waits reports whether any record was skipped.
func (s *scheduler) fill(f *task, limit uint64, now time.Time) (waits bool) {
	d, size := f.from, commit.Size{}
	if n := len(s.load.free); n > 0 {
		f.buffers, s.load.free = s.load.free[n-1], s.load.free[:n-1]
	}
	var later []item
	for d.queue.len() > 0 && uint64(len(f.items)) < limit && d.queue.first().rec != nil {
		rec := d.queue.first().rec
		if v := d.view(); v == nil || rec.Incarnation.Differs(v.ID) {
			if it := d.queue.pop(1); !s.discard(it, d, now) {
				later = append(later, it)
			}
			continue
		}
		f.recs = append(f.recs, rec.Record)
		if last := len(f.items); !f.owner.local && !size.Add(f.recs[last:]) {
			f.recs = slices.Delete(f.recs, last, last+1)
			break
		}
		if s.mayBeStored(rec) && (f.since == 0 || rec.AcceptedAt < f.since) {
			f.since = max(rec.AcceptedAt, 1)
		}
		f.items = append(f.items, d.queue.pop(1))
	}
	if d.view() == nil {
		d.queue.unshift(later) // no other record could be sent either, so keep the order
		if len(later) > 0 {
			d.unconfirmed = later[0].rec.Incarnation
		}
	} else {
		for _, it := range later {
			d.queue.push(it)
		}
	}
	d.queuedAt = now
	f.urgent, d.urgent = d.urgent, d.urgent && d.queue.len() > 0
	return len(later) > 0
}

// started records that a task is starting, and returns it. f may be nil.
func (s *scheduler) started(f *task, now time.Time) *task {
	if f == nil {
		return nil
	}
	f.launched, f.oldest = now, f.items[0].at
	switch d := f.from; {
	case d == nil:
	case f.at == nil:
		d.reading = true
	case f.at == d:
		d.ownCommit = f
	default:
		d.reroutedCommit = f
	}
	if f.from != nil {
		s.schedule(f.from, now)
	}
	for i := 0; f.at == nil && i < len(f.items); i++ {
		if rec := f.items[i].rec; rec != nil {
			s.releaseMemory(rec) // charged again when the task ends
		}
	}
	s.load.slots++
	f.owner.inFlight++
	s.load.tasks = append(s.load.tasks, f)
	if f.owner.clogged() {
		for _, d := range f.owner.ready {
			s.shed(d)
		}
	}
	if f.at != nil {
		s.checkHungBy(now.Add(hungAfter + 1))
	}
	return f
}

// result is how a task ended. For a WAL task, got holds the records in order, and an item without a record
// was unreadable. rest holds the items that did not fit into the task, and damaged those that were
// quarantined.
type result struct {
	task      *task
	err       error
	receipt   model.Receipt
	got, rest []item
	damaged   []item
	ended     time.Time
}

func (r *result) outcome() outcome {
	switch {
	case r.err == nil:
		return committed
	case errors.Is(r.err, model.ErrIncarnation):
		return refused
	case errors.Is(r.err, model.ErrNotOwner):
		return moved
	case errors.Is(r.err, model.ErrNotEnoughReplicas), r.task.urgent:
		return rerouteNow
	}
	return failed
}

// finishTask processes the result of a task.
func (s *scheduler) finishTask(r *result, now time.Time) {
	f := r.task
	s.forget(f)
	if f.at == nil {
		s.finishWALTask(r, now)
		return
	}
	d, o := f.from, r.outcome()
	if d.ownCommit == f {
		d.ownCommit = nil
	}
	if d.reroutedCommit == f {
		d.reroutedCommit = nil
	}
	d.again = time.Time{}
	f.at.noteResult(o, f.launched, now)
	f.owner.failing = o == failed
	if o == committed {
		lone := s.track.open == 1 && f.items[0].rec.demand == demandNow
		f.owner.measured(r.ended.Sub(f.launched), lone || f.urgent || s.load.throttled || d.queue.runs > 0 || len(f.items) >= queueMin, now)
		s.waits.committed(f.items, f.at.partition, r.receipt)
		for _, it := range f.items {
			s.done(it)
		}
		if f.at != d {
			s.report.metrics.rerouted.WithLabelValues(d.topic.name).Add(float64(len(f.items)))
		}
		if len(s.load.free) < slotsMax && cap(f.items) <= freeRecords { // only a successful commit releases the buffers
			clear(f.items)
			clear(f.recs)
			s.load.free = append(s.load.free, buffers{f.items[:0], f.recs[:0]})
		}
	} else {
		s.includeInReappend(f)
		if o == refused {
			d.again = now.Add(recheckEvery) // either this node's metadata or the leader's is behind
		}
		s.report.failed(f, r)
		for _, it := range f.items {
			it.rec.tried = true
		}
		d.queuedAt = now
		s.putBack(d, f.items, now)
		return
	}
	s.schedule(d, now)
}

func (s *scheduler) forget(f *task) {
	if f.hung {
		f.at.hung--
		f.owner.hung--
		s.load.records += f.fresh()
	} else {
		s.load.slots--
		f.owner.inFlight--
	}
	s.load.tasks = slices.DeleteFunc(s.load.tasks, func(g *task) bool { return g == f })
}
