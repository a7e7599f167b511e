package broker

import "time"

// Pace of AwaitSettled.
const (
	drainPoll  = 10 * time.Millisecond // it looks this often for leases that are still out
	drainQuiet = time.Second           // without one of them ending, nobody is about to settle any
)

// AwaitSettled hands out nothing more and waits while consumers settle what they hold, for
// limit at most. It answers how many records are still out: those are delivered again after
// the restart, for leases do not outlive the process. Part of a graceful stop, while acks
// still arrive.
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

// leased is how many records are out with consumers.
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
