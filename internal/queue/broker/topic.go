package broker

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/lease"
	"github.com/narad-mq/narad/internal/queue/partition"
	"github.com/narad-mq/narad/internal/queue/replica"
)

// topic is one incarnation of a topic on this node, with its partitions and parked
// consumers. It is created on first use, and dropped when the topic is recreated or
// retired.
type topic struct {
	name  string
	id    model.Incarnation // "" = the topic is identified by name only
	guard sync.RWMutex      // see the package comment
	b     *Broker

	earlier atomic.Pointer[topic] // the previous incarnation, until its logs are closed

	view  atomic.Pointer[model.TopicView]
	slots atomic.Pointer[[]*slot]
	vmu   sync.Mutex // serialises changes of view and slots

	marking sync.Mutex // serialises checks of the marker; guards marked
	marked  bool       // the directory exists and is marked with id
	gone    atomic.Bool

	waiters waiters
	seq     atomic.Uint64 // the wake sequence; see the package comment
	queued  atomic.Bool   // in the pump's queue
	ranDry  atomic.Int64  // monotonic ns until which a consumer counts as waiting; see Broker.Waiting
	deaths  atomic.Uint64 // see Broker.Deaths
	rotate  rotation
	waits   *waitMetrics

	traffic   partition.Traffic
	inherited atomic.Bool   // the topic had files when the node started, and has not been counted in full since
	history   *topicHistory // nil while the topic has had no messages here; guarded by the ledger's mu
}

// slot holds the state of one partition, whether it is open or closed.
type slot struct {
	opening       sync.Mutex                          // held while the log is opened or closed; see the package comment
	part          atomic.Pointer[partition.Partition] // nil = closed; changed under opening or the guard's write lock
	copy          atomic.Pointer[replica.Follower]    // the open follower replica, or nil; changed under the same locks
	leaderEpoch   atomic.Uint64                       // newest epoch with which a leader replicated to this node
	seen          atomic.Uint64                       // epoch of the replica set when this process first saw it; 0 = not seen yet
	ledAt         uint64                              // epoch at which roles last saw this node lead, 0 = it did not; used only by roles.run
	used          atomic.Int64                        // monotonic ns of the last use
	avoid         atomic.Int64                        // monotonic ns until which consumers skip the partition after a disk error
	drained       atomic.Bool                         // the last consume that visited it got less than it wanted
	absent        atomic.Bool                         // the directory is known not to exist; cleared under opening when it is created
	inheritsQueue atomic.Bool                         // the closed follower received queue state in a transfer, and the partition is not open yet
	seeksSchedule atomic.Bool                         // the partition may be closed although messages come due; openScheduled is retried until it clears this
	led           atomic.Bool                         // the partition has been open since this process became its leader
	verified      atomic.Bool                         // the log was compared with another replica since the start and is complete
	snapshot      atomic.Pointer[partition.Gauges]    // the state while closed; nil = not read yet
	counted       atomic.Pointer[closedCount]         // read for statistics while the snapshot lacks the queue state
	unopened      replica.Opening
	ages          ages
	tail          tailSignal // wakes fan-out cursors
}

func (s *slot) touch(now int64) {
	// Idle eviction works in minutes. Skipping most stores keeps the cache line
	// shared.
	if now-s.used.Load() > int64(time.Second) {
		s.used.Store(now)
	}
}

func (b *Broker) newTopic(v *model.TopicView) *topic {
	t := &topic{name: v.Name, id: v.ID, b: b, waits: &waitMetrics{m: b.metrics, topic: v.Name}}
	t.traffic.OnChange = func() { b.ledger.noteChange(t) }
	t.adopt(v)
	return t
}

// adopt makes v the current view and grows the slots to it. Caller holds vmu, or the
// topic is not shared yet.
func (t *topic) adopt(v *model.TopicView) {
	var have []*slot
	if p := t.slots.Load(); p != nil {
		have = *p
	}
	if len(have) < v.Partitions {
		grown := make([]*slot, v.Partitions)
		for i := copy(grown, have); i < len(grown); i++ {
			grown[i] = new(slot)
		}
		t.slots.Store(&grown)
	}
	t.view.Store(v)
	if v.DeadLetterTopic != "" {
		t.b.deadLetterSources.Store(t, nil)
	}
}

// slot returns the slot of partition p, or nil if the topic has no such partition.
func (t *topic) slot(p int) *slot {
	all := t.all()
	if p < 0 || p >= len(all) {
		return nil
	}
	return all[p]
}

// open returns partition p if it is open, else nil.
func (t *topic) open(p int) *partition.Partition {
	if s := t.slot(p); s != nil {
		return s.part.Load()
	}
	return nil
}

// hasTransferredQueue reports whether the previous leader transferred the queue
// state of partition p to this node, and the partition has not been opened with it
// yet.
func (t *topic) hasTransferredQueue(p int) bool {
	s := t.slot(p)
	if s == nil {
		return false
	}
	c := s.copy.Load()
	return c != nil && c.QueueTransferred() || s.inheritsQueue.Load()
}

func (t *topic) all() []*slot {
	if p := t.slots.Load(); p != nil {
		return *p
	}
	return nil
}

// caps returns the lease limits of a view.
func caps(v *model.TopicView) lease.Caps {
	return lease.Caps{
		Ordered:       v.Ordered(),
		MaxAgeMS:      v.MaxAgeMS,
		MaxInFlight:   v.MaxInFlight,
		MaxAckedAhead: v.MaxAckedAhead,
		Visibility:    time.Duration(v.VisibilityTimeoutMS) * time.Millisecond,
		Backoff:       v.RetryBackoffMS,
	}
}

// maxAge returns how long records stay on disk; 0 means forever. That is the retention, or the dedup window if
// it is longer, because idempotency keys are read from the log.
func maxAge(v *model.TopicView) time.Duration {
	if v.RetentionMS == 0 {
		return 0
	}
	return time.Duration(max(v.RetentionMS, v.DedupWindowMS)) * time.Millisecond
}

// lookup returns the entry and the current view of a topic. If nothing has changed
// since the last call, it costs two map loads and takes no lock. It never waits for
// a disk.
func (b *Broker) lookup(name string) (*topic, *model.TopicView, error) {
	v, ok := b.opts.Topics.Topic(name)
	if !ok {
		return nil, nil, fmt.Errorf("%w: %s", model.ErrTopicNotFound, name)
	}
	if t := b.entry(name); t != nil && t.view.Load() == v {
		return t, v, nil
	}
	return b.renew(name)
}

// entry returns the entry of a name, nil when there is none.
func (b *Broker) entry(name string) *topic {
	if t, ok := b.names.Load(name); ok {
		return t.(*topic)
	}
	return nil
}

// renewTriesMax bounds how often renew starts over because the topic changed again.
const renewTriesMax = 8

// renew brings a topic's entry up to date with the current view. It creates the
// entry, refreshes it, or replaces it if the topic was recreated.
func (b *Broker) renew(name string) (*topic, *model.TopicView, error) {
	for range renewTriesMax {
		t := b.entry(name) // read first, so that the entry is never of a later incarnation than the view
		v, ok := b.opts.Topics.Topic(name)
		if !ok {
			return nil, nil, fmt.Errorf("%w: %s", model.ErrTopicNotFound, name)
		}
		switch {
		case t == nil:
			b.names.LoadOrStore(name, b.newTopic(v))
		case t.gone.Load() || t.id != v.ID:
			b.replace(t, v)
		case b.refresh(t):
			if v = t.view.Load(); v != nil {
				return t, v, nil
			}
		}
	}
	return nil, nil, fmt.Errorf("%w: topic %s keeps changing", model.ErrUnavailable, name)
}

// refresh applies the current view to an entry of the same incarnation. It returns
// false if the topic has been deleted or recreated.
func (b *Broker) refresh(t *topic) bool {
	t.vmu.Lock()
	defer t.vmu.Unlock()
	v, ok := b.opts.Topics.Topic(t.name)
	if !ok || v.ID != t.id || t.gone.Load() {
		return false
	}
	if t.view.Load() == v {
		return true
	}
	t.adopt(v)
	for _, s := range t.all() {
		if pt := s.part.Load(); pt != nil {
			pt.SetCaps(b.caps(v))
		}
	}
	return true
}

// replace replaces t, whose topic was deleted, with an entry for v's incarnation,
// and tells t's consumers to scan again. It does no I/O: t's logs are closed and
// its directory is quarantined when the new incarnation first opens a log. An old
// log that hangs on close therefore affects the new incarnation like a log that
// hangs on open.
func (b *Broker) replace(t *topic, v *model.TopicView) {
	b.markGone(t)
	next := b.newTopic(v)
	next.earlier.Store(t)
	b.names.CompareAndSwap(t.name, t, next)
}

// closeEarlier closes the logs of t's previous incarnations, after waiting for any
// other work on their files.
func (t *topic) closeEarlier() {
	if e := t.earlier.Load(); e != nil {
		e.guard.Lock()
		t.closeLocked(e)
	}
}

// closeLocked is closeEarlier for a caller that has write-locked the earlier
// incarnation's guard. It unlocks that guard.
func (t *topic) closeLocked(earlier *topic) {
	defer earlier.guard.Unlock()
	t.b.closeGone(earlier)
	t.earlier.Store(nil)
}

// closeGone closes all logs of a deleted topic. The caller holds the guard's write
// lock. It does not wait for a running commit, which then fails or is written to a
// directory that is never served again.
func (b *Broker) closeGone(t *topic) {
	b.markGone(t)
	t.closeEarlier()
	for p, s := range t.all() {
		if err := b.closeFollower(t, s); err != nil {
			b.logger.Warn("close log of a deleted topic", "topic", t.name, "partition", p, "err", err)
		}
		pt := s.part.Swap(nil)
		if pt == nil {
			continue
		}
		b.openLogs.Add(-1)
		if err := pt.CloseNow(); err != nil {
			b.logger.Warn("close log of a deleted topic", "topic", t.name, "partition", p, "err", err)
		}
	}
}

// markGone marks an entry as deleted: its consumers are told to scan again, its
// metrics are removed, and lookup no longer returns it. It does no I/O; the logs
// stay open until closeGone.
func (b *Broker) markGone(t *topic) {
	t.vmu.Lock()
	again := t.gone.Swap(true)
	t.view.Store(nil)
	t.vmu.Unlock()
	if again {
		return // the metrics may already belong to the next incarnation
	}
	t.traffic.Changed() // so that the ledger forgets it
	t.waiters.close(true)
	b.metrics.forget(t.name)
}

// wake tells the topic's parked consumers, if any, that something may be available.
func (b *Broker) wake(t *topic) {
	t.seq.Add(1)
	t.traffic.Changed()
	if t.waiters.parked.Load() > 0 {
		b.pump.kick(t)
	}
}
