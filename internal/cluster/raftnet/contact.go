package raftnet

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/workers"
)

// silenceMax is how long a node trusts its metadata without hearing from other nodes. A leader
// sends its commit index with every append and heartbeat, so at least every 250 ms. silenceMax is
// shorter than the time a leader waits for a node to apply a change, so a node that was paused for
// that long knows that it may have missed one.
const silenceMax = 750 * time.Millisecond

// Contact tracks when this node last heard from the others: from a leader if it is a follower, and
// from any follower if it is the leader. A gap longer than silenceMax (a silence) keeps counting
// after it ends, until the node has caught up, because a paused process first reads stale messages
// when it resumes.
//
// For a follower, a commit index counts as heard only once its metadata replica has applied it. The
// Raft log is a separate file, so appends can continue while the disk blocks the replica.
type Contact struct {
	clock      clock.Clock
	start      time.Time
	hasApplied func(index uint64) bool // whether the replica has applied all commits up to index
	last       atomic.Int64            // time of the last contact or catch-up, since start; 0 = never
	lastHeard  atomic.Int64            // time of the last contact
	silences   atomic.Uint64           // number of silences so far
	caughtUp   atomic.Uint64           // number of silences after which the node has caught up
	cutOff     atomic.Int64            // the value of last when no node could be reached; 0 = none

	commitMu  sync.Mutex                   // serializes noteCommit: heartbeats and appends are concurrent
	silent    chan struct{}                // signalled when a silence ends
	unapplied atomic.Pointer[commitNotice] // a commit that was not applied when it arrived; nil = none
}

// commitNotice is a commit index received from a leader.
type commitNotice struct {
	commit uint64
	at     int64 // when it arrived, since start
	behind int64 // since when the replica has been behind the announced commits
}

func (c *Contact) now() int64 { return max(int64(c.clock.Now().Sub(c.start)), 1) }

// noteContact records that this node was up to date at the given time.
func (c *Contact) noteContact(at int64) {
	last := c.last.Load()
	if last != 0 && at-last > int64(silenceMax) {
		c.silences.Add(1) // before last, so that a reader of the new last also sees this
		workers.Wake(c.silent)
	}
	c.last.Store(max(last, at))
	c.lastHeard.Store(max(c.lastHeard.Load(), at))
}

// noteCommit records a leader's commit index. Once the replica has applied that index, it counts as
// contact at the time of this call.
func (c *Contact) noteCommit(commit uint64) {
	c.commitMu.Lock()
	defer c.commitMu.Unlock()
	now := c.now()
	if c.last.Load() == 0 {
		c.noteContact(now) // silences count from now on
	}
	former := c.unapplied.Load()
	if former != nil {
		if !c.hasApplied(former.commit) {
			return
		}
		c.noteContact(former.at)
	}
	if c.hasApplied(commit) {
		c.noteContact(now)
		c.unapplied.Store(nil)
		return
	}
	behind := c.last.Load()
	if former == nil && now-behind > int64(silenceMax) {
		behind = now // there was no contact, so the replica was not at fault
	}
	c.unapplied.Store(&commitNotice{commit, now, behind})
}

// Follows reports whether this node heard from the others less than most ago and has caught up
// after every silence. The second condition is needed because a paused process first reads stale
// messages. It is also true for a node that has never heard from another.
func (c *Contact) Follows(most time.Duration) bool {
	spoke := c.lastHeard.Load()
	return spoke == 0 || c.silences.Load() == c.caughtUp.Load() && c.now()-spoke < int64(most)
}

// ContactGaps signals the end of each silence, so that the node can catch up before a request needs
// it.
func (c *Contact) ContactGaps() <-chan struct{} { return c.silent }

// Behind returns how long this node has had announced commits that it has not applied.
func (c *Contact) Behind() time.Duration {
	if w := c.unapplied.Load(); w != nil && !c.hasApplied(w.commit) {
		return time.Duration(c.now() - w.behind)
	}
	return 0
}

// Stalled reports whether the metadata replica has stalled. The node then knows that its
// metadata is stale, and confirms nothing to others.
func (c *Contact) Stalled() bool { return c.Behind() > silenceMax }

// ContactGap identifies a gap in contact after which this node has not caught up.
type ContactGap struct{ number uint64 }

// InTouch reports whether this node has been in continuous contact since it last caught up. It is
// false only if asking the other nodes could help. It is therefore true on a node that has never
// had contact, and on a node that knows it is cut off, until that node learns of new commits.
func (c *Contact) InTouch() (ContactGap, bool) {
	last := c.last.Load()
	number := c.silences.Load()
	if last == 0 || last == c.cutOff.Load() && c.Behind() == 0 {
		return ContactGap{}, true
	}
	return ContactGap{number}, number == c.caughtUp.Load() && c.now()-last <= int64(silenceMax)
}

// CaughtUp records that this node asked the others at the given time and has applied everything
// they had.
func (c *Contact) CaughtUp(after ContactGap, at time.Time) {
	c.last.Store(max(c.last.Load(), int64(at.Sub(c.start)), 1))
	c.caughtUp.Store(after.number)
}

// Isolation is a period in which no other node responds to this one.
type Isolation struct {
	of   *Contact
	last int64
}

// CutOff records that no node could be reached. This node then relies on its local metadata until
// it hears from another node or the Isolation is ended.
func (c *Contact) CutOff() Isolation {
	last := c.last.Load()
	c.cutOff.Store(last)
	return Isolation{c, last}
}

// Lasts reports whether the isolation continues.
func (i Isolation) Lasts() bool { return i.of.cutOff.Load() == i.last && i.of.last.Load() == i.last }

// End records that another node responds, even if Raft has not heard from it.
func (i Isolation) End() { i.of.cutOff.CompareAndSwap(i.last, 0) }
