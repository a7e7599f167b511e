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
	// replicaWaitMax is how long lost or damaged records wait for an unreachable follower (RS-4a, RS-4b).
	replicaWaitMax = 10 * time.Minute
	// replicaReadBackoffFactor is the backoff after a failed read from a follower, as a multiple of the read's
	// duration.
	replicaReadBackoffFactor = 4
)

var errNoResponse = errors.New("no response yet")

// outage is a series of reads to which a follower did not respond.
type outage struct {
	since time.Time
	retry time.Time // no read is sent before this time
}

// note records a failed read. If the previous failure was long ago, a new outage starts.
func (o *outage) note(began, ended time.Time) {
	if began.Sub(o.retry) > replicaWaitMax {
		o.since = began
	}
	o.retry = ended.Add(replicaReadBackoffFactor * ended.Sub(began))
}

// ReadFromFollowers reads from the followers the records that the local log cannot provide. It is the log's commitlog.ReplicaReader. Only
// a node that is sure to be leader gives up on an unreachable follower. A node that is cut off, or is still looking for
// the lost end of its log, keeps returning an error (RS-4a).
func (l *Leader) ReadFromFollowers(from, until int64) (best commitlog.Chunk, unheard error) {
	l.mu.Lock()
	copies := slices.Clone(l.followers)
	l.mu.Unlock()
	best.Next = until
	for _, f := range copies {
		c, silent, err := f.readCommitted(from, best.First())
		switch {
		case err != nil:
			if silent < replicaWaitMax || !l.Leads() {
				why := err.Error() // not wrapped, so that an error of the follower's log is not mistaken for a local one
				unheard = fmt.Errorf("%w: %s is damaged on this node and is waiting for its replica on %q: %s", model.ErrNotEnoughReplicas, l.key, f.volume.Node, why)
			}
		case len(c.Frames) == 0:
		case c.First() > from:
			best = c
		default:
			l.n.replicaReads.Inc()
			l.n.warn.Warn(l.n.opts.Logger, "borrow "+l.key.String(), "records are damaged on this node's disk; reading them from a replica",
				"topic", l.key.Topic, "partition", l.key.Partition, "from", from, "to", until, "copy", f.volume.Node)
			return c, nil
		}
	}
	return best, unheard
}

// fillGap returns what to send to the follower when the local log has a gap at from and continues with next. It reads
// the missing records from another follower, which may be about to leave the set. Records are skipped only if no
// follower provides them.
func (f *follower) fillGap(from int64, next commitlog.Chunk) (commitlog.Chunk, error) {
	l := f.l
	l.mu.Lock()
	open, canWait := next.First() > max(l.lead.Began, l.lead.Committed), !f.inSyncOrPending()
	l.mu.Unlock()
	if open {
		return next, errOpenGap
	}
	var unheard error
	if until := min(next.First(), l.log.HighWatermark(), l.log.Held()); from < until {
		var lent commitlog.Chunk
		if lent, unheard = l.ReadFromFollowers(from, until); len(lent.Frames) > 0 && (lent.First() == from || lent.First() > from && unheard == nil) {
			return lent, nil
		}
	}
	switch {
	case l.withholdsGap(f, from):
		return next, errLeaderDamaged
	case canWait:
		return next, unheard
	}
	return next, nil
}

// errOpenGap reports a gap in uncommitted records. A follower that skipped them would confirm a commit that it does not
// have (RS-2).
var errOpenGap = errors.New("uncommitted records cannot be read back")

// readCommitted reads committed records from the follower, as far as its log is known to match the leader's. With an
// error, it also returns how long reads from this follower have been failing.
func (f *follower) readCommitted(from, until int64) (c commitlog.Chunk, silent time.Duration, err error) {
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
		return c, began.Sub(out.since), errNoResponse
	}
	err = errNoResponse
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

// read fetches the first frames of a range of the follower's log.
func (f *follower) read(set *model.ReplicaSet, from, until int64) (commitlog.Chunk, error) {
	l := f.l
	m, ok := l.n.member(f.volume.Node)
	if !ok {
		return commitlog.Chunk{}, errNoMember
	}
	c, err := l.n.opts.Sender.ReadReplica(l.n.ctx, m.Addr, peer.ReplicaRead{
		Epoch: set.Epoch, Recovered: set.Recovered, Volume: f.volume.Instance,
		LogRange: peer.LogRange{Topic: l.key.Topic, Incarnation: l.id, Partition: l.key.Partition, From: from, Until: until},
	})
	if err == nil {
		_, err = c.Check(l.id, l.key.Partition, 0)
	}
	return c, err
}

// ReadForRepair reads records for a leader whose own log lacks them. It does not block append requests.
func (c *Follower) ReadForRepair(from, until int64) (commitlog.Chunk, error) {
	return c.log.ReadForRepair(from, until)
}
