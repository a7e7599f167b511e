package clock

import (
	"testing"
	"time"
)

func TestBackoffDoublesUpToItsLimitAndStartsOverAfterReset(t *testing.T) {
	var b Backoff
	for range 2 {
		for i, want := range []time.Duration{3, 6, 12, 20, 20} {
			if got := b.Next(3, 20); got != want || b.Delay != want {
				t.Fatalf("failure %d: delay %d, recorded %d, want %d", i+1, got, b.Delay, want)
			}
		}
		b.Reset()
	}
	if got := b.Next(30, 20); got != 20 {
		t.Errorf("a first delay above the limit gives %d, want the limit", got)
	}
}

func TestJitterCoversTheUpperHalf(t *testing.T) {
	seen := map[time.Duration]bool{}
	for range 1000 {
		seen[Jitter(4)] = true
	}
	if len(seen) != 3 || !seen[2] || !seen[3] || !seen[4] {
		t.Errorf("Jitter(4) gave %v, want 2, 3 and 4", seen)
	}
	if got := Jitter(0); got != 0 {
		t.Errorf("Jitter(0) = %d", got)
	}
}
