package broker

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

// Bounds of delivery tokens (WAIT-3, WAIT-4).
const (
	announcementTime = time.Second // that a record is kept back for the node that was told of it
	tokenTTLMax      = time.Minute // longer waits are not served, so longer tokens are cut
	tokenNodeMax     = 1024        // nodes with a token on one topic; further ones are ignored
	announceMax      = 16          // announcements under way to one node
	announceQueueMax = 1024        // those that wait to be told to it
)

// Notifier carries announcements: package peer.
type Notifier interface {
	// NotifyToken tells the node at addr that topic has a record for its consumers, and
	// answers whether it will claim it.
	NotifyToken(ctx context.Context, addr, topic string) (claim bool, err error)
}

// token says that consumers of another node wait for a topic. It is spent by announcing
// one record, and takes nothing out of circulation.
type token struct {
	node  string // member id
	addr  string // where announcements go
	until int64  // on Broker.now
}

// announcement is one record that a node was told of. It is kept back for that node until its
// claim comes, it passes, or the time is over.
type announcement struct {
	topic *topic
	node  string
	addr  string
	until int64 // on Broker.now
}

// RegisterToken notes that consumers of a node wait for a topic for ttl from now; one that
// is there is renewed in its place. 0 drops it. The pump looks at the topic either way, so
// a backlog drains. A topic of which this node owns nothing keeps no token: whoever sent
// it knows better soon.
func (b *Broker) RegisterToken(node, addr, name string, ttl time.Duration) {
	t, v, err := b.lookup(name)
	if err != nil || !slices.Contains(v.Owners, b.opts.Node) {
		return
	}
	if ttl <= 0 {
		t.waiters.dropToken(node)
		return
	}
	t.waiters.register(token{node: node, addr: addr, until: b.now() + int64(min(ttl, tokenTTLMax))})
	for p := range v.Partitions { // afterwards: what is waited for is not closed
		if v.OwnerOf(p) == b.opts.Node {
			b.prepare(t, v, p)
		}
	}
	if b.released.Load() {
		t.waiters.close(false) // the entry may be younger than ReleaseWaiters
	}
	b.pump.kick(t)
}

// prepare opens a partition with files, so that the pump counts its backlog without reading
// anything.
func (b *Broker) prepare(t *topic, v *model.TopicView, p int) {
	_, err := b.get(t, v, p, false)
	if err != nil && !errors.Is(err, errNotOpened) && !errors.Is(err, model.ErrLogClosed) {
		b.pump.warn.Warn(b.logger, model.PartitionKey{Topic: t.name, Partition: p}.String(),
			"partition could not be opened for waiting consumers", "topic", t.name, "partition", p, "err", err)
	}
}

// Refer sends the consumer of topic that has been parked longest to the owner that announced
// a record, or to all other owners when owner is "". False when nobody is parked who could go.
func (b *Broker) Refer(name, owner string) bool {
	t := b.entry(name)
	return t != nil && t.waiters.refer(&Referral{Owner: owner})
}

// EndClaim ends the announcement that a node's claim answered, whoever the node
// is when it is "".
func (b *Broker) EndClaim(name, node string) {
	t := b.entry(name)
	if t != nil && t.waiters.endAnnouncement(func(h *announcement) bool { return node == "" || h.node == node }) {
		b.pump.kick(t)
	}
}

// register adds or renews the token of a node.
func (q *waiters) register(tk token) {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch w := q.tokens[tk.node]; {
	case q.closed:
	case w != nil:
		*w.token = tk
	case len(q.tokens) < tokenNodeMax:
		if q.tokens == nil {
			q.tokens = make(map[string]*waiter)
		}
		w = &waiter{pin: anyPartition, token: &tk}
		q.tokens[tk.node] = w
		q.shared.push(w)
		q.parked.Add(1)
	}
}

func (q *waiters) dropToken(node string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if w := q.tokens[node]; w != nil {
		q.takeOut(w)
	}
}

// endAnnouncement takes out the oldest announcement that is meant, and reports whether there was one.
func (q *waiters) endAnnouncement(meant func(*announcement) bool) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	for i, h := range q.announced {
		if meant(h) {
			q.announced = append(q.announced[:i], q.announced[i+1:]...)
			return true
		}
	}
	return false
}
