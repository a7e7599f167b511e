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

// Position is the partition and offset at which a message was committed.
type Position struct {
	Partition int
	Offset    int64
}

// waiter is a produce that waits for the commits of its messages.
type waiter struct {
	places []Position // by message
	seqs   []uint64
	left   int           // messages not committed yet; 0 once the wait has ended
	done   chan struct{} // closed when the wait ends; err and places do not change afterwards
	err    error
}

func newWaiter(messages int) *waiter {
	return &waiter{places: make([]Position, messages), seqs: make([]uint64, messages), left: messages, done: make(chan struct{})}
}

// awaited wraps a record that is being appended to the WAL while a producer waits for its commit. Once the
// record is durable, commitWaiters tracks it by seq and the wrapper is dropped. So the dispatcher may
// evict or re-append it like any other record.
type awaited struct {
	*record
	claim
}

// claim identifies one message of a waiter.
type claim struct {
	by *waiter
	i  int
}

// commitWaiters maps WAL seqs to the producers that wait for their commits.
type commitWaiters struct {
	mu     sync.Mutex // guards the fields below, and every waiter that still waits
	claims map[uint64]claim
	closed bool // the dispatcher has stopped
}

func newCommitWaiters() *commitWaiters { return &commitWaiters{claims: map[uint64]claim{}} }

// stored notes the seqs of the awaited records in entries, and replaces each wrapper with its plain
// record.
func (w *commitWaiters) stored(first uint64, entries []wal.Entry) {
	for i, e := range entries {
		if a, ok := e.(*awaited); ok {
			a.urgent = true
			entries[i] = a.record
			w.claim(first+uint64(i), a.claim)
		}
	}
}

func (w *commitWaiters) claim(seq uint64, c claim) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case c.by.left == 0: // the wait ended while the record was being re-appended
	case w.closed:
		w.finish(c.by, errStopped)
	default:
		delete(w.claims, c.by.seqs[c.i]) // the original's seq, if this is a re-appended copy
		c.by.seqs[c.i] = seq
		w.claims[seq] = c
	}
}

// copied returns the entry that re-appends rec, a copy of the record at seq. Once that entry is stored, a
// producer that waited for the original waits for the copy.
func (w *commitWaiters) copied(seq uint64, rec *record) wal.Entry {
	w.mu.Lock()
	defer w.mu.Unlock()
	if c, ok := w.claims[seq]; ok {
		return &awaited{rec, c}
	}
	return rec
}

// committed notifies the waiters that items are in a partition.
func (w *commitWaiters) committed(items []item, partition int32, receipt model.Receipt) {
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
		c.by.places[c.i] = Position{Partition: int(partition), Offset: receipt.At(i).Offset}
		if c.by.left--; c.by.left == 0 {
			close(c.by.done)
		}
	}
}

// discarded fails the waiter of a record that will never be committed.
func (w *commitWaiters) discarded(seq uint64, why error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if c, ok := w.claims[seq]; ok {
		w.finish(c.by, why)
	}
}

// end fails a waiter with why, unless its wait has already ended.
func (w *commitWaiters) end(by *waiter, why error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if by.left > 0 {
		w.finish(by, why)
	}
}

// finish is end, with mu held.
func (w *commitWaiters) finish(by *waiter, why error) {
	for _, seq := range by.seqs {
		delete(w.claims, seq)
	}
	by.left, by.err = 0, why
	close(by.done)
}

// close fails all waiters, because nothing is committed before the next start.
func (w *commitWaiters) close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.closed = true
	for _, c := range w.claims {
		if c.by.left > 0 {
			w.finish(c.by, errStopped)
		}
	}
}

func (w *commitWaiters) isClosed() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.closed
}

var (
	errStopped = fmt.Errorf("%w: this node stopped", model.ErrCommitUnknown)
	errTooLate = fmt.Errorf("%w: no response within %v", model.ErrCommitUnknown, commitWaitMax)
)

// ErrAccepted matches the model.ErrCommitUnknown of a produce that got as far as Accept does: its messages are
// durable in the WAL, have their ids, and will be committed. It never matches for a replicated topic, whose
// messages must not depend on one node's disk.
var ErrAccepted = errors.New("accepted, but not committed yet")

// acceptedError is an error that also matches ErrAccepted. Its text does not change.
type acceptedError struct{ error }

func (e acceptedError) Unwrap() []error { return []error{e.error, ErrAccepted} }

// Commit is like Accept, but returns only when consumers can get the message, and reports its position.
//
// Nothing was stored after the rejections that Accept lists, model.ErrNotEnoughReplicas or
// ErrShuttingDown. The outcome is unknown after the context's error and after model.ErrCommitUnknown,
// which is returned when commitWaitMax passes or the node stops. For a message with an idempotency key,
// that timeout is ErrKeyUnsettled. ErrTopicNotFound and ErrTopicChanged may also mean that the topic was
// deleted meanwhile, together with the message.
func (in *Ingress) Commit(ctx context.Context, topic string, m Message) (Position, error) {
	in.accepting.Add(1)
	defer in.accepting.Add(-1)
	view, err := in.open(topic)
	if err != nil {
		return Position{}, err
	}
	return in.commitOne(ctx, view, m)
}

// CommitMany is like AcceptMany, but returns only when consumers can get all messages, and reports their
// positions in order. Errors are as for AcceptMany and Commit. After an error, part of the batch may be
// stored.
func (in *Ingress) CommitMany(ctx context.Context, topic string, ms []Message) ([]Position, error) {
	in.accepting.Add(1)
	defer in.accepting.Add(-1)
	view, err := in.open(topic)
	if err != nil || len(ms) == 0 {
		return nil, err
	}
	return in.commit(ctx, view, ms)
}

func (in *Ingress) commitOne(ctx context.Context, view *model.TopicView, m Message) (Position, error) {
	places, err := in.commit(ctx, view, []Message{m})
	if err != nil {
		return Position{}, withoutIndex(err)
	}
	return places[0], nil
}

// commit accepts messages and waits until all of them are committed.
func (in *Ingress) commit(ctx context.Context, view *model.TopicView, ms []Message) ([]Position, error) {
	switch {
	case in.waits.isClosed():
		return nil, model.ErrShuttingDown
	case !takesCommits(view):
		return nil, fmt.Errorf("%w: topic %q needs %d in-sync replicas", model.ErrNotEnoughReplicas, view.Name, view.MinCopies())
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
	places := make([]Position, len(ms))
	if in.ordered(view, ms...) {
		if err = in.commitInOrder(ctx, view, records, places); err == nil {
			reportKeyedIDs(records, ms, places)
		}
		return places, err
	}
	left, err := in.commitWithKeys(ctx, view, records, places)
	if err == nil {
		reportKeyedIDs(records, ms, places)
	}
	if err == nil && len(left) > 0 {
		left, err = in.commitDirectly(ctx, view, records, left, places)
	}
	if err != nil || len(left) == 0 {
		return places, err
	}
	tried := false
	if len(records) == 1 && view.Copies() == 1 {
		if at, ok := in.tryShortcut(ctx, view, &records[0]); ok {
			places[0] = at
			return places, nil
		}
		tried = records[0].tried
	}
	w := newWaiter(len(left))
	waiting := make([]awaited, len(left))
	entries := make([]wal.Entry, len(left))
	for n, i := range left {
		waiting[n] = awaited{&records[i], claim{w, n}}
		entries[n] = &waiting[n]
	}
	if err := in.log.AppendMany(ctx, entries); err != nil {
		in.waits.end(w, err) // some records may be durable and registered already
		return nil, afterShortcut(tried, err)
	}
	late, err := in.await(ctx, w)
	if errors.Is(err, model.ErrCommitUnknown) && view.Copies() == 1 {
		return nil, acceptedError{err}
	}
	if err != nil {
		return nil, err
	}
	for n, i := range left {
		places[i] = late[n]
	}
	return places, nil
}

// await waits for the commits of a waiter whose messages are in the WAL, for at most commitWaitMax.
func (in *Ingress) await(ctx context.Context, w *waiter) ([]Position, error) {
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

// takesCommits reports whether any partition of the topic has enough in-sync replicas to commit.
func takesCommits(view *model.TopicView) bool {
	return len(view.Sets) < view.Partitions || slices.ContainsFunc(view.Sets, func(s *model.ReplicaSet) bool { return inSync(view, s) })
}

// inSync reports whether a partition with replica set s can commit, as far as this node knows.
func inSync(view *model.TopicView, s *model.ReplicaSet) bool {
	return s == nil || len(s.InSync) >= view.MinCopiesOf(s)
}
