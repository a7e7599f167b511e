package broker

import "time"

// waitingFor is how long a consumer that has run out of records counts as waiting without being parked. It
// covers one that polls without a wait, and one that is acking its last message.
const waitingFor = 100 * time.Millisecond

// Waiting reports whether a consumer of the topic has run out of records on this node, so that a new record
// would be delivered at once.
func (b *Broker) Waiting(name string) bool {
	t := b.entry(name)
	if t == nil {
		return false
	}
	if v := t.view.Load(); v == nil || v.Paused {
		return false
	}
	return t.waiters.parked.Load() > 0 || b.now() < t.ranDry.Load()
}

// noteRanDry records that a consumer found no record, or had to wait for one.
func (t *topic) noteRanDry() { t.ranDry.Store(t.b.now() + int64(waitingFor)) }
