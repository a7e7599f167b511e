package client

import (
	"context"
	"slices"
)

// refill sends a batch of acks with a receive request for as many messages, which saves a request per batch. It
// returns the leases that are still to be acked.
//
// It does nothing while a poller is asking for messages: then the topic has no backlog, or the poller gets it.
// If an ack fails, the message that replaces it has borrowed its slot, and nothing more is received until that is
// repaid.
func (s *settler) refill(ls []*lease) (left []*lease) {
	k := s.k
	k.refilling.RLock()
	defer k.refilling.RUnlock()
	if k.polling.Err() != nil || k.polls.Load() > 0 || k.slots.overdrawn() || slices.ContainsFunc(ls, func(l *lease) bool { return l.awaitsPrevious(ls) }) {
		return ls
	}
	ctx, cancel := context.WithTimeout(k.receiving, k.visibility.get()/2) // leaves time to repeat the acks
	defer cancel()
	x := k.c.receiveWithAcks(ctx, k.topic, handlesOf(ls), ReceiveOptions{Max: len(ls), Pin: k.opt.Pin, Lease: k.opt.Lease})
	if x.err != nil {
		k.c.opt.log.Warn("receive failed; retrying", "topic", k.topic, "err", x.err)
	}
	for i, l := range ls {
		if x.acked(i) {
			l.acked.Store(true)
		} else {
			l.uncertain = x.mayHaveAcked(i)
			left = append(left, l)
		}
	}
	freed := len(ls) - len(left) - len(x.ds)
	k.slots.borrow(max(-freed, 0))
	k.enqueue(x.ds)
	k.slots.give(max(freed, 0))
	return left
}

// awaitsPrevious reports whether holdBack would keep l out of the batch.
func (l *lease) awaitsPrevious(batch []*lease) bool {
	return l.previous != nil && !l.previous.acked.Load() && !slices.Contains(batch, l.previous)
}
