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

// read runs a WAL task: it reads the records, then re-appends or forwards them if the task says so.
func (d *dispatcher) read(r *result) {
	f := r.task
	var failed error
	r.got, r.rest, failed = fetch(d.log, f.items)
	if failed != nil {
		d.logger.Error("cannot read an ingress WAL record; keeping it and retrying",
			"retry_after", unreadableRetry, "err", failed)
	}
	if f.again {
		r.got, r.damaged = d.quarantine(r.got)
	}
	switch {
	case f.forward:
		r.err = d.forwardRecords(r.got)
	case f.reappend:
		r.err = appendCopies(d.log, d.sched.waits, r.got)
	}
}

// quarantine separates the records that are still unreadable from the others, and has the WAL save their
// remains in separate files, so that they no longer hold back the checkpoint. A record stays if saving
// fails or the disk returns nothing at all.
func (d *dispatcher) quarantine(got []item) (others, damaged []item) {
	others = got[:0]
	for _, it := range got {
		for it.rec == nil && it.n > 0 {
			past, file, err := d.log.SetAside(it.seq)
			if err != nil {
				break
			}
			lost := item{seq: it.seq, n: min(past-it.seq, it.n)}
			d.logger.Error("accepted records cannot be read from the ingress WAL and will not be delivered; their remains are quarantined",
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

// fetch reads the records of items that are not in memory, up to readBytes, and returns one item per
// record. rest holds the items beyond that limit. Unreadable records are returned as items without a
// record, and failed is the first read error. fetch does not modify items, because a stop reads those of a
// hung task.
func fetch(log *wal.Log, items []item) (got, rest []item, failed error) {
	items = slices.Clone(items)
	r := log.NewReader(0)
	defer func() { _ = r.Close() }() // only reading: nothing can be lost by it
	var last *record                 // the next record may share its topic strings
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

// appendCopies re-appends the records to the WAL. After an error, none of the copies may be relied on.
func appendCopies(log *wal.Log, waits *commitWaiters, items []item) error {
	var copies []wal.Entry
	for _, it := range items {
		if it.rec != nil {
			c := *it.rec // a shallow copy, which the WAL delivers as a new record
			c.reread = false
			copies = append(copies, waits.copied(it.seq, &c))
		}
	}
	return log.AppendMany(context.Background(), copies)
}

// shutDown ends the loop. It starts no new commits. Those in flight get stopGrace to finish, and are then
// cancelled and given stopAbandonAfter.
func (d *dispatcher) shutDown(timer clock.Timer) {
	s := d.sched
	d.fresh.close()
	d.group = group{}
	timer.Reset(stopGrace)
	for cancelled := false; len(s.load.tasks) > 0; {
		select {
		case r := <-d.results:
			s.finishTask(&r, d.clock.Now())
			continue
		case <-timer.C():
		}
		if cancelled {
			d.logger.Warn("produce dispatcher: commits did not finish; their records stay in the ingress WAL", "commits", len(s.load.tasks))
			break
		}
		cancelled = true
		d.cancel()
		timer.Reset(stopAbandonAfter)
	}
	s.waits.close()
	timer.Reset(stopReappendBudget)
	if err := d.leaveNoGap(timer); err != nil {
		d.logger.Warn("produce dispatcher: the next start may commit records again", "records", s.track.frontier-s.track.base-uint64(s.track.open), "err", err)
	}
	d.publishProgress(d.clock.Now())
}

// leaveNoGap re-appends the unfinished records if any later record is done. The checkpoint then passes
// everything that was committed, so the next start repeats no commit. It returns when the timer fires,
// even if the disk hangs.
func (d *dispatcher) leaveNoGap(timer clock.Timer) error {
	s := d.sched
	if s.reappend.busy {
		return errors.New("an append to the WAL hangs")
	}
	var turn []item
	for left, again := s.takeUnfinished(), false; !s.track.gapless(); {
		if len(turn)+len(left) == 0 && !again { // unreadable records go last, because reading them may be slow
			left, again = s.unread, true
		}
		if len(turn) == 0 {
			n := min(len(left), readRecords)
			turn, left = left[:n], left[n:]
		}
		if len(turn) == 0 {
			return errors.New("earlier records cannot be read")
		}
		f := &task{reappend: true, again: again, buffers: buffers{items: turn}}
		d.start(f)
		r, ok := d.awaitTask(f, timer)
		switch {
		case !ok:
			return fmt.Errorf("%d runs of earlier records cannot be re-appended within %v", len(turn)+len(left), stopReappendBudget)
		case r.err != nil:
			return r.err
		}
		s.finishDamaged(r.damaged)
		for _, it := range r.got {
			if it.rec != nil {
				s.track.done(it.seq)
			}
		}
		turn = r.rest
	}
	return nil
}

// awaitTask waits for f to end or the timer to fire. It ignores the results of other tasks, which were
// already abandoned.
func (d *dispatcher) awaitTask(f *task, timer clock.Timer) (r result, ok bool) {
	for {
		select {
		case r = <-d.results:
			if r.task == f {
				return r, true
			}
		case <-timer.C():
			return result{}, false
		}
	}
}

// takeUnfinished removes and returns every record that was picked up and is not done, except the
// unreadable ones. Queued records come first, oldest first, so that each re-append advances the
// checkpoint.
func (s *scheduler) takeUnfinished() (left []item) {
	left, s.rest = s.rest, nil
	for _, t := range s.topics {
		for _, d := range t.destinations {
			left = append(left, d.queue.popRecords(^uint64(0))...)
		}
	}
	slices.SortFunc(left, func(a, b item) int { return cmp.Compare(a.seq, b.seq) })
	for _, f := range s.load.tasks {
		if !f.ahead {
			left = append(left, f.items...)
		}
	}
	return left
}
