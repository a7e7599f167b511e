package noderpc

import (
	"slices"
	"sync"
)

// unprovenMax bounds the connections on which no stream has shown a proof yet.
const unprovenMax = 128

// unprovenConns are the connections on which no stream has shown a proof yet, oldest first.
// There is always room for another: it takes the place of the oldest one of the address
// that holds the most. So an address with many evicts only its own, and a peer, which needs a
// moment to show its proof, is let in however many wait.
type unprovenConns struct {
	mu   sync.Mutex
	list []*serverConn
}

// admit adds a connection, and returns the one that has to go for it, if any.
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

// prove notes that a stream of c showed a proof. It reports false when c had to go before:
// its peer is told that nothing of it was run.
func (s *unprovenConns) prove(c *serverConn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !c.proved.Load() && s.remove(c) {
		c.proved.Store(true)
	}
	return c.proved.Load()
}

// leave forgets a connection, and reports whether it was one without a proof: it proves
// nothing any more.
func (s *unprovenConns) leave(c *serverConn) bool {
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
