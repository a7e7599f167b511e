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
	announcementTime = time.Second // how long a record is held back for the node it was announced to
	tokenTTLMax      = time.Minute // longer TTLs are capped, because no consumer waits longer
	tokenNodeMax     = 1024        // nodes with a token on one topic; further ones are ignored
	announceMax      = 16          // concurrent announcements to one node
	announceQueueMax = 1024        // queued announcements for one node
)

// Notifier sends announcements to other nodes. Package peer implements it.
type Notifier interface {
	// NotifyToken tells the node at addr that topic has a record for its consumers,
	// and returns whether that node will claim the record.
	NotifyToken(ctx context.Context, addr, topic string) (claim bool, err error)
}

// token represents the consumers of another node that wait for a topic. Announcing
// one record uses it up. A token holds back no records by itself.
type token struct {
	node  string // member id
	addr  string // where announcements go
	until int64  // expiry, in Broker.now time
}

// announcement is one record that was offered to another node. The record is held
// back until that node claims or declines it, or the announcement expires.
type announcement struct {
	topic *topic
	node  string
	addr  string
	until int64 // expiry, in Broker.now time
}

// RegisterToken records that consumers on another node wait for a topic for the
// next ttl. An existing token is renewed and keeps its position in the queue, and a
// ttl of 0 removes it. Both a new and a renewed token trigger the pump, so that a
// backlog drains. If this node leads no partition of the topic, the token is
// ignored; the sender's metadata will soon catch up.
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
	for p := range v.Partitions { // after registering, so that idle eviction does not close them again
		if v.OwnerOf(p) == b.opts.Node {
			b.prepare(t, v, p)
		}
	}
	if b.released.Load() {
		t.waiters.close(false) // the entry may have been created after ReleaseWaiters ran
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

// Refer sends the topic's longest-parked consumer to the partition leader that
// announced a record, or to all other leaders if owner is "". It returns false if
// no referable consumer is parked.
func (b *Broker) Refer(name, owner string) bool {
	t := b.entry(name)
	return t != nil && t.waiters.refer(&Referral{Owner: owner})
}

// EndClaim ends the oldest announcement to node after that node's claim has been
// served. An empty node matches any announcement.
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

// endAnnouncement removes the oldest announcement for which meant is true, and
// reports whether there was one.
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
