package partition

import "sync/atomic"

// Traffic counts the messages of a topic's partitions between two samples, and tells its owner when the
// topic has changed. A nil Traffic counts nothing.
type Traffic struct {
	OnChange func() // called at the first change after a Take; must not block; may be nil

	changed                    atomic.Bool
	produced, delivered, acked atomic.Int64
}

// Changed notes that the topic's depth may have changed. Call it after the change is visible in Gauges.
func (t *Traffic) Changed() {
	if t != nil && t.OnChange != nil && !t.changed.Load() && t.changed.CompareAndSwap(false, true) {
		t.OnChange()
	}
}

func (t *Traffic) countProduced(n int) {
	if t != nil {
		t.produced.Add(int64(n))
		t.Changed()
	}
}

func (t *Traffic) countDelivered(n int) {
	if t != nil {
		t.delivered.Add(int64(n))
		t.Changed()
	}
}

func (t *Traffic) countAcked(n int) {
	if t != nil {
		t.acked.Add(int64(n))
		t.Changed()
	}
}

// Take returns the counts since the last call, and resets them.
func (t *Traffic) Take() (produced, delivered, acked int64) {
	t.changed.Store(false) // first, so that a message that this call misses is announced again
	return t.produced.Swap(0), t.delivered.Swap(0), t.acked.Swap(0)
}
