package replica

import "time"

// stuckAfter is for how long the steps to a copy fail until it is told of as stuck (RS-13a).
const stuckAfter = time.Minute

// failures are the steps that a copy refused or did not answer since it last got any further. One that is
// large, or waits for its turn, has none.
type failures struct{ first, last time.Time }

func (f *failures) add(now time.Time) {
	if f.first.IsZero() {
		f.first = now
	}
	f.last = now
}

// Stuck are the nodes whose copies are being made and get no further.
func (l *Leader) Stuck() (nodes []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, f := range l.copies {
		if !f.inSync() && f.failures.last.Sub(f.failures.first) >= stuckAfter {
			nodes = append(nodes, f.volume.Node)
		}
	}
	return nodes
}
