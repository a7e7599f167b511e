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

// topic is one life of a topic name on this node: its partitions and its parked
// consumers. It is created at the first use of the topic and dropped when another life
// takes the name or the topic is retired.
type topic struct {
	name  string
	id    model.Incarnation // "" = by name
	guard sync.RWMutex      // see the package comment
	b     *Broker

	earlier atomic.Pointer[topic] // the life before, until its logs are closed

	view  atomic.Pointer[model.TopicView]
	slots atomic.Pointer[[]*slot]
	vmu   sync.Mutex // serialises changes of view and slots

	marking sync.Mutex // one look at the marker at a time; guards marked
	marked  bool       // the directory exists and carries id
	gone    atomic.Bool

	waiters waiters
	seq     atomic.Uint64 // wakes so far; see the package comment
	queued  atomic.Bool   // on the pump's list
	rotate  rotation
	waits   *waitMetrics
}

// slot is the place of one partition, open or not.
type slot struct {
	opening  sync.Mutex                          // held while the log is opened or closed; see the package comment
	part     atomic.Pointer[partition.Partition] // nil = closed; changed under opening, or the whole guard
	copy     atomic.Pointer[replica.Copy]        // nil unless another node leads, and has copied here; changed likewise
	named    atomic.Uint64                       // newest epoch by which a leader copied here
	seen     atomic.Uint64                       // epoch of its replica set when this process first saw it; 0 = it has not
	ledAt    uint64                              // epoch at which roles last found it led here, 0 = elsewhere; that goroutine's
	used     atomic.Int64                        // monotonic ns of the last use
	avoid    atomic.Int64                        // monotonic ns until which consumers are served from others: its disk failed
	drained  atomic.Bool                         // the last consume that visited it got less than it wanted
	absent   atomic.Bool                         // the directory is known not to exist; cleared under opening when a commit makes it
	heir     atomic.Bool                         // its copy was left a queue and is closed, and it has not been opened since
	led      atomic.Bool                         // it has been open since this process came to lead it
	checked  atomic.Bool                         // its log has been held against another since the start, and lacks nothing
	snapshot atomic.Pointer[partition.Gauges]    // what is known while closed; nil = not looked at yet
	unopened replica.Opening
	ages     ages
	tail     tailSignal // for readers that keep their own place
}

func (s *slot) touch(now int64) {
	// Idle eviction works in minutes; sparing the store keeps the line shared.
	if now-s.used.Load() > int64(time.Second) {
		s.used.Store(now)
	}
}

func (b *Broker) newTopic(v *model.TopicView) *topic {
	t := &topic{name: v.Name, id: v.ID, b: b, waits: &waitMetrics{m: b.metrics, topic: v.Name}}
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
}

// slot returns the place of partition p, nil when the topic has no such partition.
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

// handed reports whether another node left its queue of partition p here, and nobody took it up yet.
func (t *topic) handed(p int) bool {
	s := t.slot(p)
	if s == nil {
		return false
	}
	c := s.copy.Load()
	return c != nil && c.Handed() || s.heir.Load()
}

func (t *topic) all() []*slot {
	if p := t.slots.Load(); p != nil {
		return *p
	}
	return nil
}

// caps are the lease limits of a view.
func caps(v *model.TopicView) lease.Caps {
	return lease.Caps{
		MaxInFlight:   v.MaxInFlight,
		MaxAckedAhead: v.MaxAckedAhead,
		Visibility:    time.Duration(v.VisibilityTimeoutMS) * time.Millisecond,
	}
}

// maxAge is the retention of a view; 0 keeps forever.
func maxAge(v *model.TopicView) time.Duration {
	return time.Duration(v.RetentionMS) * time.Millisecond
}

// lookup returns the live topic, its view and its entry: two map loads, no lock, when
// nothing changed since the last call. It never waits for a disk.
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

// renew brings the entry of a name up to the current view: made, refreshed, or replaced
// when the topic was recreated.
func (b *Broker) renew(name string) (*topic, *model.TopicView, error) {
	for range renewTriesMax {
		t := b.entry(name) // first: it is never of a later life than the view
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

// refresh applies the current view to an entry of the same life; false when the topic
// changed its life meanwhile.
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
			pt.SetCaps(caps(v))
		}
	}
	return true
}

// replace puts an entry for v's life in the place of t, whose topic is gone: its consumers are sent to
// look again. It waits for no disk: t's logs are closed, and its directory set aside, when the new life
// first opens one. So a log that does not close is to the next life what one that does not open is.
func (b *Broker) replace(t *topic, v *model.TopicView) {
	b.markGone(t)
	next := b.newTopic(v)
	next.earlier.Store(t)
	b.names.CompareAndSwap(t.name, t, next)
}

// closeEarlier closes the logs of the lives before t's, and waits for whoever else has to do with their files.
func (t *topic) closeEarlier() {
	if e := t.earlier.Load(); e != nil {
		e.guard.Lock()
		t.closeLocked(e)
	}
}

// closeLocked is closeEarlier with the whole guard of the earlier life taken, which it gives back.
func (t *topic) closeLocked(earlier *topic) {
	defer earlier.guard.Unlock()
	t.b.closeGone(earlier)
	t.earlier.Store(nil)
}

// closeGone ends a deleted topic's presence in memory. Caller holds the whole guard. Logs are closed
// without waiting for a running commit, which then fails or lands in a directory that
// is never served again.
func (b *Broker) closeGone(t *topic) {
	b.markGone(t)
	t.closeEarlier()
	for p, s := range t.all() {
		if err := b.closeCopy(t, s); err != nil {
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

// markGone marks an entry as belonging to a deleted life: its consumers are sent to look again,
// its series go, and nothing finds it any more. It does no I/O; the logs stay open until
// closeGone.
func (b *Broker) markGone(t *topic) {
	t.vmu.Lock()
	again := t.gone.Swap(true)
	t.view.Store(nil)
	t.vmu.Unlock()
	if again {
		return // by now the series may be another life's
	}
	t.waiters.close(true)
	b.metrics.forget(t.name)
}

// wake tells the topic's parked consumers, if any, that something may be available.
func (b *Broker) wake(t *topic) {
	t.seq.Add(1)
	if t.waiters.parked.Load() > 0 {
		b.pump.kick(t)
	}
}
