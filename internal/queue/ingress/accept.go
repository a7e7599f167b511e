package ingress

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/wal"
)

// AnyPartition as a Message's partition leaves the choice to the key, or to the
// topic's rotation when there is no key.
const AnyPartition = -1

// Message is one message to accept. Its content belongs to the ingress from
// the call on: the caller must not write to it again, whatever the outcome.
type Message struct {
	model.Content
	Partition int // AnyPartition, or the partition that wins over the key

	// IdempotencyKey is the producer's id for the message. A duplicate with the same key is not stored
	// again. Empty means no key.
	IdempotencyKey string
	// AsFirst makes a different message under a known idempotency key a duplicate, with the position and id of
	// the first, instead of model.ErrKeyReused. A batch may then repeat a key. It needs data format 3.
	AsFirst bool

	// Trace is a trace context that came with the request unasked. It is kept where that costs nothing
	// else; see keepTraces.
	Trace model.Headers

	// ID, unless nil, receives the message's id when the produce succeeds. A stream reports no ids.
	ID *model.MessageID

	Delay model.Delay // package queue turns it into a due time
}

// MessageError says which message of a batch was rejected. It wraps the reason.
type MessageError struct {
	Index int // from 0
	Err   error
}

func (e *MessageError) Error() string { return fmt.Sprintf("message %d: %v", e.Index, e.Err) }

// Unwrap returns the reason.
func (e *MessageError) Unwrap() error { return e.Err }

// withoutIndex unwraps a *MessageError, for a produce of a single message.
func withoutIndex(err error) error {
	if rejected, ok := errors.AsType[*MessageError](err); ok {
		return rejected.Err
	}
	return err
}

// Accept makes one message durable on this node, normally in its WAL, and returns. After a nil return the message will be
// committed to its partition at least once, even if this process crashes. If the topic is replicated or
// ordered, or the message has an idempotency key, Accept behaves like Commit: the commit happens before it returns and
// does not depend on this node's WAL surviving.
//
// These errors mean that nothing was stored: model.ErrTopicNotFound, ErrDelayedChild, ErrInvalid
// (`partition out of range`, or a payload that violates the topic's schema), ErrTooLarge, ErrSchemaBusy,
// ErrDiskReserve, ErrOverloaded, ErrNodeDraining, ErrUnavailable, ErrHeldBack, and the context's error
// before the message was staged. After model.ErrWALFailed the outcome is unknown: the record may be
// delivered after a restart. It is also unknown after model.ErrCommitUnknown; see afterShortcut.
func (in *Ingress) Accept(ctx context.Context, topic string, m Message) error {
	in.accepting.Add(1)
	defer in.accepting.Add(-1)
	view, err := in.open(topic)
	if err != nil {
		return err
	}
	if view.Copies() > 1 || m.IdempotencyKey != "" || in.ordered(view, m) {
		_, err := in.commitOne(ctx, view, m)
		return err
	}
	records, err := in.records(ctx, view, []Message{m})
	if err != nil {
		return withoutIndex(err)
	}
	t, err := in.admit(ctx, view, amountOf(records), false)
	if err != nil {
		return err
	}
	defer in.admission.release(t)
	in.noteDemand(view, records)
	r := &records[0]
	if r.demand == demandNow {
		if _, ok := in.tryShortcut(ctx, view, r); ok {
			return nil
		}
	}
	tried := r.tried // once appended, r belongs to the dispatcher
	return afterShortcut(tried, in.log.Append(ctx, r))
}

// AcceptMany makes a batch durable, with one accept time and one topic id. A plain batch is stored all or
// nothing, under consecutive WAL seqs. If the topic is replicated or ordered, or a message has an idempotency
// key, AcceptMany behaves like CommitMany, and part of the batch may be stored after an error. A *MessageError
// identifies a rejected message. Topic and WAL errors are as for Accept.
func (in *Ingress) AcceptMany(ctx context.Context, topic string, ms []Message) error {
	in.accepting.Add(1)
	defer in.accepting.Add(-1)
	view, err := in.open(topic)
	if err != nil || len(ms) == 0 {
		return err
	}
	if view.Copies() > 1 || in.ordered(view, ms...) || slices.ContainsFunc(ms, func(m Message) bool { return m.IdempotencyKey != "" }) {
		_, err := in.commit(ctx, view, ms)
		return err
	}
	records, err := in.records(ctx, view, ms)
	if err != nil {
		return err
	}
	t, err := in.admit(ctx, view, amountOf(records), false)
	if err != nil {
		return err
	}
	defer in.admission.release(t)
	in.noteDemand(view, records)
	return in.log.AppendMany(ctx, byPartition(records, view.Partitions))
}

// byPartition returns the records grouped by partition, each group in its original order. If
// they have to wait in the WAL, the dispatcher then remembers one run per partition instead of
// one per record.
func byPartition(records []record, partitions int) []wal.Entry {
	next := make([]int, partitions+1) // where each partition's next record goes
	for i := range records {
		next[records[i].partition+1]++
	}
	for p := range partitions {
		next[p+1] += next[p]
	}
	entries := make([]wal.Entry, len(records))
	for i := range records {
		p := records[i].partition
		entries[next[p]] = &records[i]
		next[p]++
	}
	return entries
}

func amountOf(records []record) (n amount) {
	for i := range records {
		n.add(amount{1, int64(records[i].Size())})
	}
	return n
}

// admit waits until back-pressure lets the topic store n more, and counts a rejection in the metrics.
func (in *Ingress) admit(ctx context.Context, view *model.TopicView, n amount, commits bool) (*ticket, error) {
	t, err := in.admission.admit(ctx, identity{view.Name, view.ID}, n, commits)
	if errors.Is(err, model.ErrOverloaded) {
		in.metrics.rejections.WithLabelValues(view.Name, rejectOverloaded).Inc()
	}
	return t, err
}

// records builds the records of a produce. It fails if any message is rejected. Every accepted message
// passes through here, so this is the one place where attributes ask for their data format. That comes
// last, so that an invalid produce does not raise the format.
func (in *Ingress) records(ctx context.Context, view *model.TopicView, ms []Message) ([]record, error) {
	now := in.clock.Now().UnixMilli()
	records, attributed := make([]record, len(ms)), false
	for i := range ms {
		records[i].topic = view.Name
		err := in.fill(&records[i], view, ms[i], now)
		if err == nil && view.SchemaVersion != 0 {
			err = in.check(ctx, view, ms[i].Payload)
		}
		if err != nil {
			return nil, &MessageError{Index: i, Err: err}
		}
		attributed = attributed || len(records[i].Attrs) > 0 || records[i].asFirst
	}
	if attributed {
		if err := in.requireFormat(ctx, model.DataFormat3); err != nil {
			return nil, err
		}
	}
	in.keepTraces(records, ms, attributed)
	return records, nil
}

// open looks up the topic of a produce, and checks that this node and the topic accept produces.
func (in *Ingress) open(topic string) (*model.TopicView, error) {
	if in.draining != nil && in.draining() {
		return nil, model.ErrNodeDraining
	}
	view, ok := in.dir.Topic(topic)
	if !ok {
		if in.caughtUp != nil && !in.caughtUp() {
			return nil, fmt.Errorf("%w: this node has not caught up since its start, and does not know topic %q yet", model.ErrUnavailable, topic)
		}
		view, ok = in.dir.Topic(topic) // it may have caught up just now
	}
	if !ok {
		return nil, model.ErrTopicNotFound
	}
	if _, err := model.ParseIncarnation(string(view.ID)); err != nil {
		return nil, fmt.Errorf("topic %q: %w", view.Name, err) // would not decode again
	}
	if err := view.CheckLocal(); err != nil {
		in.metrics.rejections.WithLabelValues(view.Name, rejectRemoteChild).Inc()
		return nil, err
	}
	if view.Parent != "" && view.FanoutDelayMS > 0 {
		in.metrics.rejections.WithLabelValues(view.Name, rejectDelayedChild).Inc()
		return nil, model.ErrDelayedChild
	}
	return view, nil
}

// check validates a payload against the topic's schema. Every failure counts as a rejection, including one
// for lack of capacity.
func (in *Ingress) check(ctx context.Context, view *model.TopicView, payload []byte) error {
	err := in.schemas.Check(ctx, view, payload)
	if err != nil {
		in.metrics.rejections.WithLabelValues(view.Name, rejectSchema).Inc()
	}
	return err
}

// fill sets a record's partition, content and dedup id from m, and checks its size and attributes.
func (in *Ingress) fill(r *record, view *model.TopicView, m Message, now int64) error {
	p, err := in.choosePartition(view, m)
	if err != nil {
		return err
	}
	r.partition = int32(p)
	r.Content, r.AcceptedAt, r.Incarnation, r.DedupID = m.Content, now, view.ID, in.dedupIDs.next()
	if m.IdempotencyKey != "" {
		r.DedupID, r.asFirst = model.KeyDedupID(m.IdempotencyKey, &m.Content), m.AsFirst
	} else if m.ID != nil {
		*m.ID = r.MessageID(r.DedupID, view.ID, p, 0)
	}
	r.Attrs = stamp(r.Attrs, view, now)
	if n := r.Size(); n > wal.BodyMax {
		return fmt.Errorf("%w: record of %d bytes, at most %d", model.ErrTooLarge, n, wal.BodyMax)
	}
	if len(r.Attrs) > 0 {
		return r.CheckAttributes()
	}
	return nil
}
