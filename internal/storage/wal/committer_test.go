package wal

import (
	"context"
	"errors"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

// An append to an idle log commits on its own goroutine, so a panic reaches its caller. If the caller
// recovers, the log fails instead of hanging.
func TestAPanicOfTheCommittingAppendFailsTheLog(t *testing.T) {
	o := options(disktest.NewSim(1), testDir)
	o.OnDurable = func(uint64, []Entry) { panic("bug") }
	l := mustOpen(t, o)
	func() {
		defer func() { _ = recover() }()
		err := l.Append(context.Background(), rec(1, 8))
		t.Errorf("the append returned %v", err)
	}()
	if err := l.Append(context.Background(), rec(2, 8)); !errors.Is(err, model.ErrWALFailed) {
		t.Errorf("the next append: %v, want ErrWALFailed", err)
	}
	mustClose(t, l)
}
