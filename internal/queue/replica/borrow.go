package replica

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/storage/commitlog"
)

const (
	// borrowWaitMax is how long lost and damaged records wait for a copy that does not answer (RS-4a, RS-4b).
	borrowWaitMax = 10 * time.Minute
	// borrowRest is for how many times as long as it kept a reader waiting in vain a copy is left alone.
	borrowRest = 4
)

var errUnheard = errors.New("no answer so far")

// outage is a run of reads that a copy did not answer.
type outage struct {
	since time.Time
	retry time.Time // it is not asked before
}

// note adds a read that failed. One that is long past says nothing of the time between.
func (o *outage) note(began, ended time.Time) {
	if began.Sub(o.retry) > borrowWaitMax {
		o.since = began
	}
	o.retry = ended.Add(borrowRest * ended.Sub(began))
}

// Borrow is the commitlog.Lender of the leader's log. Only who is sure to lead gives a silent copy up:
// so not one that is cut off, nor one that still asks who has the end of its log (RS-4a).
func (l *Leader) Borrow(from, until int64) (best commitlog.Chunk, unheard error) {
	l.mu.Lock()
	copies := slices.Clone(l.copies)
	l.mu.Unlock()
	best.Next = until
	for _, f := range copies {
		c, silent, err := f.lend(from, best.First())
		switch {
		case err != nil:
			if silent < borrowWaitMax || !l.Leads() {
				why := err.Error() // not wrapped: what another node says of its log must not pass for the word of this one
				unheard = fmt.Errorf("%w: %s is damaged here, and waits for its copy on %q: %s", model.ErrNotEnoughReplicas, l.key, f.volume.Node, why)
			}
		case len(c.Frames) == 0:
		case c.First() > from:
			best = c
		default:
			l.n.borrowed.Inc()
			l.n.warn.Warn(l.n.opts.Logger, "borrow "+l.key.String(), "records are damaged on this node's disk; they are read from a copy",
				"topic", l.key.Topic, "partition", l.key.Partition, "from", from, "to", until, "copy", f.volume.Node)
			return c, nil
		}
	}
	return best, unheard
}

// overGap is what the copy is sent where this log lacks the records from an offset on, and goes on with next:
// those of another copy, which may be about to leave. Only what none gives is passed over.
func (f *follower) overGap(from int64, next commitlog.Chunk) (commitlog.Chunk, error) {
	l := f.l
	l.mu.Lock()
	open, canWait := next.First() > max(l.lead.Began, l.lead.Committed), !f.counts()
	l.mu.Unlock()
	if open {
		return next, errOpenGap
	}
	var unheard error
	if until := min(next.First(), l.log.HighWatermark(), l.log.Held()); from < until {
		var lent commitlog.Chunk
		if lent, unheard = l.Borrow(from, until); len(lent.Frames) > 0 && (lent.First() == from || lent.First() > from && unheard == nil) {
			return lent, nil
		}
	}
	switch {
	case l.withholds(f, from):
		return next, errGivesWay
	case canWait:
		return next, unheard
	}
	return next, nil
}

// errOpenGap: a copy that passed over them would confirm a commit of which it has nothing (RS-2).
var errOpenGap = errors.New("records that wait for their commit cannot be read back")

// lend asks the copy for committed records, as far as its log is known to be the leader's. With an error
// it says for how long the copy has been asked in vain.
func (f *follower) lend(from, until int64) (c commitlog.Chunk, silent time.Duration, err error) {
	l, began := f.l, f.l.now()
	l.mu.Lock()
	set, out, known := l.lead.Set, f.outage, f.mayLead() || f.confirmed >= 0
	if !f.mayLead() {
		until = min(until, f.confirmed)
	}
	l.mu.Unlock()
	switch {
	case known && until <= from:
		return c, 0, nil
	case began.Before(out.retry):
		return c, began.Sub(out.since), errUnheard
	}
	err = errUnheard
	if known {
		c, err = f.read(set, from, until)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err == nil {
		f.outage = outage{}
		return c, 0, nil
	}
	f.outage.note(began, l.now())
	return c, began.Sub(f.outage.since), err
}

// read asks the copy for the first frames of a range of its log.
func (f *follower) read(set *model.ReplicaSet, from, until int64) (commitlog.Chunk, error) {
	l := f.l
	m, ok := l.n.member(f.volume.Node)
	if !ok {
		return commitlog.Chunk{}, errNoMember
	}
	c, err := l.n.opts.Sender.ReadCopy(l.n.ctx, m.Addr, peer.CopyRead{
		Epoch: set.Epoch, Recovered: set.Recovered, Volume: f.volume.Instance,
		LogRange: peer.LogRange{Topic: l.key.Topic, Incarnation: l.id, Partition: l.key.Partition, From: from, Until: until},
	})
	if err == nil {
		_, err = c.Check(l.id, l.key.Partition, 0)
	}
	return c, err
}

// Lend reads for a leader whose own log lacks records. It holds up no step.
func (c *Copy) Lend(from, until int64) (commitlog.Chunk, error) { return c.log.Lend(from, until) }
