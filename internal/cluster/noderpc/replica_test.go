package noderpc

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"testing"
	"time"
)

// copyAt is a replica that tests move by hand.
type copyAt struct {
	noReplica
	mu    sync.Mutex
	index uint64
	moved chan struct{}
	asked chan uint64 // what Reach had to wait for
}

func newCopyAt(index uint64) *copyAt {
	return &copyAt{index: index, moved: make(chan struct{}), asked: make(chan uint64, 16)}
}

func (c *copyAt) Index() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.index
}

func (c *copyAt) move(index uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.index = index
	close(c.moved)
	c.moved = make(chan struct{})
}

func (c *copyAt) Reach(ctx context.Context, index uint64) bool {
	for told := false; ; told = true {
		c.mu.Lock()
		at, moved := c.index, c.moved
		c.mu.Unlock()
		if at >= index {
			return true
		}
		if !told {
			c.asked <- index
		}
		select {
		case <-moved:
		case <-ctx.Done():
			return false
		}
	}
}

// between is a server and a client whose nodes have replicas.
func between(t *testing.T, server, client *copyAt) (*Server, *Client) {
	return serve(t, func(o *ServerOptions) { o.Replica = server }), dialler(t, func(o *ClientOptions) { o.Replica = client })
}

// TestRequestWaitsForItsIndex: a handler runs once this replica shows what the requester's
// did, with small bodies and with those that are written apart.
func TestRequestWaitsForItsIndex(t *testing.T) {
	for _, size := range []int{1, joinMax + 1} {
		there, here := newCopyAt(6), newCopyAt(7)
		s, c := between(t, there, here)
		s.Handle(OpCommitProduce, func(ctx context.Context, body []byte) Response {
			if there.Index() < 7 || Behind(ctx) {
				t.Errorf("served at index %d, behind: %v", there.Index(), Behind(ctx))
			}
			return echo(ctx, body)
		}, nil)
		body := bytes.Repeat([]byte{42}, size)
		done := make(chan error, 1)
		go func() {
			res, err := c.Call(within(t, soon), s.Addr(), OpCommitProduce, body)
			if err == nil && !bytes.Equal(res.Body, body) {
				err = errors.New("another body came back")
			}
			done <- err
		}()
		if index := receive(t, there.asked, "the request waits"); index != 7 {
			t.Errorf("it waits for %d, want 7", index)
		}
		there.move(8)
		if index := receive(t, here.asked, "the caller waits for the answer's index"); index != 8 {
			t.Errorf("the caller waits for %d, want 8", index)
		}
		select {
		case err := <-done:
			t.Fatalf("answered before this replica shows what the other's did: %v", err)
		default:
		}
		here.move(8)
		if err := receive(t, done, "the answer"); err != nil {
			t.Error(err)
		}
	}
}

// TestAloneOperationsDoNotWait: a node joins and reports whatever the replicas are.
func TestAloneOperationsDoNotWait(t *testing.T) {
	there, here := newCopyAt(1), newCopyAt(9)
	s, c := between(t, there, here)
	for _, op := range []Op{OpJoinCluster, OpRegisterMember, OpNodeStatus} {
		s.Handle(op, echo, nil)
		if _, err := c.Call(within(t, soon), s.Addr(), op, nil); err != nil {
			t.Error(err)
		}
	}
	there.move(20)
	if _, err := c.Call(within(t, soon), s.Addr(), OpJoinCluster, nil); err != nil {
		t.Error(err)
	}
	if n := len(there.asked) + len(here.asked); n > 0 {
		t.Errorf("%d waits", n)
	}
}

// stuck is a replica that does not come further.
type stuck struct{ noReplica }

func (stuck) Index() uint64                              { return 1 }
func (stuck) Reach(_ context.Context, index uint64) bool { return index <= 1 }

// TestHandlerKnowsThatItIsBehind: a request is served all the same where the replica does
// not come as far as its requester's, and its handler can tell.
func TestHandlerKnowsThatItIsBehind(t *testing.T) {
	here := newCopyAt(2)
	s := serve(t, func(o *ServerOptions) { o.Replica = stuck{} })
	c := dialler(t, func(o *ClientOptions) { o.Replica = here })
	s.Handle(OpAck, func(ctx context.Context, _ []byte) Response {
		if !Behind(ctx) {
			t.Error("the handler is not told")
		}
		return Response{Status: 204}
	}, nil)
	if res, err := c.Call(within(t, soon), s.Addr(), OpAck, nil); err != nil || res.Status != 204 {
		t.Errorf("%+v, %v", res, err)
	}
}

// TestRequestThatGaveUpWhileItWaited is not applied.
func TestRequestThatGaveUpWhileItWaited(t *testing.T) {
	there := newCopyAt(1)
	s, c := between(t, there, newCopyAt(2))
	ran := make(chan struct{}, 1)
	s.Handle(OpAck, func(context.Context, []byte) Response { ran <- struct{}{}; return Response{Status: 204} }, func([]byte) Gate { return GateConsume })
	ctx, cancel := context.WithCancel(within(t, 5*time.Second))
	go func() { <-there.asked; cancel() }()
	if _, err := c.Call(ctx, s.Addr(), OpAck, nil); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
	if err := s.Close(); err != nil { // waits for its handlers
		t.Error(err)
	}
	if len(ran) > 0 {
		t.Error("applied for a requester who is gone")
	}
}

// TestWaitForTheReplicaHoldsNoGate: as many requests as a gate lets through wait for a slow
// replica, and one that need not wait is served.
func TestWaitForTheReplicaHoldsNoGate(t *testing.T) {
	there, ahead := newCopyAt(1), newCopyAt(2)
	there.asked = make(chan uint64, 1024)
	s, c := between(t, there, ahead)
	s.Handle(OpAck, echo, func([]byte) Gate { return GateSettle })
	var waiting sync.WaitGroup
	slots := cap(s.gates.slots[GateSettle])
	for range slots {
		waiting.Go(func() {
			if _, err := c.Call(within(t, soon), s.Addr(), OpAck, nil); err != nil {
				t.Error(err)
			}
		})
	}
	for range slots {
		receive(t, there.asked, "a request to wait for the replica")
	}
	if _, err := dialler(t, nil).Call(within(t, soon/2), s.Addr(), OpAck, nil); err != nil {
		t.Errorf("one that need not wait: %v", err)
	}
	there.move(2)
	waiting.Wait()
}
