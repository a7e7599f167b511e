package broker

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/partition"
	"github.com/narad-mq/narad/internal/storage/commitlog"
)

// The methods in this file serve readers that track their own position in a
// partition's log, namely fan-out cursors. Such readers name the topic incarnation
// that they read, and never create a directory.

// Slab reads a batch of committed records, starting at from, from a partition that
// this node leads, and appends them to dst; see commitlog.Log.Slab. It opens the
// log and delays its idle eviction. A partition without files yields an empty
// batch. Errors are model.ErrTopicNotFound, ErrTopicChanged if the topic has
// another incarnation, ErrNotOwner, and those of commitlog.Log.Slab.
func (b *Broker) Slab(name string, id model.Incarnation, p int, dst []commitlog.Stored, from int64, lim commitlog.SlabLimit) (commitlog.Slab, error) {
	for range resolveTriesMax {
		t, v, err := b.lookupIncarnation(name, id)
		if err != nil {
			return commitlog.Slab{}, err
		}
		pt, err := b.get(t, v, p, false)
		if errors.Is(err, errNotOpened) {
			return commitlog.Slab{Records: dst, Next: from}, nil
		}
		if err == nil {
			var s commitlog.Slab
			if s, err = pt.Slab(dst, from, lim); err == nil {
				pt.SidecarChanged() // the reader is about to move its cursor
				return s, nil
			}
		}
		if !errors.Is(err, model.ErrLogClosed) {
			return commitlog.Slab{}, err
		}
	}
	return commitlog.Slab{}, fmt.Errorf("%w: log of %s/%d keeps closing", model.ErrNotOwner, name, p)
}

// Tail returns the high watermark of a partition that this node leads, without
// opening its log or delaying its idle eviction. If exact is false, high is a lower
// bound: the log is closed and its files do not confirm the value, or a new leader
// is waiting for its followers to confirm inherited records. As an exception, an
// empty replicated log is opened once, because the followers may have records that
// it lost (RS-4c).
func (b *Broker) Tail(name string, id model.Incarnation, p int) (high int64, exact bool, err error) {
	t, v, err := b.lookupIncarnation(name, id)
	if err != nil {
		return 0, false, err
	}
	s := t.slot(p)
	if s == nil {
		return 0, false, errPartitionRange
	}
	if err := b.owns(v, p); err != nil {
		return 0, false, err
	}
	pt := s.part.Load()
	if pt == nil {
		st, clean, err := b.logStats(v, p)
		if err != nil {
			return 0, false, fmt.Errorf("tail of %s/%d: %w", name, p, err)
		}
		if st.HighWatermark == 0 && hasSuccessors(v.SetOf(p)) && !s.led.Load() {
			if _, err := b.get(t, v, p, false); err != nil {
				return 0, false, err
			}
		}
		if pt = s.part.Load(); pt == nil { // otherwise it has just been opened, possibly as a new leader
			return st.HighWatermark, clean, nil
		}
	}
	high, err = pt.OffsetAt(b.ctx, model.TimeNewest)
	return high, err == nil, nil
}

// HighWatermark returns the exact high watermark of a partition that this node
// leads, which is where a newly attached child starts. The log is opened only if
// its files do not confirm the value.
func (b *Broker) HighWatermark(name string, id model.Incarnation, p int) (int64, error) {
	high, exact, err := b.Tail(name, id, p)
	if err != nil || exact {
		return high, err
	}
	return withPartition(b, model.PartitionID{Topic: name, Incarnation: id, Partition: p}, func(pt *partition.Partition) (int64, error) {
		return pt.OffsetAt(b.ctx, model.TimeNewest) // not b.OffsetAt, which would wait for the followers without a deadline
	})
}

// Changed returns a channel that is closed when the partition's high watermark
// moves or its log is opened or closed. The log need not be open now. Get the
// channel first, then check for records, then wait on the channel.
func (b *Broker) Changed(name string, id model.Incarnation, p int) (<-chan struct{}, error) {
	t, _, err := b.lookupIncarnation(name, id)
	if err != nil {
		return nil, err
	}
	s := t.slot(p)
	if s == nil {
		return nil, errPartitionRange
	}
	return s.tail.channel(), nil
}

// lookupIncarnation is like lookup, but returns ErrTopicChanged if the topic's
// incarnation is not id.
func (b *Broker) lookupIncarnation(name string, id model.Incarnation) (*topic, *model.TopicView, error) {
	t, v, err := b.lookup(name)
	if err == nil && t.id != id {
		err = fmt.Errorf("%w: %s is %s, not %s", model.ErrTopicChanged, name, t.id, id)
	}
	return t, v, err
}

// tailSignal wakes the readers that wait for commits to a partition. While nobody
// waits, announce costs one atomic load.
type tailSignal struct {
	armed atomic.Bool // a channel was handed out since the last announcement

	mu sync.Mutex // guards ch
	ch chan struct{}
}

func (s *tailSignal) channel() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ch == nil {
		s.ch = make(chan struct{})
	}
	s.armed.Store(true)
	return s.ch
}

func (s *tailSignal) announce() {
	if !s.armed.Load() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.armed.Swap(false) {
		close(s.ch)
		s.ch = nil
	}
}
