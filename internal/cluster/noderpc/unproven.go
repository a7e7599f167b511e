package noderpc

import (
	"slices"
	"sync"
)

// unprovenMax limits the connections that have no authenticated stream yet.
const unprovenMax = 128

// unprovenConns lists the connections that have no authenticated stream yet, oldest first. A new
// connection is always admitted; at the limit, it evicts the oldest connection of the host that has
// the most. A host with many connections therefore evicts only its own, and a real peer, which
// authenticates quickly, gets in however many others are waiting.
type unprovenConns struct {
	mu   sync.Mutex
	list []*serverConn
}

// admit adds a connection and returns the one to evict, if any.
func (s *unprovenConns) admit(c *serverConn) (evicted *serverConn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.list = append(s.list, c)
	if len(s.list) <= unprovenMax {
		return nil
	}
	held := map[string]int{}
	most := 0
	for _, c := range s.list {
		held[c.host]++
		most = max(most, held[c.host])
	}
	i := slices.IndexFunc(s.list, func(c *serverConn) bool { return held[c.host] == most })
	evicted = s.list[i]
	s.list = slices.Delete(s.list, i, i+1)
	return evicted
}

// prove records that a stream of c was authenticated. It returns false if c was already evicted;
// its peer is then told that no request was run.
func (s *unprovenConns) prove(c *serverConn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !c.proved.Load() && s.remove(c) {
		c.proved.Store(true)
	}
	return c.proved.Load()
}

// discard removes a connection and reports whether it was still unauthenticated. If so, it can no
// longer authenticate.
func (s *unprovenConns) discard(c *serverConn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.remove(c)
}

// remove reports whether c was there. Caller holds mu.
func (s *unprovenConns) remove(c *serverConn) bool {
	i := slices.Index(s.list, c)
	if i >= 0 {
		s.list = slices.Delete(s.list, i, i+1)
	}
	return i >= 0
}
