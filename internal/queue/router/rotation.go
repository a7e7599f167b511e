package router

import (
	"slices"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/cluster/peer"
)

// emptyBackoff is how long a leader that had no messages is asked only after all others. It
// bounds the requests that an empty leader costs busy consumers, and the delay of its next message.
const emptyBackoff = 100 * time.Millisecond

// self is this node's index in a rotation; route.others[i] has the index i+1.
const self = 0

// rotation decides which leader of a topic a consume asks next (RT-2). It is a smooth weighted
// round robin, counted in messages. A leader's weight is the number of its partitions that have a
// backlog, and each leader rotates over those, so all such partitions get the same share.
type rotation struct {
	mu     sync.Mutex // guards the elements of shares
	shares []share
}

// share is the state of one leader in a rotation. Times are on Router.now.
type share struct {
	id     string
	leads  int   // number of partitions that it leads
	weight int   // at least 1, so that a new backlog is found; 0 if this node leads no partition
	credit int   // grows while others are asked; the leader with the most is next
	after  int64 // until then the leader is asked last or, if it failed, not at all
	failed bool  // the last request to it got no response
}

// newRotation starts with every partition counted as backlogged. It keeps the credits of the
// rotation it replaces, if any, or frequent changes of a topic would favour the first leader.
func newRotation(node string, to *route, old *rotation) *rotation {
	r := &rotation{shares: []share{self: {id: node}}}
	for _, o := range to.others {
		r.shares = append(r.shares, share{id: o.ID})
	}
	for _, owner := range to.view.Owners {
		if s := r.find(owner); s != nil {
			s.leads++
			s.weight++
		}
	}
	if old != nil {
		old.mu.Lock()
		defer old.mu.Unlock()
		for _, was := range old.shares {
			if s := r.find(was.id); s != nil {
				s.credit, s.after, s.failed = was.credit, was.after, was.failed
			}
		}
	}
	return r
}

func (r *rotation) find(id string) *share {
	if i := slices.IndexFunc(r.shares, func(s share) bool { return s.id == id }); i >= 0 {
		return &r.shares[i]
	}
	return nil
}

// next picks a leader that skip does not exclude and charges it for want messages. It returns
// false when there is none. Charging before the request spreads concurrent consumes, and keeps
// an empty leader from saving up credit.
func (r *rotation) next(now int64, want int, skip []bool) (int, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, backedOff := range []bool{false, true} {
		best, total := -1, 0
		for i := range r.shares {
			s := &r.shares[i]
			if skip[i] || now < s.after && (s.failed || !backedOff) {
				continue
			}
			s.credit += s.weight * want
			total += s.weight * want
			if best < 0 || s.credit > r.shares[best].credit {
				best = i
			}
		}
		if best < 0 {
			continue
		}
		s := &r.shares[best]
		s.credit -= total
		if s.failed {
			s.after = now + int64(skipUnreachableFor) // only this consume waits to see whether it is back
		}
		return best, true
	}
	return 0, false
}

// served records that a leader had messages, or is this node, and how many of its partitions have
// a backlog. A leader that does not report that counts with all its partitions.
func (r *rotation) served(i, backlogged int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := &r.shares[i]
	s.after, s.failed = 0, false
	s.weight = s.leads
	if backlogged != peer.BacklogUnknown {
		s.weight = min(max(backlogged, 1), s.leads)
	}
}

// missed records that another leader had no messages, or that the request failed.
func (r *rotation) missed(i int, now int64, failed bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := &r.shares[i]
	s.weight, s.after, s.failed = 1, now+int64(emptyBackoff), failed
}
