package replica

import (
	"slices"
	"time"

	"github.com/narad-mq/narad/internal/peer"
)

// stuckAfter is for how long the steps to a copy fail until it is told of as stuck (RS-13a).
const stuckAfter = time.Minute

// failures are the steps that a copy refused or did not answer since it last got any further. One that is
// large, or waits for its turn, has none.
type failures struct{ first, last time.Time }

// add notes one more. Those before since count no longer.
func (f *failures) add(now, since time.Time) {
	if !f.first.After(since) {
		f.first = now
	}
	f.last = now
}

// lasted reports whether they began after since, and went on for stuckAfter.
func (f *failures) lasted(since time.Time) bool {
	return f.first.After(since) && f.last.Sub(f.first) >= stuckAfter
}

// noteAbsence notes what became of a request. A node that fails only those with records is not away.
func (k *link) noteAbsence(steps []peer.CopyStep, answered bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	switch {
	case answered && k.away:
		k.away, k.back = false, k.n.opts.Clock.Now()
	case !answered && !slices.ContainsFunc(steps, func(s peer.CopyStep) bool { return len(s.Chunk.Frames)+len(s.Files) > 0 }):
		k.away = true
	}
}

// backAt is when the node last came back. What failed until then is held against none of its copies: each may
// wait long for its turn to do better.
func (k *link) backAt() time.Time {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.back
}

// Stuck are the nodes whose copies are being made and get no further.
func (l *Leader) Stuck() (nodes []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, f := range l.copies {
		if !f.inSync() && f.failures.lasted(f.link.backAt()) {
			nodes = append(nodes, f.volume.Node)
		}
	}
	return nodes
}
