package clock

import (
	"math/rand/v2"
	"time"
)

// Backoff is the state of an exponential backoff. The zero value means no failure so far. It reads no
// clock: pass the result of Next to Sleep or to a timer. It is not safe for concurrent use.
type Backoff struct {
	Delay time.Duration // the last result of Next; 0 before the first failure
}

// Next records a failure and returns the delay before the retry: first, then twice the last delay, up to limit.
func (b *Backoff) Next(first, limit time.Duration) time.Duration {
	b.Delay = min(max(2*b.Delay, first), limit)
	return b.Delay
}

// Reset records a success, so that the next failure starts at the first delay again.
func (b *Backoff) Reset() { b.Delay = 0 }

// Jitter returns a random duration from half of d up to d, so that callers that failed together do not retry together.
func Jitter(d time.Duration) time.Duration { return d - rand.N(d/2+1) }
