package raftnet

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
)

// silenceMax is how long a node goes by what it knows without hearing from the others. A leader
// says what is committed with every append and every heartbeat, so each 250 ms at least.
// It is shorter than what a leader waits for a node to show a
// change, so a node that stood still meanwhile knows that it may have missed one.
const silenceMax = 750 * time.Millisecond

// Contact is when this node last heard from the others: a follower from a leader, a leader
// from any follower. A silence longer than silenceMax counts until the node has caught up, also
// when it is over: a process that stood still reads old messages first when it goes on.
//
// A follower has heard what its replica shows. Raft's log is another file: it goes on, and the
// leader's requests with it, where the disk holds up the replica alone.
type Contact struct {
	clock    clock.Clock
	start    time.Time
	shows    func(index uint64) bool // whether the replica shows all that was committed up to there
	last     atomic.Int64            // when it heard, or caught up, since start; 0 = never
	spoke    atomic.Int64            // when it heard
	silences atomic.Uint64           // so far
	caughtUp atomic.Uint64           // silences after which it has caught up
	cutOff   atomic.Int64            // the value of last after which nobody could be asked; 0 = none

	telling sync.Mutex           // one word at a time: heartbeats come beside appends
	silent  chan struct{}        // holds one while there is a silence after which it may not have caught up
	unshown atomic.Pointer[word] // the leader's that the replica did not show when it came; nil = none
}

// word is what a leader said was committed.
type word struct {
	commit uint64
	at     int64 // when it came, since start
	behind int64 // since when the replica has not shown all that was said before it
}

func (c *Contact) now() int64 { return max(int64(c.clock.Now().Sub(c.start)), 1) }

// heard notes that this node knew at that time what the others did.
func (c *Contact) heard(at int64) {
	last := c.last.Load()
	if last != 0 && at-last > int64(silenceMax) {
		c.silences.Add(1) // before last: whoever sees that sees this
		select {
		case c.silent <- struct{}{}:
		default:
		}
	}
	c.last.Store(max(last, at))
	c.spoke.Store(max(c.spoke.Load(), at))
}

// told notes what a leader says is committed. It counts as heard, as of now, once the replica shows it.
func (c *Contact) told(commit uint64) {
	c.telling.Lock()
	defer c.telling.Unlock()
	now := c.now()
	if c.last.Load() == 0 {
		c.heard(now) // from here on a silence counts
	}
	former := c.unshown.Load()
	if former != nil {
		if !c.shows(former.commit) {
			return
		}
		c.heard(former.at)
	}
	if c.shows(commit) {
		c.heard(now)
		c.unshown.Store(nil)
		return
	}
	behind := c.last.Load()
	if former == nil && now-behind > int64(silenceMax) {
		behind = now // nobody spoke: the replica could not show more
	}
	c.unshown.Store(&word{commit, now, behind})
}

// Follows reports whether this node heard from the others less than most ago, and has caught up after
// every silence: a process that stood still reads old messages first. One that never heard from any
// has nobody to follow.
func (c *Contact) Follows(most time.Duration) bool {
	spoke := c.spoke.Load()
	return spoke == 0 || c.silences.Load() == c.caughtUp.Load() && c.now()-spoke < int64(most)
}

// Silences tells of each silence once it is over, so that this node catches up before it is asked.
func (c *Contact) Silences() <-chan struct{} { return c.silent }

// Behind is for how long this node has not shown all that a leader told it.
func (c *Contact) Behind() time.Duration {
	if w := c.unshown.Load(); w != nil && !c.shows(w.commit) {
		return time.Duration(c.now() - w.behind)
	}
	return 0
}

// StandsStill reports whether the replica stands still: this node knows that there is more than it shows, and
// vouches for nothing.
func (c *Contact) StandsStill() bool { return c.Behind() > silenceMax }

// Silence is a silence of the others after which this node has not caught up.
type Silence struct{ number uint64 }

// InTouch reports whether this node has heard from the others all the time since it last
// caught up with them. It is false only where asking them may help: not on a node that never
// heard from any, nor on one that is cut off, once it knows and until it is told of more.
func (c *Contact) InTouch() (Silence, bool) {
	last := c.last.Load()
	number := c.silences.Load()
	if last == 0 || last == c.cutOff.Load() && c.Behind() == 0 {
		return Silence{}, true
	}
	return Silence{number}, number == c.caughtUp.Load() && c.now()-last <= int64(silenceMax)
}

// CaughtUp notes that this node asked the others at that time, and shows what they do.
func (c *Contact) CaughtUp(after Silence, at time.Time) {
	c.last.Store(max(c.last.Load(), int64(at.Sub(c.start)), 1))
	c.caughtUp.Store(after.number)
}

// Isolation is a time in which nobody answers this node.
type Isolation struct {
	of   *Contact
	last int64
}

// CutOff notes that nobody could be asked: this node goes by what it knows until it hears
// from others again, or the isolation is ended.
func (c *Contact) CutOff() Isolation {
	last := c.last.Load()
	c.cutOff.Store(last)
	return Isolation{c, last}
}

// Lasts reports whether nobody has been heard since.
func (i Isolation) Lasts() bool { return i.of.cutOff.Load() == i.last && i.of.last.Load() == i.last }

// End notes that somebody answers, whom Raft may not hear.
func (i Isolation) End() { i.of.cutOff.CompareAndSwap(i.last, 0) }
