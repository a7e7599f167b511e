package fanout

import (
	"time"

	"github.com/narad-mq/narad/internal/cluster/catalog"
)

// versions are the metadata versions that a pass depends on.
type versions struct {
	topics, assignments uint64
}

func versionsOf(r Replica) versions {
	return versions{
		topics:      r.Version(catalog.DomainTopics),
		assignments: r.Version(catalog.DomainAssignments),
	}
}

// schedule decides on which ticks the reconciler makes a pass.
type schedule struct {
	seen   versions  // as of the last pass
	last   time.Time // of the last pass
	again  bool      // the last pass failed or left work behind
	behind bool      // the metadata was not current at the last tick
	ticks  int       // ticks with current metadata, including those without a pass
}

func newSchedule() schedule { return schedule{again: true} }

// tick returns what to do on this tick. current says whether the local metadata is provably current, and exited whether
// a cursor has ended since the last pass.
func (s *schedule) tick(now time.Time, v versions, current, exited bool) (pass, sweep bool) {
	if !current {
		s.behind = true
		s.again = s.again || exited
		return false, false
	}
	s.ticks++
	sweep = s.ticks%sweepTicks == 0
	pass = sweep || s.again || exited || s.behind || v != s.seen || now.Sub(s.last) >= reconcileForced
	s.behind = false
	if pass {
		s.seen, s.last, s.again = v, now, false
	}
	return pass, sweep
}

// unfinished requests another pass on the next tick.
func (s *schedule) unfinished() { s.again = true }
