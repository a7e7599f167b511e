package noderpc

import (
	"context"
	"errors"
	"runtime"
	"sync/atomic"
)

// Gate names a semaphore that limits how many requests of one kind run concurrently on a node
// (NET-5).
type Gate uint8

// The gates. Long polls and operations that call other nodes use GateNone: they would hold a slot
// while they wait, and two nodes could deadlock.
const (
	GateNone    Gate = iota
	GateCommit       // commits; for a replicated partition they wait for GateCopy on other nodes
	GateCopy         // replication from a leader; needs the local disk, but no other node
	GateConsume      // consumes that do not wait; a failing disk may delay them
	GateSettle       // acks, extends and nacks; never wait for a disk, even indirectly
	gateCount
)

// Limits on the resources that a node spends on its peers.
const (
	gateMin    = 64        // minimum slots of a gate
	gatePerCPU = 4         // slots per processor, if that gives more
	waitingMax = 256 << 20 // bytes of requests that wait for a gate or for metadata to catch up
)

// Errors of waiting for a gate.
var (
	errBusy   = errors.New("node busy")
	errGaveUp = errors.New("requester gave up")
)

// gates holds the semaphores of one node.
type gates struct {
	slots   [gateCount]chan struct{} // GateNone has none
	waiting atomic.Int64             // bytes of requests that wait
}

func newGates() *gates {
	n := max(gateMin, gatePerCPU*runtime.GOMAXPROCS(0))
	g := &gates{}
	for gate := GateCommit; gate < gateCount; gate++ {
		g.slots[gate] = make(chan struct{}, n)
	}
	return g
}

// enter waits for a slot for a request of size bytes. It returns errBusy instead of waiting if
// waitingMax is reached, and errGaveUp if ctx ends. After success, the caller must call leave.
func (g *gates) enter(ctx context.Context, gate Gate, size int) error {
	slots := g.slots[gate]
	if slots == nil {
		return nil
	}
	select {
	case slots <- struct{}{}:
		return nil
	default:
	}
	return g.wait(size, func() error {
		select {
		case slots <- struct{}{}:
			return nil
		case <-ctx.Done():
			return errGaveUp
		}
	})
}

// wait runs f while counting size bytes as waiting. It returns errBusy if that would exceed
// waitingMax.
func (g *gates) wait(size int, f func() error) error {
	defer g.waiting.Add(-int64(size))
	if g.waiting.Add(int64(size)) > waitingMax {
		return errBusy
	}
	return f()
}

func (g *gates) leave(gate Gate) {
	if slots := g.slots[gate]; slots != nil {
		<-slots
	}
}
