package main

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"
)

const (
	replayFlushBytes = 64 << 10               // buffered messages are flushed at this size
	replayFlushEvery = 200 * time.Millisecond // and at this interval, which also redraws the progress line
)

// replayOutput buffers the messages of a replay, one per Write. If standard error is a terminal it
// keeps a progress line there, which it erases before any other output.
type replayOutput struct {
	stdio
	live  bool  // progress is shown
	total int64 // messages expected; 0 = not known

	mu       sync.Mutex // guards the rest, and the two streams
	buf      []byte
	buffered int64 // messages in buf
	written  int64
	failed   error // of a write; nothing is written after it
	drawn    bool  // the progress line is on the screen
	shared   bool  // standard output is a terminal too
}

func newReplayOutput(s stdio) *replayOutput {
	return &replayOutput{stdio: s, live: interactive(s.err), shared: interactive(s.out)}
}

// start flushes and draws in the background, until stop returns how many messages were written out.
func (o *replayOutput) start() (stop func() (int64, error)) {
	ctx, cancel := context.WithCancel(context.Background())
	began := time.Now()
	var ticking sync.WaitGroup
	ticking.Go(func() {
		for pause(ctx, replayFlushEvery) {
			o.mu.Lock()
			o.flush()
			o.draw(time.Since(began))
			o.mu.Unlock()
		}
	})
	return func() (int64, error) {
		cancel()
		ticking.Wait()
		o.mu.Lock()
		defer o.mu.Unlock()
		o.flush()
		o.erase()
		return o.written, o.failed
	}
}

func (o *replayOutput) Write(message []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.buf = append(o.buf, message...)
	if o.buffered++; len(o.buf) >= replayFlushBytes {
		o.flush()
	}
	return len(message), o.failed
}

func (o *replayOutput) flush() {
	if o.failed != nil || o.buffered == 0 {
		return
	}
	if o.shared {
		o.erase()
	}
	if _, o.failed = o.out.Write(o.buf); o.failed == nil {
		o.written += o.buffered
	}
	o.buf, o.buffered = o.buf[:0], 0
}

// eraseLine moves the cursor to the start of its line and clears the line.
const eraseLine = "\r\x1b[K"

func (o *replayOutput) draw(took time.Duration) {
	if !o.live {
		return
	}
	count := fmt.Sprintf("%d messages", o.written)
	if o.total > 0 {
		count = fmt.Sprintf("%d of %d messages, %d%%", o.written, o.total, min(100, 100*o.written/o.total))
	}
	fmt.Fprintf(o.err, "%sreplayed %s (%.0f msg/s) ", eraseLine, count, float64(o.written)/took.Seconds())
	o.drawn = true
}

func (o *replayOutput) erase() {
	if o.drawn {
		fmt.Fprint(o.err, eraseLine)
		o.drawn = false
	}
}

// notes returns a writer for whole lines on standard error. It flushes earlier messages first.
func (o *replayOutput) notes() io.Writer { return replayNotes{o} }

type replayNotes struct{ o *replayOutput }

func (n replayNotes) Write(line []byte) (int, error) {
	n.o.mu.Lock()
	defer n.o.mu.Unlock()
	n.o.flush()
	n.o.erase()
	return n.o.err.Write(line)
}
