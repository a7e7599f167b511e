package memory

// The methods of this file are for users that enforce a pool's size themselves, by eviction or by queues of their
// own, and report to the pool so that its metrics are right.

// Adjust is Force for a positive delta and Release for a negative one.
func (p *Pool) Adjust(delta int64) {
	if delta > 0 {
		p.Force(delta)
	} else {
		p.Release(-delta)
	}
}

// CountWait counts one wait for memory of the pool.
func (p *Pool) CountWait() {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waits++
}
