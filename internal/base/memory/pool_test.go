package memory

import (
	"context"
	"errors"
	"runtime/debug"
	"testing"
	"testing/synctest"
)

func TestPoolServesWaitersInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewPool("test", 10)
		if !p.TryAcquire(9) || !p.TryAcquire(1) || p.TryAcquire(1) {
			t.Fatal("the pool does not hold exactly its size")
		}
		p.Release(1)
		ctx, cancel := context.WithCancel(t.Context())
		large, small := make(chan error, 1), make(chan error, 1)
		go func() { large <- p.Acquire(ctx, 5) }()
		synctest.Wait()
		go func() { small <- p.Acquire(t.Context(), 1) }()
		synctest.Wait()
		if p.Waiting() != 2 || p.TryAcquire(1) {
			t.Fatal("a small request overtook a large one")
		}
		cancel()
		if err := <-large; !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
		if err := <-small; err != nil || p.Used() != 10 {
			t.Fatalf("%v, %d bytes used", err, p.Used())
		}
	})
}

func TestARequestLargerThanThePoolGetsItAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewPool("test", 10)
		p.Force(1)
		got := make(chan error, 1)
		go func() { got <- p.Acquire(t.Context(), 25) }()
		if synctest.Wait(); p.Waiting() != 1 {
			t.Fatal("it did not wait for the pool to empty")
		}
		p.Release(1)
		if err := <-got; err != nil || p.Used() != 25 || p.TryAcquire(1) {
			t.Fatalf("%v, %d bytes used", err, p.Used())
		}
	})
}

func TestTheBudgetIsHalfOfGosLimit(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(1_000_000_000))
	b := NewBudget(Limit())
	if sum := b.Requests.Size() + b.Dispatch.Size() + b.Fanout.Size() + b.Cache.Size() + b.Dedup.Size(); sum != 500_000_000 {
		t.Errorf("the pools have %d bytes", sum)
	}
}
