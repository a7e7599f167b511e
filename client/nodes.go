package client

import (
	"slices"
	"sync"
	"time"
)

// node is one base URL and its recent health.
type node struct {
	base     string
	failures int       // consecutive
	failedAt time.Time // the last one
	open     bool      // the circuit breaker is open: failures reached the limit
	probeAt  time.Time // while open: when the next probe request may be sent
	pausedTo time.Time // the end of its last Retry-After
}

// usable reports whether a request may go to n now. A node with an open breaker gets one probe request per
// cooldown, and the first success closes the breaker.
func (n *node) usable(now time.Time) bool {
	return !now.Before(n.pausedTo) && (!n.open || !now.Before(n.probeAt))
}

// nodes balances requests round-robin over the usable nodes. If none is usable, it picks the node that failed
// longest ago.
type nodes struct {
	opt *options

	mu   sync.Mutex // guards below
	all  []*node
	next int
}

func newNodes(bases []string, opt *options) *nodes {
	ns := &nodes{opt: opt}
	for _, b := range bases {
		ns.all = append(ns.all, &node{base: b})
	}
	return ns
}

func (ns *nodes) bases() []string {
	out := make([]string, len(ns.all)) // neither the slice nor a base ever changes
	for i, n := range ns.all {
		out[i] = n.base
	}
	return out
}

// pick chooses the node for the next attempt. It returns avoid, the last node tried, only if no other node is
// usable.
func (ns *nodes) pick(now time.Time, avoid *node) *node {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	start := ns.next
	ns.next = (ns.next + 1) % len(ns.all)
	var again *node
	for i := range ns.all {
		n := ns.all[(start+i)%len(ns.all)]
		switch {
		case !n.usable(now):
		case n == avoid:
			again = n
		default:
			return ns.chosen(n, now)
		}
	}
	if again != nil {
		return ns.chosen(again, now)
	}
	return ns.chosen(ns.oldestFailure(), now)
}

// chosen records that n gets a request. The caller holds mu.
func (ns *nodes) chosen(n *node, now time.Time) *node {
	if n.open {
		n.probeAt = now.Add(ns.opt.breakFor)
	}
	return n
}

// oldestFailure returns the node that failed longest ago. The caller holds mu.
func (ns *nodes) oldestFailure() *node {
	return slices.MinFunc(ns.all, func(a, b *node) int { return a.failedAt.Compare(b.failedAt) })
}

// other reports whether a node besides n could take a request now.
func (ns *nodes) other(n *node, now time.Time) bool {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	return slices.ContainsFunc(ns.all, func(o *node) bool { return o != n && o.usable(now) })
}

// ok records a response that shows that n is healthy.
func (ns *nodes) ok(n *node) {
	ns.mu.Lock()
	back := n.open
	n.failures, n.open = 0, false
	ns.mu.Unlock()
	if back {
		ns.opt.log.Info("node is responding again", "node", n.base)
	}
}

// failed records a failure of n, and opens its breaker after too many consecutive ones.
func (ns *nodes) failed(n *node, now time.Time, err error) {
	ns.mu.Lock()
	n.failures++
	n.failedAt = now
	opened := !n.open && n.failures >= ns.opt.breakAfter
	if n.failures >= ns.opt.breakAfter {
		n.open, n.probeAt = true, now.Add(ns.opt.breakFor)
	}
	ns.mu.Unlock()
	if opened {
		ns.opt.log.Warn("node keeps failing; avoiding it", "node", n.base, "failures", ns.opt.breakAfter, "err", err)
	}
}

// pause keeps requests away from n until its Retry-After ends.
func (ns *nodes) pause(n *node, until time.Time) {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	if until.After(n.pausedTo) {
		n.pausedTo = until
		n.failedAt = until // oldestFailure then prefers the node whose pause ends first
	}
}
