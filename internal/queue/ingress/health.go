package ingress

import "time"

// outcome is how a commit ended.
type outcome uint8

const (
	committed outcome = iota
	// refused: the owner has another incarnation; not a failure.
	refused
	// lacking: too few copies of the partition are in sync, and nothing was appended; or it failed
	// while a producer waits, who does not care for the grace.
	lacking
	// moved: the node that was asked does not lead the partition any more, or not yet.
	moved
	failed
)

// health is how a partition has been doing as a place to commit to. No I/O, no clock:
// every call is told what time it is.
type health struct {
	hung         int       // commits to it that take longer than hungAfter
	failingSince time.Time // start of the first commit that failed or hung; zero = not failing
	retryAt      time.Time // of the next attempt, while failing
	dead         bool      // membership reported the owner dead
	lacking      bool      // the last commit was refused for want of copies
}

// well reports whether it takes whole batches.
func (h *health) well() bool { return h.hung == 0 && h.failingSince.IsZero() }

// retriable reports whether one record may find out if it is well again.
func (h *health) retriable(now time.Time) bool {
	return h.hung == 0 && !h.failingSince.IsZero() && !now.Before(h.retryAt)
}

// rerouting reports whether its records go elsewhere: its owner is dead, or says that nothing
// can be committed, or commits have failed or hung for the grace.
func (h *health) rerouting(now time.Time) bool {
	return h.dead || h.lacking || !h.failingSince.IsZero() && now.Sub(h.failingSince) >= rerouteGrace
}

// hangs notes that a commit that began at launched takes too long. It may never end: a sync
// on this node has no time limit.
func (h *health) hangs(launched time.Time) {
	h.hung++
	if h.failingSince.IsZero() {
		h.failingSince = launched
	}
}

// landed notes the end of a commit that began at launched.
func (h *health) landed(o outcome, launched, now time.Time) {
	h.lacking = o == lacking
	if o == committed || o == refused {
		if h.hung == 0 { // else others still hang
			h.failingSince, h.retryAt, h.dead = time.Time{}, time.Time{}, false
		}
		return
	}
	if h.failingSince.IsZero() {
		h.failingSince = launched
	}
	h.retryAt = now.Add(failureBackoff)
	if o == moved && !h.rerouting(now) {
		h.retryAt = now.Add(movedBackoff)
	}
}

// seen notes what membership says of the owner. One that is dead counts as failing at
// once; one that is alive again is tried without waiting for the backoff.
func (h *health) seen(alive bool, now time.Time) {
	switch {
	case alive && h.dead:
		h.dead, h.retryAt = false, now
	case !alive && !h.dead:
		h.dead = true
		if h.failingSince.IsZero() {
			h.failingSince, h.retryAt = now, now
		}
	}
}

// flightDue has tick look at the flights no later than at.
func (s *scheduler) flightDue(at time.Time) {
	if s.load.next.IsZero() || at.Before(s.load.next) {
		s.load.next = at
	}
}

// tick turns commits hung that take too long.
func (s *scheduler) tick(now time.Time) {
	if s.load.next.IsZero() || now.Before(s.load.next) {
		return
	}
	s.load.next = time.Time{}
	for _, f := range s.load.flights {
		switch {
		case f.at == nil || f.hung:
		case now.Sub(f.launched) > hungAfter:
			s.hang(f, now)
		default:
			s.flightDue(f.launched.Add(hungAfter + 1))
		}
	}
}

// hang gives the slot of a commit back that takes too long. The records in it are free again when
// it ends: on another node at the latest after its budget, and within seconds if nothing comes
// from there any more, because noderpc closes the silent connection (link.watch); here when the
// sync does.
func (s *scheduler) hang(f *flight, now time.Time) {
	f.hung = true
	f.at.hangs(f.launched)
	// Behind records that may be stored wait others of that commit: elsewhere they would be stored twice.
	f.at.lacking = f.at.lacking || f.urgent && f.since == 0
	f.owner.hung++
	f.owner.inFlight--
	s.load.slots--
	s.load.records -= f.fresh()
	s.progress.exempt(f.from)
	if f.from.away == f {
		f.from.away = nil
	}
	s.schedule(f.from, now)
}
