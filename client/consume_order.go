package client

import "sync"

// OrderingKey is the value of Topic.Ordering with which the messages of each key are delivered in order.
const OrderingKey = "key"

// keyOrder makes the messages of each key of an ordered topic take turns. The server delivers one batch per
// key at a time, but a batch can hold several messages of a key, and a handler can outlast its lease.
type keyOrder struct {
	mu sync.Mutex
	// behind has an entry for each key that has a message in a handler or queued for a worker. The entry lists
	// the messages that follow that one.
	behind map[string][]*lease
}

// admit returns the messages of a received batch that a worker may start. The others get their turn through
// next. On a topic without ordering, it returns all of them.
func (k *consumer) admit(batch []*lease) []*lease {
	if k.order == nil {
		return batch
	}
	var start, stale []*lease
	last := map[string]*lease{}
	k.order.mu.Lock()
	for _, l := range batch {
		key := string(l.d.Key)
		if key == "" {
			start = append(start, l)
			continue
		}
		behind, busy := k.order.behind[key]
		if l.previous, last[key] = last[key], l; l.previous == nil {
			stale = append(stale, behind...) // the server has taken the key from an older batch
		}
		if busy {
			k.order.behind[key] = append(behind, l)
		} else {
			k.order.behind[key], start = nil, append(start, l)
		}
	}
	k.order.mu.Unlock()
	for _, l := range stale {
		k.leases.lose(l)
	}
	return start
}

// next returns the message whose turn comes after l, or nil.
func (k *consumer) next(l *lease) *lease {
	if k.order == nil || len(l.d.Key) == 0 {
		return nil
	}
	k.order.mu.Lock()
	defer k.order.mu.Unlock()
	key := string(l.d.Key)
	behind := k.order.behind[key]
	if len(behind) == 0 {
		delete(k.order.behind, key)
		return nil
	}
	k.order.behind[key] = behind[1:]
	return behind[0]
}

// takeTurns calls run for first, and then for each message that waits behind it. It leaves out the messages of
// a batch that follow one that was not handled: the server releases them when that one is nacked or expires.
func (k *consumer) takeTurns(first *lease, run func(*lease)) {
	l := first
	defer func() {
		for l != nil { // a handler called runtime.Goexit
			if l = k.next(l); l != nil {
				k.slots.taken()
				k.abandon(l)
			}
		}
	}()
	for ; l != nil; l = k.next(l) {
		k.slots.taken()
		if p := l.previous; p != nil && (!p.handled || p.ackFailed.Load()) {
			k.abandon(l)
		} else {
			run(l)
		}
	}
}

// abandon forgets a message without acking or nacking it.
func (k *consumer) abandon(l *lease) {
	k.leases.drop(l)
	k.slots.give(l.slots)
}

// holdBack removes from a batch of acks those that must not be sent yet, because the ack of the previous message
// of their key is being retried. If that ack failed for good and this one succeeded, the previous message alone
// would be delivered again, after its successor. One goroutine sends the first attempts, in order.
func (s *settler) holdBack(ls []*lease) (send, later []*lease) {
	if s.k.order == nil || s.mode != modeAck {
		return ls, nil
	}
	sending := make(map[*lease]bool, len(ls))
	for _, l := range ls {
		switch p := l.previous; {
		case p == nil || p.acked.Load() || sending[p]:
			send, sending[l] = append(send, l), true
		case p.ackFailed.Load():
			l.ackFailed.Store(true)
			s.k.slots.give(l.slots)
		default:
			later = append(later, l)
		}
	}
	return send, later
}
