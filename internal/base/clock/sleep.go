package clock

import (
	"context"
	"time"
)

// Stopped returns a timer that is not armed until its first Reset, so Fake.Timers does not count it before.
func Stopped(c Clock) Timer {
	timer := c.NewTimer(0)
	timer.Stop()
	return timer
}

// TimerAt returns a timer that fires at a deadline; see Timer.ResetAt.
func TimerAt(c Clock, at time.Time) Timer {
	timer := Stopped(c)
	timer.ResetAt(at)
	return timer
}

// Sleep waits for d, and reports whether that passed before ctx ended.
func Sleep(ctx context.Context, c Clock, d time.Duration) bool {
	if d <= 0 {
		return ctx.Err() == nil
	}
	return await(ctx, c.NewTimer(d))
}

// SleepUntil is Sleep for a deadline.
func SleepUntil(ctx context.Context, c Clock, at time.Time) bool {
	return await(ctx, TimerAt(c, at))
}

func await(ctx context.Context, timer Timer) bool {
	defer timer.Stop()
	select {
	case <-timer.C():
		return true
	case <-ctx.Done():
		return false
	}
}

// Within reports whether f returns within d. If not, f is abandoned, because a call on a hung disk may never end.
func Within(c Clock, d time.Duration, f func()) bool {
	ctx, done := context.WithCancel(context.Background())
	go func() {
		defer done()
		f()
	}()
	return !Sleep(ctx, c, d)
}

// NextBeat returns the next multiple of a period, at most one period from now. Loops that wait for it wake up
// together, which matters because wake-ups are the main cost of an idle process.
func NextBeat(c Clock, period time.Duration) time.Time {
	now := c.Now()
	return now.Add(period - now.Sub(now.Truncate(period))) // as monotonic as now
}
