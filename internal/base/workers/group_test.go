package workers

import (
	"sync/atomic"
	"testing"
)

func TestCloseWaitsForAllThatStartedBesideIt(t *testing.T) {
	for range 1000 {
		var (
			g       Group
			ended   atomic.Int64
			started = make(chan int64)
		)
		go func() {
			var n int64
			for n < 100 && g.Go(func() { ended.Add(1) }) {
				n++
			}
			started <- n
		}()
		g.Close()
		if got, want := ended.Load(), <-started; got != want {
			t.Fatalf("Close returned after %d of %d goroutines", got, want)
		}
		if g.Go(func() {}) {
			t.Fatal("a goroutine starts after Close")
		}
	}
}
