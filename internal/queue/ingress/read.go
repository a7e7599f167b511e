package ingress

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/wal"
)

// read gets the records of a flight from the WAL, and appends them to it again if that is
// what the flight is for.
func (d *dispatcher) read(r *result) {
	f := r.flight
	var failed error
	r.got, r.rest, failed = fetch(d.log, f.items)
	if failed != nil {
		d.logger.Error("a record of the ingress WAL cannot be read; it is kept and tried again",
			"retry_after", unreadableRetry, "err", failed)
	}
	if f.again {
		r.got, r.damaged = d.setAside(r.got)
	}
	switch {
	case f.handOn:
		r.err = d.passOn(r.got)
	case f.move:
		r.err = moveToEnd(d.log, d.sched.waits, r.got)
	}
}

// setAside separates the records that still cannot be read from the others, and has what is left
// of them kept in files beside the WAL: so they hold up nothing. What cannot be kept, or is on a
// disk that gives nothing at all, stays.
func (d *dispatcher) setAside(got []item) (others, damaged []item) {
	others = got[:0]
	for _, it := range got {
		for it.rec == nil && it.n > 0 {
			past, file, err := d.log.SetAside(it.seq)
			if err != nil {
				break
			}
			lost := item{seq: it.seq, n: min(past-it.seq, it.n)}
			d.logger.Error("accepted records cannot be read from the ingress WAL and are not delivered; what is left of them is kept",
				"seq", lost.seq, "records", lost.n, "file", file)
			damaged = append(damaged, lost)
			it.seq, it.n = it.seq+lost.n, it.n-lost.n
		}
		if it.n > 0 {
			others = append(others, it)
		}
	}
	return others, damaged
}

// fetch reads the records of items that are not in memory, each as an item of its own, up
// to readBytes; rest, a part of items, is what is left. What cannot be read stays without a
// record, and failed is why the first such could not be. The items themselves stay as they
// are: a stop looks at those of a turn that hangs.
func fetch(log *wal.Log, items []item) (got, rest []item, failed error) {
	items = slices.Clone(items)
	r := log.NewReader(0)
	defer func() { _ = r.Close() }() // only reading: nothing can be lost by it
	var last *record                 // whose topic's strings the next one may share
	failures := 0                    // in a row
	for i, bytes := 0, int64(0); i < len(items); {
		it := &items[i]
		if bytes >= readBytes {
			return got, items[i:], failed
		}
		one := item{seq: it.seq, n: 1, at: it.at, rec: it.rec, tried: it.tried}
		if one.rec != nil {
			one.bytes = it.bytes
		} else {
			r.Seek(it.seq)
			rec, err := next(r, last)
			switch failures++; {
			case err == nil:
				one.bytes, one.at, one.rec, last, failures = int64(rec.Size()), rec.AcceptedAt, rec, rec, 0
				rec.tried = rec.tried || it.tried
			case failures > failuresMax:
				one.n = it.n
			case r.Seq() == it.seq: // else it was read, and does not decode
				one.n = min(r.Past()-it.seq, it.n)
			}
			if err != nil && failed == nil {
				failed = fmt.Errorf("seq %d: %w", it.seq, err)
			}
		}
		got = append(got, one)
		bytes += one.bytes
		it.seq, it.n = it.seq+one.n, it.n-one.n
		it.bytes = max(it.bytes-one.bytes, int64(it.n))
		if it.n == 0 {
			i++
		}
	}
	return got, nil, failed
}

func next(r *wal.Reader, last *record) (*record, error) {
	_, body, err := r.Next()
	if err != nil {
		return nil, err
	}
	f, err := decodeFields(body)
	if err != nil {
		return nil, err
	}
	if last != nil && string(f.topic) == last.topic && string(f.incarnation) == string(last.Incarnation) {
		return f.record(last.topic, last.Incarnation), nil
	}
	return f.record(string(f.topic), model.Incarnation(f.incarnation)), nil
}

// moveToEnd appends copies of the records to the WAL, all or, on an error, none that may
// be relied on.
func moveToEnd(log *wal.Log, waits *waits, items []item) error {
	var copies []wal.Entry
	for _, it := range items {
		if it.rec != nil {
			c := *it.rec // its bytes are shared, and the log hands it back as a new one
			c.reread = false
			copies = append(copies, waits.copied(it.seq, &c))
		}
	}
	return log.AppendMany(context.Background(), copies)
}

// wind ends the loop: no new commits; those in flight may land within the grace,
// then they are cancelled and given a little longer.
func (d *dispatcher) wind(timer clock.Timer) {
	s := d.sched
	d.fresh.close()
	d.group = group{}
	timer.Reset(stopGrace)
	for cancelled := false; len(s.load.flights) > 0; {
		select {
		case r := <-d.results:
			s.landed(&r, d.clock.Now())
			continue
		case <-timer.C():
		}
		if cancelled {
			d.logger.Warn("produce dispatcher: commits did not end; their records stay in the ingress WAL", "commits", len(s.load.flights))
			break
		}
		cancelled = true
		d.cancel()
		timer.Reset(stopAbandonAfter)
	}
	s.waits.close()
	timer.Reset(stopMoveBudget)
	if err := d.leaveNoGap(timer); err != nil {
		d.logger.Warn("produce dispatcher: the next start may commit records again", "records", s.track.frontier-s.track.base-uint64(s.track.open), "err", err)
	}
	d.settle(d.clock.Now())
}

// leaveNoGap appends what is not done to the WAL again if anything behind it is: so the
// checkpoint passes all that was committed, and the next start repeats none of it. It ends
// when the timer fires, whatever the disk does.
func (d *dispatcher) leaveNoGap(timer clock.Timer) error {
	s := d.sched
	if s.moving.busy {
		return errors.New("an append to the WAL does not end")
	}
	var turn []item
	for left, again := s.undone(), false; !s.track.whole(); {
		if len(turn)+len(left) == 0 && !again { // last: these may take the disk long
			left, again = s.unread, true
		}
		if len(turn) == 0 {
			n := min(len(left), readRecords)
			turn, left = left[:n], left[n:]
		}
		if len(turn) == 0 {
			return errors.New("others before them cannot be read")
		}
		f := &flight{move: true, again: again, buffers: buffers{items: turn}}
		d.start(f)
		r, ok := d.landing(f, timer)
		switch {
		case !ok:
			return fmt.Errorf("%d runs of others before them are too much for %v", len(turn)+len(left), stopMoveBudget)
		case r.err != nil:
			return r.err
		}
		s.lose(r.damaged)
		for _, it := range r.got {
			if it.rec != nil {
				s.track.done(it.seq)
			}
		}
		turn = r.rest
	}
	return nil
}

// landing waits for the end of a flight, until the timer fires. What else ends meanwhile was
// given up before.
func (d *dispatcher) landing(f *flight, timer clock.Timer) (r result, ok bool) {
	for {
		select {
		case r = <-d.results:
			if r.flight == f {
				return r, true
			}
		case <-timer.C():
			return result{}, false
		}
	}
}

// undone takes all that was taken from the WAL and is not done, wherever it is but among what
// could not be read: the oldest first, so that each turn moves the checkpoint.
func (s *scheduler) undone() (left []item) {
	left, s.rest = s.rest, nil
	for _, t := range s.topics {
		for _, d := range t.destinations {
			left = append(left, d.queue.popRecords(^uint64(0))...)
		}
	}
	slices.SortFunc(left, func(a, b item) int { return cmp.Compare(a.seq, b.seq) })
	for _, f := range s.load.flights {
		if !f.ahead {
			left = append(left, f.items...)
		}
	}
	return left
}
