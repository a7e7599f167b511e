package main

import (
	"context"
	"io"
	"os"
	"sync"
	"time"
)

// writeGrace is the total time that writes to one stream may block after SIGINT or SIGTERM.
const writeGrace = time.Second

// stoppableWriter writes to a pipe or socket that nobody may be reading. The command catches SIGINT
// and SIGTERM, so nothing else would end a write that waits there.
type stoppableWriter struct {
	ctx context.Context
	to  io.Writer

	mu     sync.Mutex    // one write at a time; guards the rest
	buf    []byte        // an abandoned write keeps using it, so no write follows that one
	waited time.Duration // since ctx ended
}

// stoppable returns a writer whose writes fail with the error of ctx once they have waited for
// writeGrace after it ended. A terminal or a regular file is returned as it is.
func stoppable(ctx context.Context, w io.Writer) io.Writer {
	if f, ok := w.(*os.File); ok {
		if info, err := f.Stat(); err == nil && info.Mode().IsRegular() || isTerminal(f) {
			return f
		}
	}
	return &stoppableWriter{ctx: ctx, to: w}
}

func (w *stoppableWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.waited >= writeGrace {
		return 0, w.ctx.Err()
	}
	w.buf = append(w.buf[:0], p...)
	var n int
	done := make(chan error, 1)
	go func() {
		var err error
		n, err = w.to.Write(w.buf)
		done <- err
	}()
	select {
	case err := <-done:
		return n, err
	case <-w.ctx.Done():
	}
	start := time.Now()
	select {
	case err := <-done:
		w.waited += time.Since(start)
		return n, err
	case <-time.After(writeGrace - w.waited):
		w.waited = writeGrace
		return 0, w.ctx.Err()
	}
}

// withGrace returns a context that ends a grace period after ctx does.
func withGrace(ctx context.Context, grace time.Duration) (context.Context, context.CancelFunc) {
	longer, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() {
		pause(longer, grace)
		cancel()
	})
	return longer, func() {
		stop()
		cancel()
	}
}
