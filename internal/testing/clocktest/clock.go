// Package clocktest provides a clock.Clock that moves only when a test advances it.
package clocktest

import (
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
)

// Fake is a clock for tests. Its zero value is not usable; see NewFake.
type Fake struct {
	mu     sync.Mutex // guards now and every timer's due and armed
	now    time.Time
	timers map[*fakeTimer]struct{} // the armed ones
}

// NewFake returns a clock that is set to t.
func NewFake(t time.Time) *Fake {
	return &Fake{now: t, timers: map[*fakeTimer]struct{}{}}
}

// Now returns the clock's current time.
func (f *Fake) Now() time.Time {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.now
}

// Advance moves the clock by d and fires the timers that fall due.
func (f *Fake) Advance(d time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.now = f.now.Add(d)
	for t := range f.timers {
		if !t.due.After(f.now) {
			delete(f.timers, t)
			t.ch <- f.now
		}
	}
}

// Timers is the number of armed timers, so that a test can wait until the code
// under test has armed the one it wants to fire.
func (f *Fake) Timers() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.timers)
}

// NewTimer makes a timer that fires when Advance passes its due time.
func (f *Fake) NewTimer(d time.Duration) clock.Timer {
	t := &fakeTimer{f: f, ch: make(chan time.Time, 1)}
	t.Reset(d)
	return t
}

type fakeTimer struct {
	f   *Fake
	ch  chan time.Time
	due time.Time
}

func (t *fakeTimer) C() <-chan time.Time { return t.ch }

func (t *fakeTimer) Reset(d time.Duration) bool {
	t.f.mu.Lock()
	defer t.f.mu.Unlock()
	return t.arm(t.f.now.Add(d))
}

func (t *fakeTimer) ResetAt(at time.Time) bool {
	t.f.mu.Lock()
	defer t.f.mu.Unlock()
	return t.arm(at)
}

// arm sets the timer and reports whether it was armed. Caller holds mu.
func (t *fakeTimer) arm(due time.Time) bool {
	was := t.disarm()
	t.due = due
	if !due.After(t.f.now) {
		t.ch <- t.f.now
		return was
	}
	t.f.timers[t] = struct{}{}
	return was
}

func (t *fakeTimer) Stop() bool {
	t.f.mu.Lock()
	defer t.f.mu.Unlock()
	return t.disarm()
}

// disarm forgets the timer and drains a value nobody received; like time.Timer it
// counts a timer with such a value as armed. Caller holds mu.
func (t *fakeTimer) disarm() bool {
	_, armed := t.f.timers[t]
	delete(t.f.timers, t)
	select {
	case <-t.ch:
		return true
	default:
		return armed
	}
}
