package noderpc

import (
	"context"
	"errors"
	"runtime"
	"sync/atomic"
)

// Gate bounds how many requests of a kind run at once on a node (NET-5).
type Gate uint8

// The gates. Long polls, and operations that call peers themselves, pass none: they would
// hold a slot while they wait, and two nodes could wait for each other.
const (
	GateNone    Gate = iota
	GateCommit       // records a peer commits; those of a partition with copies wait for GateCopy elsewhere
	GateCopy         // what a leader sends a copy: it needs this node's disk, and waits for no other node
	GateConsume      // records that are leased without waiting; a sick disk may hold them up
	GateSettle       // acks and their like: they need no disk, and wait for nothing that does
	gateCount
)

// Bounds of what a node holds for its peers.
const (
	gateMin    = 64        // slots of a gate, or
	gatePerCPU = 4         // so many per processor
	waitingMax = 256 << 20 // bytes of requests that wait for a gate, or for the replica
)

// Ends of waiting for a gate.
var (
	errBusy   = errors.New("node busy")
	errGaveUp = errors.New("requester gave up")
)

// gates are those of one node.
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

// enter waits for a slot for a request of size bytes: not at all when the node holds as
// many waiting bytes as it may (errBusy), and only while ctx lives (errGaveUp). Who
// entered leaves.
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

// wait runs f while a request of size bytes waits, unless the node holds as many waiting bytes as
// it may (errBusy).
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
