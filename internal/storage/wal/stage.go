package wal

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/narad-mq/narad/internal/base/model"
)

const (
	// stagedMax bounds what is staged and not yet synced, in bytes; past it appends
	// wait before they stage.
	stagedMax = 64 << 20
	// bufferKept is the largest staging buffer kept for reuse, in bytes.
	bufferKept = 4 << 20
)

// batch is one group commit: the frames that were staged while the previous group was being synced.
type batch struct {
	// buf holds the frames back to back. Staging leaves room for each header and fills in only the body
	// length. The committer completes the header, because only it knows the seq, segment and group.
	buf     []byte
	entries []Entry // passed to OnDurable, hence never reused

	done    chan struct{} // closed once, when the outcome is known
	durable int           // number of leading entries that are durable; set before done is closed
	err     error         // the error for the others; set before done is closed
}

// staged is the end of an append's entries in its batch.
type staged struct {
	*batch
	end     int
	commits bool // the log was idle, so this append is the committer
}

// wait blocks until the batch is finished and returns the result of the append.
func (s staged) wait() error {
	<-s.done
	if s.end <= s.durable {
		return nil
	}
	return s.err
}

// stage collects the next batch. Its lock is held for encoding only, never across
// I/O or a wait.
//
// It also decides who the committer is: the one goroutine that may use the log's tail. An append that finds
// no committer commits its own batch, which saves a lone producer two hand-offs between goroutines. Work
// that arrives meanwhile passes to the commit loop, so no append waits for a later group than its own.
type stage struct {
	mu      sync.Mutex // guards all below
	open    *batch     // being filled
	writing *batch     // taken by the committer; nil between groups
	free    []byte     // the other buffer, while no batch uses it
	staged  int        // bytes of open and writing
	busy    bool       // there is a committer
	rotate  bool       // maintenance asks for a new segment
	closed  bool
}

func (s *stage) init() { s.open = &batch{done: make(chan struct{})} }

// add stages es as soon as there is room, and returns their position in the batch. total is their size in
// bytes, including headers.
func (s *stage) add(ctx context.Context, es []Entry, total int, failed func() *failure) (staged, error) {
	for {
		if err := ctx.Err(); err != nil {
			return staged{}, err
		}
		at, full, err := s.try(es, total, failed)
		if full == nil {
			return at, err
		}
		select {
		case <-full:
		case <-ctx.Done():
		}
	}
}

// try stages es if there is room; otherwise full is closed when a sync has ended.
func (s *stage) try(es []Entry, total int, failed func() *failure) (at staged, full <-chan struct{}, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if f := failed(); f != nil {
		return at, nil, f.err
	}
	if s.closed {
		return at, nil, model.ErrShuttingDown
	}
	if s.staged+total > stagedMax {
		if s.writing != nil {
			return at, s.writing.done, nil
		}
		return at, s.open.done, nil
	}
	if err := s.open.encode(es, total); err != nil {
		return at, nil, err
	}
	s.staged += total
	return staged{s.open, len(s.open.entries), s.claim()}, nil, nil
}

// claim makes the caller the committer if there is none. The caller holds mu.
func (s *stage) claim() bool {
	was := s.busy
	s.busy = true
	return !was
}

// resign ends the committer's role, unless there is more work. It reports whether it did.
func (s *stage) resign() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.busy = len(s.open.buf) > 0 || s.rotate || s.closed
	return !s.busy
}

// askRotation requests a new segment. If it returns true, the caller must wake the commit loop.
func (s *stage) askRotation() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rotate = true
	return s.claim()
}

// takeRotation reports whether a new segment was requested, and clears the request.
func (s *stage) takeRotation() (asked bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	asked, s.rotate = s.rotate, false
	return asked
}

// encode appends the frames of es to the batch, all or, on an error or a panic of
// an entry, none.
func (b *batch) encode(es []Entry, total int) error {
	bytes, whole := len(b.buf), false
	defer func() {
		if !whole {
			b.buf = b.buf[:bytes]
		}
	}()
	b.buf = slices.Grow(b.buf, total)
	for _, e := range es {
		want := e.Size()
		at := len(b.buf)
		var header [frameHeaderSize]byte
		setBodyLength(header[:], want)
		b.buf = e.AppendTo(append(b.buf, header[:]...))
		if got := len(b.buf) - at - frameHeaderSize; got != want {
			return fmt.Errorf("%w: WAL record announced %d bytes and wrote %d", model.ErrInvalid, want, got)
		}
	}
	if got := len(b.buf) - bytes; got != total {
		return fmt.Errorf("%w: WAL records announced %d bytes and wrote %d", model.ErrInvalid, total, got)
	}
	b.entries = append(b.entries, es...)
	whole = true
	return nil
}

// take hands the open batch to the committer and opens the next one; nil if nothing
// is staged. last reports that nothing will be staged any more.
func (s *stage) take() (b *batch, last bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.open.buf) == 0 {
		return nil, s.closed
	}
	b = s.open
	s.writing = b
	s.open = &batch{buf: s.free[:0], done: make(chan struct{}), entries: make([]Entry, 0, len(b.entries))}
	s.free = nil
	return b, false
}

// finish ends a batch that was taken: the appends that are not durable return err.
func (s *stage) finish(b *batch, err error) {
	s.mu.Lock()
	s.writing = nil
	s.staged -= len(b.buf)
	if cap(b.buf) <= bufferKept {
		s.free = b.buf[:0]
	}
	s.mu.Unlock()
	b.buf, b.entries, b.err = nil, nil, err
	close(b.done)
}

// close rejects further appends. Records that are already staged are still written. If it returns true,
// the caller must wake the commit loop.
func (s *stage) close() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	return s.claim()
}
