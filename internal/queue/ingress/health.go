package ingress

import "time"

// outcome is how a commit ended.
type outcome uint8

const (
	committed outcome = iota
	// refused means that the leader has another incarnation of the topic. It does not count as a failure.
	refused
	// rerouteNow means that too few replicas are in sync and nothing was appended, or that the commit
	// failed while a producer waits and cannot afford rerouteGrace.
	rerouteNow
	// moved means that the node no longer leads the partition, or does not lead it yet.
	moved
	failed
)

// health tracks whether commits to a partition succeed. It does no I/O and takes the time as an argument.
type health struct {
	hung         int       // commits to it that take longer than hungAfter
	failingSince time.Time // start of the first commit that failed or hung; zero = not failing
	retryAt      time.Time // of the next attempt, while failing
	dead         bool      // membership reported the owner dead
	rerouteNow   bool      // reroute without waiting for rerouteGrace; see the outcome of that name
}

// healthy reports whether the partition may be sent full batches.
func (h *health) healthy() bool { return h.hung == 0 && h.failingSince.IsZero() }

// retriable reports whether a single record may be sent to probe a failing partition.
func (h *health) retriable(now time.Time) bool {
	return h.hung == 0 && !h.failingSince.IsZero() && !now.Before(h.retryAt)
}

// rerouting reports whether the partition's records go to another partition: its leader is dead,
// rerouteNow is set, or commits have failed or hung for rerouteGrace.
func (h *health) rerouting(now time.Time) bool {
	return h.dead || h.rerouteNow || !h.failingSince.IsZero() && now.Sub(h.failingSince) >= rerouteGrace
}

// noteHung records that a commit started at launched is taking too long. The commit may never end, because
// a local sync has no timeout.
func (h *health) noteHung(launched time.Time) {
	h.hung++
	if h.failingSince.IsZero() {
		h.failingSince = launched
	}
}

// noteResult records the end of a commit started at launched.
func (h *health) noteResult(o outcome, launched, now time.Time) {
	h.rerouteNow = o == rerouteNow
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

// noteLiveness records membership's view of the leader. A dead leader counts as failing at once. A leader
// that is alive again is retried without waiting for the backoff.
func (h *health) noteLiveness(alive bool, now time.Time) {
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

// checkHungBy makes tick check the tasks no later than at.
func (s *scheduler) checkHungBy(at time.Time) {
	if s.load.next.IsZero() || at.Before(s.load.next) {
		s.load.next = at
	}
}

// tick marks the commits that take too long as hung.
func (s *scheduler) tick(now time.Time) {
	if s.load.next.IsZero() || now.Before(s.load.next) {
		return
	}
	s.load.next = time.Time{}
	for _, f := range s.load.tasks {
		switch {
		case f.at == nil || f.hung:
		case now.Sub(f.launched) > hungAfter:
			s.markHung(f, now)
		default:
			s.checkHungBy(f.launched.Add(hungAfter + 1))
		}
	}
}

// markHung frees the slot of a commit that takes too long. Its records are released only when it ends. A
// remote commit ends when its timeout expires, or within seconds if the node is unreachable, because
// noderpc then closes the connection (link.watch). A local commit ends when the sync does.
func (s *scheduler) markHung(f *task, now time.Time) {
	f.hung = true
	f.at.noteHung(f.launched)
	// Do not reroute at once if this commit retries records that may be stored: more records of the same
	// failed commit are queued behind them, and another partition would store those a second time.
	f.at.rerouteNow = f.at.rerouteNow || f.urgent && f.since == 0
	f.owner.hung++
	f.owner.inFlight--
	s.load.slots--
	s.load.records -= f.fresh()
	s.progress.exempt(f.from)
	if f.from.reroutedCommit == f {
		f.from.reroutedCommit = nil
	}
	s.schedule(f.from, now)
}
