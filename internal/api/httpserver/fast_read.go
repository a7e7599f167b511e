package httpserver

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
)

// reader is the reading half of a fastConn. The connection's goroutine reads heads and bodies. From the end of a
// body to the end of its request, a watcher may read instead, to notice that the client has left.
type reader struct {
	conn        net.Conn
	clock       clock.Clock
	idleTimeout time.Duration
	cancel      context.CancelFunc // ends the context of the connection's requests
	body        body
	watched     chan int // the watcher's result: how many bytes it has read to the end of in

	// These belong to the connection's goroutine, except while watchable is set, when mu guards them.
	buf []byte
	in  []byte // the part of buf that is read but not consumed

	mu        sync.Mutex // guards the fields below
	deadline  time.Time  // the socket's; it may be earlier than the one that applies
	serving   bool       // a request is being served
	watchable bool       // and its body has been read
	wanted    bool       // the request needs a watcher
	watching  bool       // a watcher was started, and nobody has taken its result
}

// watchedContext is the context of a connection's requests. A request that never waits does not ask for
// Done, and so starts no watcher.
type watchedContext struct {
	context.Context
	reader *reader
}

// Done implements context.Context.
func (c *watchedContext) Done() <-chan struct{} {
	c.reader.watch()
	return c.Context.Done()
}

func (r *reader) beginRequest(bodyBytes int, bodyBy time.Time) {
	r.body = body{reader: r, left: bodyBytes, until: bodyBy}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.serving, r.watchable, r.wanted = true, bodyBytes == 0, false
}

// endRequest takes the connection back from the watcher. The watcher's read is the read of the next request,
// so it is interrupted only if that request has arrived already.
func (r *reader) endRequest(idleUntil time.Time) {
	r.mu.Lock()
	watching := r.watching
	r.serving, r.watchable, r.watching = false, false, false
	if watching && len(r.in) > 0 {
		r.setDeadline(time.Unix(1, 0))
	} else {
		r.limitDeadline(idleUntil)
	}
	r.mu.Unlock()
	if watching {
		r.in = r.in[:len(r.in)+<-r.watched]
	}
}

// watch makes the current request, if there is one, notice when its client leaves. Any goroutine may call it.
func (r *reader) watch() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.wanted = r.serving
	r.startWatcher()
}

func (r *reader) bodyEnded() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.watchable = true
	r.startWatcher()
}

// startWatcher starts the watcher if one is due. The caller holds mu.
func (r *reader) startWatcher() {
	if !r.wanted || !r.watchable || r.watching || len(r.in) == cap(r.buf) {
		return
	}
	r.watching = true
	go r.runWatcher(r.compact())
}

// compact moves the unconsumed bytes to the start of the buffer, and returns the space behind them.
func (r *reader) compact() (free []byte) {
	r.in = append(r.buf[:0], r.in...)
	return r.in[len(r.in):cap(r.in)]
}

// runWatcher reads once. After an error, the next read of the connection's goroutine fails too.
func (r *reader) runWatcher(free []byte) {
	for {
		n, err := r.conn.Read(free)
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			if err != nil {
				r.cancel()
			}
		} else if n == 0 && r.extendWatch() {
			continue
		}
		r.watched <- n
		return
	}
}

// extendWatch moves the deadline that has ended the watcher's read, unless the request is over.
func (r *reader) extendWatch() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.serving {
		r.setDeadline(after(r.clock.Now(), 0))
	}
	return r.serving
}

// setDeadline sets the socket's deadline. The caller holds mu.
func (r *reader) setDeadline(t time.Time) {
	r.deadline = t
	_ = r.conn.SetReadDeadline(t) // it fails only on a closed connection, whose reads fail too
}

// limitDeadline makes the socket's deadline no later than t. The caller holds mu.
func (r *reader) limitDeadline(t time.Time) {
	if r.deadline.IsZero() || r.deadline.After(t) {
		r.setDeadline(t)
	}
}

// read reads from the socket until a deadline. It leaves an earlier deadline in place, and moves it only when
// it expires, so a busy connection does not reset a timer for each request.
func (r *reader) read(p []byte, until time.Time) (int, error) {
	r.mu.Lock()
	r.limitDeadline(until)
	r.mu.Unlock()
	for {
		n, err := r.conn.Read(p)
		if n > 0 {
			return n, nil // the next read repeats an error
		}
		if err != nil && (!errors.Is(err, os.ErrDeadlineExceeded) || !r.clock.Now().Before(until)) {
			r.cancel()
			return 0, err
		}
		r.mu.Lock()
		r.setDeadline(until)
		r.mu.Unlock()
	}
}

// fill reads at least one more byte into the buffer, which must not be full.
func (r *reader) fill(until time.Time) error {
	n, err := r.read(r.compact(), until)
	r.in = r.in[:len(r.in)+n]
	return err
}

// body is the body of the current request.
type body struct {
	reader *reader
	left   int
	until  time.Time
	err    error // of a failed read
}

// Read implements io.Reader.
func (b *body) Read(p []byte) (n int, err error) {
	r := b.reader
	switch {
	case b.err != nil:
		return 0, b.err
	case b.left == 0:
		return 0, io.EOF
	case len(p) == 0:
		return 0, nil
	}
	if p = p[:min(len(p), b.left)]; len(r.in) > 0 {
		n = copy(p, r.in)
		r.in = r.in[n:]
	} else if n, b.err = r.read(p, b.until); b.err == io.EOF {
		b.left, b.err = 0, io.ErrUnexpectedEOF
		return 0, b.err
	}
	if b.left -= n; b.left > 0 {
		return n, b.err
	}
	r.bodyEnded()
	return n, io.EOF
}

// Close implements io.Closer. The connection discards what is left of the body.
func (b *body) Close() error { return nil }

// discard reads the rest of the body, and returns false if that fails.
func (b *body) discard() bool {
	if b.left == 0 {
		return true
	}
	_, err := io.Copy(io.Discard, b)
	return err == nil
}
