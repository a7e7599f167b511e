package noderpc

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/quic-go/quic-go"
)

// tryMax is the largest frame that is queued on the connection without blocking. A larger frame is
// written from its own buffer, and the write waits for the peer.
const tryMax = 64 << 10

// errUnwritten means that no byte of a frame was written, so the stream is unaffected.
var errUnwritten = errors.New("nothing written")

// sendStream is what a frameWriter needs of a stream.
type sendStream interface {
	Write(p []byte) (int, error)
	TryWriteAll(p []byte) error
	SetWriteDeadline(t time.Time) error
	CancelWrite(code quic.StreamErrorCode)
	Close() error
}

// frameWriter writes whole frames to a stream that many requests share.
type frameWriter struct {
	stream sendStream
	// queueing serializes TryWriteAll. A concurrent call would get ErrWouldBlock and take the
	// blocking path, which costs far more than this lock.
	queueing sync.Mutex
	// token is held by the goroutine that does a blocking write to stream.
	token chan struct{}
}

func newFrameWriter(s sendStream) *frameWriter {
	return &frameWriter{stream: s, token: make(chan struct{}, 1)}
}

// try queues a frame without blocking and reports whether it did. An error means that the stream
// has ended.
func (w *frameWriter) try(frame []byte) (bool, error) {
	if len(frame) > tryMax {
		return false, nil
	}
	w.queueing.Lock()
	err := w.stream.TryWriteAll(frame)
	w.queueing.Unlock()
	if errors.Is(err, quic.ErrWouldBlock) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("%w: %w", errUnwritten, err)
	}
	return true, nil
}

// write writes the frame that consists of parts. If ctx ends before the first byte, it writes
// nothing and returns errUnwritten. If ctx ends in the middle, it resets the stream, because
// nothing after half a frame can be parsed (NET-2).
func (w *frameWriter) write(ctx context.Context, parts ...[]byte) error {
	if len(parts) == 1 {
		if done, err := w.try(parts[0]); done || err != nil {
			return err
		}
	}
	select {
	case w.token <- struct{}{}:
		defer func() { <-w.token }()
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", errUnwritten, ctx.Err())
	}
	if len(parts) == 1 { // the previous writer may have been the only obstacle
		if done, err := w.try(parts[0]); done || err != nil {
			return err
		}
	}
	release := interrupt(ctx, w.stream.SetWriteDeadline)
	wrote, err := 0, error(nil)
	for _, p := range parts {
		var n int
		n, err = w.stream.Write(p)
		wrote += n
		if err != nil {
			break
		}
	}
	release()
	switch {
	case err == nil:
		return nil
	case wrote == 0:
		return fmt.Errorf("%w: %w", errUnwritten, errors.Join(ctx.Err(), err))
	}
	w.stream.CancelWrite(streamPartial)
	return fmt.Errorf("written %d bytes of a frame: %w", wrote, errors.Join(ctx.Err(), err))
}

// close ends the stream after the last whole frame. Later writes fail with errUnwritten.
func (w *frameWriter) close() {
	w.token <- struct{}{}
	defer func() { <-w.token }()
	w.queueing.Lock()
	defer w.queueing.Unlock()
	_ = w.stream.Close() // its only error is that the stream was reset
}

// interrupt unblocks I/O on a stream when ctx ends, by calling set, which sets the stream's read or
// write deadline. Once release has returned, the deadline is cleared.
func interrupt(ctx context.Context, set func(time.Time) error) (release func()) {
	expired := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		_ = set(time.Unix(1, 0)) // a time in the past; setting a deadline cannot fail
		close(expired)
	})
	return func() {
		if !stop() {
			<-expired
			_ = set(time.Time{})
		}
	}
}
