package broker

import (
	"context"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/workers"
)

// notifier sends announcements to other nodes on behalf of the pump, and releases
// the held-back records when announcements expire. Each node has its own queue and
// workers, so a hung node delays no other. A node without pending announcements
// costs nothing.
type notifier struct {
	b    *Broker
	poke chan struct{} // capacity 1; signals that due is no longer empty

	mu      sync.Mutex // guards all below
	outputs map[string]*output
	due     []*announcement // sorted by expiry, because all have the same duration
}

// output holds the unsent announcements for one node. It exists only while there
// are announcements to send.
type output struct {
	queue   []*announcement // oldest first
	workers int
}

func newNotifier(b *Broker) *notifier {
	return &notifier{b: b, poke: make(chan struct{}, 1), outputs: make(map[string]*output)}
}

// announce queues an announcement of one record for the token's node and returns
// it. It returns nil if that node's queue is full. The token is used up either way,
// and the node registers a new one.
func (n *notifier) announce(t *topic, tk *token) *announcement {
	n.mu.Lock()
	defer n.mu.Unlock()
	o := n.outputs[tk.node]
	if o == nil {
		o = new(output)
		n.outputs[tk.node] = o
	}
	if len(o.queue) >= announceQueueMax || n.b.ctx.Err() != nil {
		return nil
	}
	a := &announcement{topic: t, node: tk.node, addr: tk.addr, until: n.b.now() + int64(announcementTime)}
	o.queue = append(o.queue, a)
	n.due = append(n.due, a)
	if o.workers < announceMax {
		o.workers++
		n.b.workers.Go(func() { n.send(tk.node, o) })
	}
	if len(n.due) == 1 {
		workers.Wake(n.poke)
	}
	return a
}

// send sends a node's announcements until its queue is empty.
func (n *notifier) send(node string, o *output) {
	for a := n.next(node, o); a != nil; a = n.next(node, o) {
		left := time.Duration(a.until - n.b.now())
		if left <= 0 {
			continue // expired while in the queue
		}
		ctx, cancel := context.WithTimeout(n.b.ctx, left)
		claim, err := n.b.opts.Notifier.NotifyToken(ctx, a.addr, a.topic.name)
		cancel()
		if err != nil || !claim {
			n.end(a)
		}
	}
}

func (n *notifier) next(node string, o *output) *announcement {
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(o.queue) == 0 || n.b.ctx.Err() != nil {
		if o.workers--; o.workers == 0 {
			delete(n.outputs, node)
		}
		return nil
	}
	a := o.queue[0]
	o.queue = o.queue[1:]
	return a
}

// end releases the record held back by a, unless a has already ended.
func (n *notifier) end(a *announcement) {
	if a.topic.waiters.endAnnouncement(func(x *announcement) bool { return x == a }) {
		n.b.pump.kick(a.topic)
	}
}

// run ends announcements as they expire.
func (n *notifier) run() {
	for {
		a := n.first()
		if a == nil {
			select {
			case <-n.poke:
				continue
			case <-n.b.ctx.Done():
				return
			}
		}
		if a.until > n.b.now() && !clock.SleepUntil(n.b.ctx, n.b.opts.Clock, n.b.epoch.Add(time.Duration(a.until))) {
			return
		}
		n.mu.Lock()
		n.due = n.due[1:]
		n.mu.Unlock()
		n.end(a)
	}
}

func (n *notifier) first() *announcement {
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(n.due) == 0 {
		n.due = nil
		return nil
	}
	return n.due[0]
}
