package ingress

import (
	"context"
	"errors"
	"fmt"

	"github.com/narad-mq/narad/internal/base/model"
)

// Bounds of a stream.
const (
	originMax    = 256        // bytes
	sourceTimeTo = 1000 << 32 // Unix ms: what model.StreamDedupID holds
	keylessRun   = 64         // keyless messages of this many consecutive offsets share a partition, and so a commit
)

// Stream says that the messages of a batch are copies from an ordered source, such as a partition of
// another cluster (ORG-1 to ORG-6).
type Stream struct {
	Origin    string
	TopicID   string           // the model.TargetID of the topic that they are meant for; "" = any
	Positions []SourcePosition // by message
}

// SourcePosition is the offset and time at which a message was stored at its source; -1 means not given.
type SourcePosition struct{ Offset, TimeMS int64 }

// CommitStream commits the messages that their partitions do not have yet. Like messages with idempotency
// keys, they bypass the WAL and are never rerouted. After an error some may be stored. Errors are those of
// AcceptMany, model.ErrTopicChanged and ErrStreamUnsettled.
func (in *Ingress) CommitStream(ctx context.Context, topic string, s Stream, ms []Message) error {
	in.accepting.Add(1)
	defer in.accepting.Add(-1)
	if err := s.check(ms); err != nil {
		return err
	}
	for i := range ms {
		m := &ms[i]
		if m.Trace, m.ID = m.Attrs.Headers(model.TagTrace), nil; m.Trace != nil { // it may have come to the source unasked
			m.Attrs = m.Attrs.With(model.TagTrace, nil)
		}
	}
	view, err := in.open(topic)
	if err != nil {
		return err
	}
	if id := model.TargetID(view.ID, view.RestoreID); s.TopicID != "" && id != "" && s.TopicID != id {
		return model.ErrTopicChanged
	}
	records, err := in.records(ctx, view, ms)
	if err != nil {
		return err
	}
	t, err := in.admit(ctx, view, amountOf(records), true)
	if err != nil {
		return err
	}
	defer in.admission.release(t)
	origin, to := model.StreamOrigin(s.Origin, view.Partitions), map[int32][]int{}
	for i, at := range s.Positions {
		r := &records[i]
		r.DedupID = model.StreamDedupID(origin, at.TimeMS, at.Offset)
		if len(r.Key) == 0 { // a duplicate must reach the same partition
			r.partition = int32((origin + uint64(at.Offset/keylessRun)) % uint64(view.Partitions))
		}
		to[r.partition] = append(to[r.partition], i)
	}
	err = in.commitPinned(ctx, view, records, to, make([]Position, len(ms)))
	if errors.Is(err, model.ErrKeyUnsettled) {
		return fmt.Errorf("%w: %w", model.ErrStreamUnsettled, err)
	}
	return err
}

func (s *Stream) check(ms []Message) error {
	if n := len(s.Origin); n == 0 || n > originMax {
		return fmt.Errorf("%w: origin has %d bytes, want 1 to %d", model.ErrInvalid, n, originMax)
	}
	before := SourcePosition{Offset: -1}
	for i, at := range s.Positions {
		var why string
		switch {
		case ms[i].Partition != AnyPartition || ms[i].IdempotencyKey != "":
			why = "partition and idempotency_key cannot be combined with an origin"
		case len(ms[i].Attrs.Remote()) != len(ms[i].Attrs):
			why = "it has an attribute that does not travel between clusters"
		case at.Offset < 0 || at.TimeMS < 0 || at.TimeMS >= sourceTimeTo:
			why = "with an origin it needs source_offset, from 0, and source_time_ms, in Unix milliseconds"
		case at.Offset <= before.Offset || at.TimeMS < before.TimeMS:
			why = fmt.Sprintf("source offset %d at %d ms does not follow offset %d at %d ms", at.Offset, at.TimeMS, before.Offset, before.TimeMS)
		default:
			before = at
			continue
		}
		return &MessageError{i, fmt.Errorf("%w: %s", model.ErrInvalid, why)}
	}
	return nil
}
