package ingress

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/wal"
)

// Place is where a message was committed.
type Place struct {
	Partition int
	Offset    int64
}

// waiter is a produce that waits for the commits of its messages.
type waiter struct {
	places []Place // by message
	seqs   []uint64
	left   int           // messages not committed yet; 0 once it is over
	done   chan struct{} // closed when it is over; err and places stay as they are then
	err    error
}

func newWaiter(messages int) *waiter {
	return &waiter{places: make([]Place, messages), seqs: make([]uint64, messages), left: messages, done: make(chan struct{})}
}

// awaited is a record on its way into the WAL for whose commit a producer waits. From there on
// it is a record like any other, and waits knows its seq: so it may be left to the file, or be
// appended again.
type awaited struct {
	*record
	claim
}

// claim is one message of a waiter.
type claim struct {
	by *waiter
	i  int
}

// waits knows who waits for which records of the WAL.
type waits struct {
	mu     sync.Mutex // guards all below, and every waiter that is not over
	claims map[uint64]claim
	closed bool // nothing is committed any more
}

func newWaits() *waits { return &waits{claims: map[uint64]claim{}} }

// stored notes the seqs of awaited records, and leaves the records alone in entries.
func (w *waits) stored(first uint64, entries []wal.Entry) {
	for i, e := range entries {
		if a, ok := e.(*awaited); ok {
			a.urgent = true
			entries[i] = a.record
			w.claim(first+uint64(i), a.claim)
		}
	}
}

func (w *waits) claim(seq uint64, c claim) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case c.by.left == 0: // over: a copy of its record was under way
	case w.closed:
		w.finish(c.by, errStopped)
	default:
		delete(w.claims, c.by.seqs[c.i]) // of the record that this one is a copy of
		c.by.seqs[c.i] = seq
		w.claims[seq] = c
	}
}

// copied is the entry that appends rec again, a copy of the record with that seq: whoever waits
// for the one waits for the other from then on.
func (w *waits) copied(seq uint64, rec *record) wal.Entry {
	w.mu.Lock()
	defer w.mu.Unlock()
	if c, ok := w.claims[seq]; ok {
		return &awaited{rec, c}
	}
	return rec
}

// committed tells that items are in a partition; offset answers where each is.
func (w *waits) committed(items []item, partition int32, offset func(i int) int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.claims) == 0 {
		return
	}
	for i := range items {
		c, ok := w.claims[items[i].seq]
		if !ok {
			continue
		}
		delete(w.claims, items[i].seq)
		c.by.places[c.i] = Place{Partition: int(partition), Offset: offset(i)}
		if c.by.left--; c.by.left == 0 {
			close(c.by.done)
		}
	}
}

// discarded tells that a record will never be committed.
func (w *waits) discarded(seq uint64, why error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if c, ok := w.claims[seq]; ok {
		w.finish(c.by, why)
	}
}

// end has a waiter wait no longer, unless it is over already.
func (w *waits) end(by *waiter, why error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if by.left > 0 {
		w.finish(by, why)
	}
}

// finish is end, with mu held.
func (w *waits) finish(by *waiter, why error) {
	for _, seq := range by.seqs {
		delete(w.claims, seq)
	}
	by.left, by.err = 0, why
	close(by.done)
}

// close ends all who wait: nothing is committed before the next start.
func (w *waits) close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.closed = true
	for _, c := range w.claims {
		if c.by.left > 0 {
			w.finish(c.by, errStopped)
		}
	}
}

func (w *waits) isClosed() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.closed
}

var (
	errStopped = fmt.Errorf("%w: this node stopped", model.ErrCommitUnknown)
	errTooLate = fmt.Errorf("%w: nothing was heard for %v", model.ErrCommitUnknown, commitWaitMax)
)

// Commit is Accept that returns once consumers can get the message, and where it is. Besides
// what Accept refuses, model.ErrNotEnoughReplicas and ErrShuttingDown stored nothing.
// model.ErrCommitUnknown after commitWaitMax, or when the node stops, leaves the outcome open, as
// the context's error does. ErrTopicNotFound and ErrTopicChanged may also say that the topic was
// deleted meanwhile, and the message with it.
func (in *Ingress) Commit(ctx context.Context, topic string, m Message) (Place, error) {
	in.accepting.Add(1)
	defer in.accepting.Add(-1)
	view, err := in.open(topic)
	if err != nil {
		return Place{}, err
	}
	return in.commitOne(ctx, view, m)
}

// CommitMany is AcceptMany that returns once consumers can get all messages, and where they are,
// in order. Errors are as for AcceptMany and Commit.
func (in *Ingress) CommitMany(ctx context.Context, topic string, ms []Message) ([]Place, error) {
	in.accepting.Add(1)
	defer in.accepting.Add(-1)
	view, err := in.open(topic)
	if err != nil || len(ms) == 0 {
		return nil, err
	}
	return in.commit(ctx, view, ms)
}

func (in *Ingress) commitOne(ctx context.Context, view *model.TopicView, m Message) (Place, error) {
	places, err := in.commit(ctx, view, []Message{m})
	var refused *MessageError
	if errors.As(err, &refused) {
		err = refused.Err // there is no other
	}
	if err != nil {
		return Place{}, err
	}
	return places[0], nil
}

// commit accepts messages and waits until all of them are committed.
func (in *Ingress) commit(ctx context.Context, view *model.TopicView, ms []Message) ([]Place, error) {
	switch {
	case in.waits.isClosed():
		return nil, model.ErrShuttingDown
	case !takesCommits(view):
		return nil, fmt.Errorf("%w: topic %q needs %d in sync", model.ErrNotEnoughReplicas, view.Name, view.MinCopies())
	}
	records, err := in.records(ctx, view, ms)
	if err != nil {
		return nil, err
	}
	t, err := in.admit(ctx, view, amountOf(records), true)
	if err != nil {
		return nil, err
	}
	defer in.admission.release(t)
	began := in.clock.Now()
	defer func() { in.metrics.committed.Observe(in.clock.Now().Sub(began).Seconds()) }()
	places := make([]Place, len(ms))
	left, err := in.commitWithKeys(ctx, view, records, places)
	if err == nil && len(left) > 0 {
		left, err = in.commitDirectly(ctx, view, records, left, places)
	}
	if err != nil || len(left) == 0 {
		return places, err
	}
	w := newWaiter(len(left))
	waiting := make([]awaited, len(left))
	entries := make([]wal.Entry, len(left))
	for n, i := range left {
		waiting[n] = awaited{&records[i], claim{w, n}}
		entries[n] = &waiting[n]
	}
	if err := in.log.AppendMany(ctx, entries); err != nil {
		in.waits.end(w, err) // some may be durable, and known
		return nil, err
	}
	late, err := in.await(ctx, w)
	if err != nil {
		return nil, err
	}
	for n, i := range left {
		places[i] = late[n]
	}
	return places, nil
}

// await returns what becomes of a waiter whose messages are in the WAL.
func (in *Ingress) await(ctx context.Context, w *waiter) ([]Place, error) {
	timer := in.clock.NewTimer(commitWaitMax)
	defer timer.Stop()
	select {
	case <-w.done:
	case <-timer.C():
		in.waits.end(w, errTooLate)
	case <-ctx.Done():
		in.waits.end(w, fmt.Errorf("wait for a commit: %w", ctx.Err()))
	}
	if w.err != nil {
		return nil, w.err
	}
	return w.places, nil
}

// takesCommits reports whether any partition of the topic has as many copies in sync as a commit
// needs.
func takesCommits(view *model.TopicView) bool {
	return len(view.Sets) < view.Partitions || slices.ContainsFunc(view.Sets, func(s *model.ReplicaSet) bool { return inSync(view, s) })
}

// inSync reports whether a partition with these copies takes commits, as far as this node knows.
func inSync(view *model.TopicView, s *model.ReplicaSet) bool {
	return s == nil || len(s.InSync) >= view.MinCopiesOf(s)
}
