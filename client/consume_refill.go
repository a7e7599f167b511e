package client

import (
	"context"
	"slices"
)

// refill sends a batch of acks with a receive request, which saves a request per batch. The server leases at most
// one message for each ack that succeeds, and that message takes over the slot. refill returns the leases that are
// still to be acked.
//
// It does nothing while a poller is asking for messages: then the topic has no backlog, or the poller gets it.
func (s *settler) refill(ls []*lease) (left []*lease) {
	k := s.k
	k.refilling.RLock()
	defer k.refilling.RUnlock()
	if k.polling.Err() != nil || k.polls.Load() > 0 || slices.ContainsFunc(ls, func(l *lease) bool { return l.awaitsPrevious(ls) }) {
		return ls
	}
	ctx, cancel := context.WithTimeout(k.receiving, k.visibility.get()/2) // leaves time to repeat the acks
	defer cancel()
	x := k.c.receiveWithAcks(ctx, k.topic, handlesOf(ls), ReceiveOptions{Pin: k.opt.Pin, Lease: k.opt.Lease}, maxAcked)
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
	k.enqueue(x.ds)
	k.slots.give(len(ls) - len(left) - len(x.ds))
	return left
}

// awaitsPrevious reports whether holdBack would keep l out of the batch.
func (l *lease) awaitsPrevious(batch []*lease) bool {
	return l.previous != nil && !l.previous.acked.Load() && !slices.Contains(batch, l.previous)
}
