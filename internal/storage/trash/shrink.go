package trash

import (
	"context"
	"math"
	"os"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/storage/disk"
)

const (
	// stepMin is the least that a step frees. It occupies a disk for about as long as an fsync does.
	stepMin = 1 << 20
	// stepPause is the time before each step, during which the disk belongs to commits.
	stepPause = 10 * time.Millisecond
	// horizon scales the steps with the backlog: the rate is at least the backlog per horizon. Whatever the
	// write rate, the trash therefore holds about one horizon of writes at most.
	horizon = 5 * time.Minute
	// closeMax bounds how long Close waits for a step.
	closeMax = time.Second
)

// run frees space until ctx ends. It has no timer while the trash is empty.
func (t *Trash) run(ctx context.Context) {
	defer close(t.done)
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.wake:
		}
		for t.oldest() != nil && clock.Sleep(ctx, t.opt.Clock, stepPause) {
			t.step(ctx)
		}
	}
}

// step frees the next part of the trash, or all of it if the disk is almost full.
func (t *Trash) step(ctx context.Context) {
	budget := max(stepMin, t.Bytes()/int64(horizon/stepPause))
	if t.almostFull() {
		budget = math.MaxInt64
	}
	for f := t.oldest(); f != nil && budget > 0 && ctx.Err() == nil; f = t.oldest() {
		if f.size > budget && f.durable && t.shrink(f.path, f.size-budget) {
			f.size -= budget
			t.bytes.Add(-budget)
			return
		}
		if err := disk.RemoveIfExists(t.FS, f.path); err != nil {
			t.opt.Logger.Warn("trash: failed to remove a file; it stays until the next start", "file", f.path, "err", err)
		}
		budget -= f.size
		t.dropOldest()
		t.bytes.Add(-f.size)
	}
}

// shrink truncates a file that nobody else can read, and reports whether it did. It follows no symbolic link.
func (t *Trash) shrink(name string, size int64) bool {
	entry, err := t.FS.Stat(name)
	if err != nil {
		return false
	}
	f, err := t.FS.Open(name, os.O_RDWR)
	if err != nil {
		return false
	}
	defer f.Close()
	opened, err := f.Stat()
	return err == nil && opened.ID == entry.ID && disk.IsExclusive(f) && f.Truncate(size) == nil
}

func (t *Trash) oldest() *file {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.files) == 0 {
		return nil
	}
	return t.files[0]
}

func (t *Trash) dropOldest() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.files = t.files[1:]; len(t.files) == 0 {
		t.files = nil
	}
}
