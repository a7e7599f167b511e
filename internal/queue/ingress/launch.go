package ingress

import (
	"errors"
	"slices"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
)

// launch returns the next flight to start, nil when none is due or no slot free.
func (s *scheduler) launch(now time.Time) *flight {
	for s.load.slots < slotsMax {
		s.owners[0].paused = s.load.reread > s.bounds.rereadBytes && s.load.slots > 0
		// First, or a record that goes from one failing partition to the next would never be found waiting.
		if s.leaving() && !now.Before(s.moving.yields) {
			if f := s.move(now); f != nil {
				return s.started(f, now)
			}
		}
		d := s.turn(now)
		if d == nil {
			return s.started(s.move(now), now)
		}
		d.unschedule()
		if f := s.begin(d, now); f != nil {
			return s.started(f, now)
		}
	}
	return nil
}

// begin turns records of d into a flight. nil means that nothing can leave now: d has been
// scheduled again.
func (s *scheduler) begin(d *destination, now time.Time) *flight {
	s.refresh(d.topic)
	f := &flight{from: d, budget: commitBudget}
	limit := uint64(readRecords)
	if d.view() != nil { // else its records are to be confirmed gone, wherever they went
		if limit = s.route(f, now); limit == 0 {
			s.schedule(d, now)
			return nil
		}
		if f.owner.full() {
			s.queueAt(f.owner, d, now)
			return nil
		}
	} else if d.unconfirmed != "" && !s.confirm.gone(identity{d.topic.name, d.unconfirmed}, now) {
		d.again = now.Add(unconfirmedFor) // nothing is read from the WAL to ask the same again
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

// read gets records of d back from the WAL. While their memory is full it waits for the commits
// under way. If only hung commits hold that memory, it reads one record at a time.
func (s *scheduler) read(d *destination, limit uint64, now time.Time) *flight {
	o := s.owners[0]
	if o.full() {
		o.ready.set(d, now)
		return nil
	}
	if s.load.reread > s.bounds.rereadBytes {
		limit = 1
	}
	return &flight{from: d, owner: o, buffers: buffers{items: d.queue.popRecords(min(limit, readRecords))}}
}

// fill moves records from the front of the queue into the flight, as much as one commit
// may carry. Those of another life of the topic are discarded once the leader has said
// that it is gone, and let the others pass until then; waits tells of such.
func (s *scheduler) fill(f *flight, limit uint64, now time.Time) (waits bool) {
	d, bytes := f.from, 0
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
		if !f.owner.local {
			bytes += peer.CommitSize(&rec.Record)
			if len(f.items) > 0 && bytes > peer.CommitBytesMax {
				break
			}
		}
		if s.mayBeStored(rec) && (f.since == 0 || rec.AcceptedAt < f.since) {
			f.since = max(rec.AcceptedAt, 1)
		}
		f.items = append(f.items, d.queue.pop(1))
		f.recs = append(f.recs, rec.Record)
	}
	if d.view() == nil {
		d.queue.unshift(later) // no record can go before them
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

// started notes that a flight leaves.
func (s *scheduler) started(f *flight, now time.Time) *flight {
	if f == nil {
		return nil
	}
	f.launched, f.oldest = now, f.items[0].at
	switch d := f.from; {
	case d == nil:
	case f.at == nil:
		d.reading = true
	case f.at == d:
		d.home = f
	default:
		d.away = f
	}
	if f.from != nil {
		s.schedule(f.from, now)
	}
	for i := 0; f.at == nil && i < len(f.items); i++ {
		if rec := f.items[i].rec; rec != nil {
			s.releaseMemory(rec) // it is held again when it is back
		}
	}
	s.load.slots++
	f.owner.inFlight++
	s.load.flights = append(s.load.flights, f)
	if f.owner.clogged() {
		for _, d := range f.owner.ready {
			s.shed(d)
		}
	}
	if f.at != nil {
		s.flightDue(now.Add(hungAfter + 1))
	}
	return f
}

// result is how a flight ended. Of a turn at the WAL: with the records, in order, and
// those there was no turn for; an item without a record could not be read. damaged are those
// that never will be, and are kept elsewhere.
type result struct {
	flight    *flight
	err       error
	first     int64   // offset of the first record that was committed
	offsets   []int64 // of all, where some may have been stored before; nil = from first on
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
	case errors.Is(r.err, model.ErrNotEnoughReplicas), r.flight.urgent:
		return lacking
	}
	return failed
}

// landed takes the result of a flight.
func (s *scheduler) landed(r *result, now time.Time) {
	f := r.flight
	s.forget(f)
	if f.at == nil {
		s.turned(r, now)
		return
	}
	d, o := f.from, r.outcome()
	if d.home == f {
		d.home = nil
	}
	if d.away == f {
		d.away = nil
	}
	d.again = time.Time{}
	f.at.landed(o, f.launched, now)
	f.owner.failing = o == failed
	if o == committed {
		f.owner.measured(r.ended.Sub(f.launched), f.urgent || s.load.throttled || d.queue.runs > 0 || len(f.items) >= queueMin, now)
		s.waits.committed(f.items, f.at.partition, r.offset)
		for _, it := range f.items {
			s.done(it)
		}
		if f.at != d {
			s.report.metrics.rerouted.WithLabelValues(d.topic.name).Add(float64(len(f.items)))
		}
		if len(s.load.free) < slotsMax && cap(f.items) <= freeRecords { // only now the owner has let go of them
			clear(f.items)
			clear(f.recs)
			s.load.free = append(s.load.free, buffers{f.items[:0], f.recs[:0]})
		}
	} else {
		s.missed(f)
		if o == refused {
			d.again = now.Add(recheckEvery) // this node's replica is behind, or the owner's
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

func (s *scheduler) forget(f *flight) {
	if f.hung {
		f.at.hung--
		f.owner.hung--
		s.load.records += f.fresh()
	} else {
		s.load.slots--
		f.owner.inFlight--
	}
	s.load.flights = slices.DeleteFunc(s.load.flights, func(g *flight) bool { return g == f })
}
