package broker

import "time"

// Timing of AwaitSettled.
const (
	drainPoll  = 10 * time.Millisecond // how often outstanding leases are counted
	drainQuiet = time.Second           // stop waiting when the count has not changed for this long
)

// AwaitSettled stops deliveries and waits up to limit for consumers to settle their
// leases. It returns the number of records that are still leased. Those are
// redelivered after the restart, because leases do not survive the process. It is
// called during a graceful stop, while acks are still served.
func (b *Broker) AwaitSettled(limit time.Duration) (out int) {
	b.draining.Store(true)
	now := b.opts.Clock.Now()
	until, moved := now.Add(limit), now
	timer := b.opts.Clock.NewTimer(drainPoll)
	defer timer.Stop()
	for out = b.leased(); out > 0 && now.Before(until) && now.Sub(moved) < drainQuiet; {
		<-timer.C()
		timer.Reset(drainPoll)
		now = b.opts.Clock.Now()
		if left := b.leased(); left != out {
			out, moved = left, now
		}
	}
	return out
}

// leased returns the number of records that are leased to consumers.
func (b *Broker) leased() (n int) {
	for _, e := range b.names.Range {
		for _, s := range e.(*topic).all() {
			if pt := s.part.Load(); pt != nil {
				n += pt.Gauges().InFlight
			}
		}
	}
	return n
}
