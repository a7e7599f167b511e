package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
	"github.com/narad-mq/narad/tests/ledger"
)

// steady is traffic through all nodes of a cluster whose nodes are restarted in good order.
// Its ledgers know of no fault, so they excuse nothing.
type steady struct {
	c       *cluster
	clients []*client.Client // of one initial member each, none tries twice
	books   map[string]*ledger.Ledger
	next    atomic.Int64
	halt    chan struct{} // closed to end the producers
	done    chan struct{} // closed to end the consumers
	senders sync.WaitGroup
	takers  sync.WaitGroup
}

// settleWithin is how long an ack is tried for: as long as a node takes to come back.
const settleWithin = patience

// produce sends through one node. What got no answer is not sent again.
func (s *steady) produce(by int, topic string) {
	for i := 0; ; i++ {
		select {
		case <-s.halt:
			return
		case <-time.After(pace):
		}
		ids, ms := make([]string, 1+i%batchSize), make([]client.Message, 1+i%batchSize)
		for j := range ids {
			ids[j] = fmt.Sprintf("%d-%d", by, s.next.Add(1))
			for _, book := range s.books {
				ms[j].Payload = book.Sending(ids[j], ledger.BodyMin)
			}
		}
		asked := s.ask(by)
		err := s.clients[by].ProduceBatch(context.Background(), topic, ms)
		for _, book := range s.books {
			book.Answered(err, ids...)
			s.judge(book, "a produce", err, asked.mayRefuse())
		}
	}
}

// request is how the cluster stood when a node was asked.
type request struct {
	c  *cluster
	at int     // which of the initial members was asked
	up []int64 // of each of them
}

func (s *steady) ask(at int) request {
	r := request{c: s.c, at: at}
	for _, n := range s.c.initial {
		r.up = append(r.up, n.up.Load())
	}
	return r
}

// restarted reports whether a node was stopping, down or not ready at any time since the request.
func (r request) restarted(i int) bool {
	return r.up[i]%2 == 0 || r.c.initial[i].up.Load() != r.up[i]
}

// ownRefusals are those of a node that stops (RUN-6), starts (RUN-2), or has not caught up (RT-7).
var ownRefusals = []string{"shutting_down", "not_ready", "control_plane_unavailable"}

// mayRefuse is the codes of the 503s that a produce or a consume may have got. A node that runs has none:
// its WAL takes the messages, and consumers are served from the other owners (C-18).
func (r request) mayRefuse() []string {
	if r.restarted(r.at) {
		return ownRefusals
	}
	return nil
}

// mayRefuseAck is the same for an ack, which needs the owner and brings its refusal back. With
// copies a node that runs always has one to ask (RS-9).
func (r request) mayRefuseAck() []string {
	for i := range r.up {
		if r.restarted(i) && (i == r.at || !r.c.copied) {
			return append([]string{"owner_down", "ack_not_delivered"}, ownRefusals...)
		}
	}
	// A bb7354d node does not wait out its dial backoff towards a leader that has just come back.
	if r.c.initial[r.at].released.Load() {
		return []string{"ack_not_delivered"}
	}
	return nil
}

// judge notes an answer that no graceful stop may cause: any refusal but a 503 with an allowed code.
func (s *steady) judge(book *ledger.Ledger, what string, err error, allowed []string) {
	var refused *client.Error
	if errors.As(err, &refused) && (refused.Status != 503 || !slices.Contains(allowed, refused.Code)) {
		book.Problem("%s was answered %d %s: %s; allowed is 503 with one of %q", what, refused.Status, refused.Code, refused.Message, allowed)
	}
}

// consume takes messages through one node, works on them for a moment and acks them.
func (s *steady) consume(by int, topic string, book *ledger.Ledger) {
	for {
		select {
		case <-s.done:
			return
		default:
		}
		began, asked := time.Now(), s.ask(by)
		ds, err := s.clients[by].Receive(context.Background(), topic, client.ReceiveOptions{Wait: time.Second, Max: 100})
		if s.judge(book, "a consume", err, asked.mayRefuse()); err != nil {
			<-time.After(failurePause)
			continue
		}
		s.settle(by, topic, book, ds, began)
	}
}

// work is how long a consumer has its messages before it acks them, at most.
const work = 300 * time.Millisecond

// settle acks deliveries until each ack is answered: at the node they came from, then at the
// others.
func (s *steady) settle(by int, topic string, book *ledger.Ledger, ds []client.Delivery, began time.Time) {
	ids := make([]string, len(ds))
	for i, d := range ds {
		ids[i] = book.Deliver(d, began)
	}
	<-time.After(time.Duration(rand.Int64N(int64(work))))
	for try := by; len(ds) > 0; try++ {
		if time.Since(began) > settleWithin {
			book.Problem("%d messages could not be acked within %v", len(ds), settleWithin)
			return
		}
		handles := make([]string, len(ds))
		for i := range ds {
			handles[i] = ds[i].Handle
		}
		sent, asked := time.Now(), s.ask(try%len(s.clients))
		errs, failed := s.clients[try%len(s.clients)].AckBatch(context.Background(), topic, handles)
		left, allowed := 0, asked.mayRefuseAck()
		for i := range ds {
			err := failed
			if err == nil {
				err = errs[i]
			}
			if err == nil {
				book.Acked(ids[i], ds[i], sent)
				continue
			}
			s.judge(book, fmt.Sprintf("try %d of an ack of %s at partition %d, %v after its consume,", try-by+1, ids[i], ds[i].Partition, time.Since(began)), err, allowed)
			var refused *client.Error
			if errors.As(err, &refused) && refused.Status != 503 {
				continue
			}
			ds[left], ids[left] = ds[i], ids[i]
			left++
		}
		if ds, ids = ds[:left], ids[:left]; left > 0 {
			<-time.After(failurePause)
		}
	}
}

// Nodes are restarted in good order, one after the other, while clients produce, consume and
// ack through all of them. Nothing is stored twice or delivered twice, in the topic or in its
// child, and no client is left in doubt: what it is told not to be done was not done. The child
// has another number of partitions, so that a copy goes to several owners at once.
func TestGracefulRestartsRepeatNothing(t *testing.T) { gracefulRestarts(form(t, 3)) }

// With copies the others take over what a node led, leases and all (RS-9).
func TestRS9GracefulRestartsHandOver(t *testing.T) { gracefulRestarts(formCopied(t, 3)) }

func gracefulRestarts(c *cluster) {
	t := c.t
	s := &steady{c: c, books: map[string]*ledger.Ledger{}, halt: make(chan struct{}), done: make(chan struct{})}
	first := c.initial[0].client()
	for _, in := range []client.CreateTopic{{Name: "orders", Partitions: 6}, {Name: "orders-copy", Partitions: 5, Parent: "orders"}} {
		if _, err := first.CreateTopic(t.Context(), in); err != nil {
			t.Fatal(err)
		}
		s.books[in.Name] = ledger.New(ledger.Windows{Copy: time.Nanosecond, Lease: time.Hour})
	}
	c.agree()
	for _, n := range c.initial {
		s.clients = append(s.clients, n.client())
	}
	for i := range s.clients {
		s.senders.Go(func() { s.produce(i, "orders") })
		for topic, book := range s.books {
			s.takers.Go(func() { s.consume(i, topic, book) })
		}
	}
	stopped := sync.OnceFunc(func() { close(s.halt); s.senders.Wait() })
	ended := sync.OnceFunc(func() { close(s.done); s.takers.Wait() })
	t.Cleanup(func() { stopped(); ended() })
	for i := range testutil.Rounds(6) {
		n := c.initial[i%3]
		c.stop(n)
		c.start(n)
		for topic, book := range s.books {
			if ps := book.Problems(); len(ps) > 0 {
				t.Fatalf("restart %d, %s: %s", i+1, topic, ps[0])
			}
		}
	}
	stopped()
	for topic, book := range s.books {
		testutil.Eventually(t, drainTimeout, func() bool { return book.Unacked() == 0 || len(book.Problems()) > 0 }, topic+": every accepted message to be acked")
	}
	ended()
	for topic, book := range s.books {
		book.Histories()
		for _, p := range book.Problems() {
			t.Errorf("%s: %s", topic, p)
		}
		t.Logf("%s: %+v", topic, book.Counts())
	}
}

// All machines get new addresses, and keep their volumes: the cluster goes on.
func TestEveryAddressChanges(t *testing.T) {
	c := form(t, 3)
	c.stored("kept", 20)
	c.kill(c.initial...)
	old := c.initial
	c.initial = nil
	for _, o := range old {
		n := c.add()
		n.ID, n.Dir = o.ID, o.Dir
		c.initial = append(c.initial, n)
	}
	c.launch(c.initial...)
	c.ready(c.initial...)
	c.initial[0].receive("kept", 20)
}
