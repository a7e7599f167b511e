package metastore

import (
	"net"
	"sync/atomic"
	"testing"
	"time"

	narad "github.com/narad-mq/narad/internal/testing/testutil"
)

// heldConn holds what is written while there is a gate, until that is closed: as TCP does over a cut.
type heldConn struct {
	net.Conn
	gate *atomic.Pointer[chan struct{}]
}

func (c heldConn) Write(p []byte) (int, error) {
	if g := c.gate.Load(); g != nil {
		<-*g
	}
	return c.Conn.Write(p)
}

// heldCluster is one in which only narad-0 is elected.
func heldCluster(t *testing.T) (*Store, *atomic.Pointer[chan struct{}]) {
	gate := new(atomic.Pointer[chan struct{}])
	c := newCluster(t, 3, func(i int, o *Options) {
		dial := o.Dial
		o.Dial = func(addr string, d time.Duration) (net.Conn, error) {
			if i != 0 {
				return nil, errCut
			}
			conn, err := dial(addr, d)
			if err != nil {
				return nil, err
			}
			return heldConn{conn, gate}, nil
		}
	})
	return c.nodes[0].store, gate
}

// The leader is cut off and elected again over new connections; then its old heartbeats arrive, and are refused.
func TestLateHeartbeatOfAnOldTermDeposesNobody(t *testing.T) {
	s, gate := heldCluster(t)
	cut := make(chan struct{})
	gate.Store(&cut)
	narad.Eventually(t, clusterWait, func() bool { return !s.IsLeader() }, "the end of the lease")
	gate.Store(nil)
	narad.Eventually(t, clusterWait, func() bool { return s.LeaderTerm() != 0 }, "the next term")
	term := s.LeaderTerm()
	close(cut)
	for range 5 { // each takes a round of heartbeats
		if err := s.raft.VerifyLeader().Error(); err != nil || s.LeaderTerm() != term {
			t.Fatalf("led in term %d, now in %d: %v", term, s.LeaderTerm(), err)
		}
	}
}
