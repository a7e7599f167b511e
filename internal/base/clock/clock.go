// Package clock is the only source of time, so that tests can substitute the fake
// clock of package clocktest. Durations and deadlines use the monotonic reading a
// time.Time carries; wall time is read through UnixMilli and the like.
package clock

import "time"

// Clock tells the time and makes timers.
type Clock interface {
	// Now is the current time, with a monotonic reading on the real clock.
	Now() time.Time
	// NewTimer fires once on its channel after d.
	NewTimer(d time.Duration) Timer
}

// Timer is a resettable one-shot timer with the semantics of time.Timer since Go
// 1.23: after Stop or Reset no stale value is received, and both report true for a
// timer whose value nobody has received yet.
type Timer interface {
	C() <-chan time.Time
	Reset(d time.Duration) bool
	// ResetAt is Reset for a deadline. A duration computed from Now would make the timer late
	// by what the clock moves in between, and a fake clock then never gets there.
	ResetAt(at time.Time) bool
	Stop() bool
}

// Real returns the system's clock.
func Real() Clock { return realClock{} }

type realClock struct{}

func (realClock) Now() time.Time { return time.Now() }

func (realClock) NewTimer(d time.Duration) Timer { return realTimer{time.NewTimer(d)} }

type realTimer struct{ t *time.Timer }

func (r realTimer) C() <-chan time.Time        { return r.t.C }
func (r realTimer) Reset(d time.Duration) bool { return r.t.Reset(d) }
func (r realTimer) ResetAt(at time.Time) bool  { return r.t.Reset(time.Until(at)) }
func (r realTimer) Stop() bool                 { return r.t.Stop() }
