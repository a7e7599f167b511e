package broker

import (
	"errors"
	"fmt"
	"runtime/debug"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/partition"
	"github.com/narad-mq/narad/internal/storage/commitlog"
	"github.com/narad-mq/narad/internal/storage/datadir"
)

// Intervals and limits of maintenance.
const (
	roundEvery   = time.Minute      // retention of open logs, idle eviction
	visitsMax    = 16               // partitions visited at once
	hungAfter    = time.Minute      // a visit that takes longer is assumed to be blocked on a hung disk
	panicBackoff = 30 * time.Minute // how long a partition is skipped after its visit panicked
)

// maintenance does the background work: it applies retention to open and closed
// logs, and closes idle logs.
//
// One goroutine decides, from memory, which partitions need work (a visit). Each
// visit runs in its own goroutine, because a hung disk blocks it indefinitely. Such
// a partition is skipped until its visit returns, and delays no other partition as
// long as fewer than visitsMax visits hang.
type maintenance struct {
	b     *Broker
	slots chan struct{} // semaphore of running visits

	mu      sync.Mutex                       // guards both maps
	visited map[model.PartitionKey]time.Time // start times of running visits
	avoided map[model.PartitionKey]time.Time // partitions to skip, and until when
}

func newMaintenance(b *Broker) *maintenance {
	return &maintenance{
		b: b, slots: make(chan struct{}, visitsMax),
		visited: make(map[model.PartitionKey]time.Time), avoided: make(map[model.PartitionKey]time.Time),
	}
}

func (k *maintenance) run() {
	lastWalk := k.b.opts.Clock.Now()
	for clock.Sleep(k.b.ctx, k.b.opts.Clock, roundEvery) {
		now := k.b.opts.Clock.Now()
		if n := k.hung(now); n > 0 {
			k.b.logger.Error("partitions are blocked on an unresponsive disk; retention skips them", "partitions", n)
		}
		k.round(now)
		if k.b.opts.ColdWalk > 0 && now.Sub(lastWalk) >= k.b.opts.ColdWalk {
			lastWalk = now
			k.coldWalk(now)
		}
	}
}

// hung returns the number of visits that have run for at least hungAfter.
func (k *maintenance) hung(now time.Time) (n int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, since := range k.visited {
		if now.Sub(since) >= hungAfter {
			n++
		}
	}
	return n
}

// visit runs f for one partition as soon as a slot is free, unless the partition's
// previous visit is still running. It returns false to end the round, when the node
// is stopping or no slot became free.
func (k *maintenance) visit(key model.PartitionKey, f func() error) bool {
	if !k.begin(key, k.b.opts.Clock.Now()) {
		return true
	}
	if !k.acquire() {
		k.end(key)
		return false
	}
	k.b.visits.Go(func() {
		defer func() {
			if r := recover(); r != nil {
				k.b.metrics.panics.Inc()
				k.b.metrics.coldPanics.Inc()
				k.b.logger.Error("retention panicked; partition left alone", "topic", key.Topic, "partition", key.Partition,
					"rest", panicBackoff, "panic", r, "stack", string(debug.Stack()))
				k.leaveAlone(key, k.b.opts.Clock.Now().Add(panicBackoff))
			}
			k.end(key)
			<-k.slots
		}()
		if err := f(); err != nil && !errors.Is(err, model.ErrLogClosed) && !errors.Is(err, model.ErrShuttingDown) {
			k.b.logger.Warn("retention failed", "topic", key.Topic, "partition", key.Partition, "err", err)
		}
	})
	return true
}

func (k *maintenance) begin(key model.PartitionKey, now time.Time) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if _, busy := k.visited[key]; busy || now.Before(k.avoided[key]) {
		return false
	}
	delete(k.avoided, key)
	k.visited[key] = now
	return true
}

func (k *maintenance) leaveAlone(key model.PartitionKey, until time.Time) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.avoided[key] = until
}

func (k *maintenance) end(key model.PartitionKey) {
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.visited, key)
}

// acquire waits up to hungAfter for a free slot.
func (k *maintenance) acquire() bool {
	select {
	case <-k.b.ctx.Done():
		return false
	case k.slots <- struct{}{}:
		return true
	default:
	}
	timer := k.b.opts.Clock.NewTimer(hungAfter)
	defer timer.Stop()
	select {
	case <-k.b.ctx.Done():
		return false
	case k.slots <- struct{}{}:
		return true
	case <-timer.C():
		k.b.logger.Error("retention is stalled: all its workers are blocked on disk I/O", "slots", visitsMax)
		return false
	}
}

// round visits the open partitions that have expired records or were not used for the
// eviction time, and forgets deleted topics.
func (k *maintenance) round(now time.Time) {
	for _, e := range k.b.names.Range {
		t := e.(*topic)
		for p, s := range t.all() {
			pt := s.part.Load()
			if pt == nil {
				k.closeIdleFollower(t, s, p)
				if v := t.view.Load(); v != nil && s.seeksSchedule.Load() {
					k.visit(model.PartitionKey{Topic: t.name, Partition: p}, func() error { return k.b.openScheduled(t, v, s, p) })
				}
				continue
			}
			pt.FreeExpired()
			pt.TendSchedule()
			idle, due := k.idle(t, s, pt), pt.Log().Due(now)
			if !idle && !due {
				continue
			}
			if !k.visit(model.PartitionKey{Topic: t.name, Partition: p}, func() error { return k.sweepOpen(t, s, pt, now, idle) }) {
				return
			}
		}
		k.b.ledger.expire(t, now)
		k.b.forgetGone(t)
	}
}

// closeIdleFollower closes a follower replica that has received nothing from its
// leader for the idle eviction time.
func (k *maintenance) closeIdleFollower(t *topic, s *slot, p int) {
	before := k.b.now() - int64(k.b.opts.IdleEviction)
	if s.copy.Load() == nil || k.b.opts.IdleEviction <= 0 || s.used.Load() > before {
		return
	}
	k.visit(model.PartitionKey{Topic: t.name, Partition: p}, func() error {
		defer t.lock(s)()
		if s.used.Load() > before {
			return nil
		}
		return k.b.closeFollower(t, s)
	})
}

// idle reports whether an open log may be closed: it has not been used recently,
// and retention does not need it open, because the cold walk covers it or it has
// nothing that can expire.
func (k *maintenance) idle(t *topic, s *slot, pt *partition.Partition) bool {
	if k.b.opts.IdleEviction <= 0 || s.used.Load() > k.b.now()-int64(k.b.opts.IdleEviction) || !pt.Idle() {
		return false
	}
	if v := t.view.Load(); k.b.opts.ColdWalk > 0 || v == nil || v.RetentionMS == 0 {
		return true
	}
	g := pt.Gauges()
	return g.OldestOffset == g.HighWatermark
}

// sweepOpen deletes the expired segments of an open partition, and closes the
// partition if it is idle.
func (k *maintenance) sweepOpen(t *topic, s *slot, pt *partition.Partition, now time.Time, idle bool) error {
	err := pt.Sweep(now)
	if !idle {
		return err
	}
	closed, cerr := k.b.closeIdle(t, s, k.b.now()-int64(k.b.opts.IdleEviction))
	if closed {
		k.b.metrics.evicted.Inc()
	}
	return errors.Join(err, cerr)
}

// retention returns how long t's records are kept; 0 means forever. It returns 0
// unless the metadata is known to be current, because an isolated node could
// otherwise delete records that the cluster has since decided to keep.
func (b *Broker) retention(t *topic) time.Duration {
	if b.opts.Current != nil && b.opts.Current() != nil {
		return 0
	}
	v, ok := b.opts.Topics.Topic(t.name)
	if !ok || v.ID != t.id {
		return 0
	}
	return maxAge(v)
}

// forgetGone removes the entry of a deleted topic once all its logs are closed. An
// open log without an entry could never be closed, and might write into the next
// incarnation's directory.
func (b *Broker) forgetGone(t *topic) {
	if !t.gone.Load() {
		return
	}
	for life := t; life != nil; life = life.earlier.Load() {
		if !life.guard.TryLock() { // the guard is held across I/O; try again next round
			return
		}
		defer life.guard.Unlock()
		for _, s := range life.all() {
			if s.part.Load() != nil || s.copy.Load() != nil {
				return
			}
		}
	}
	b.names.CompareAndDelete(t.name, t)
}

// closeIdle closes an open partition that was not used since before, unless it is needed.
func (b *Broker) closeIdle(t *topic, s *slot, before int64) (closed bool, err error) {
	defer t.lock(s)()
	pt := s.part.Load()
	if pt == nil || s.used.Load() > before {
		return false, nil
	}
	waited := func() bool { return t.waiters.parked.Load() > 0 }
	return pt.CloseIdle(waited, func(g partition.Gauges) {
		s.snapshot.Store(&g)
		s.part.Store(nil)
		b.openLogs.Add(-1)
	})
}

// coldWalk deletes expired segments of closed partitions.
func (k *maintenance) coldWalk(now time.Time) {
	names, err := k.b.topicDirs()
	if err != nil {
		k.b.logger.Warn("cold retention walk", "err", err)
		return
	}
	for name := range names {
		v, ok := k.b.opts.Topics.Topic(name)
		if !ok || v.RetentionMS == 0 {
			continue
		}
		for p := range v.Partitions {
			if v.OwnerOf(p) != k.b.opts.Node {
				continue
			}
			if !k.visit(model.PartitionKey{Topic: name, Partition: p}, func() error { return k.sweepClosed(v, p, now) }) {
				return
			}
		}
	}
}

func (k *maintenance) sweepClosed(v *model.TopicView, p int, now time.Time) error {
	dir, err := datadir.PartitionDir(k.b.opts.DataDir, v.Name, p)
	if err != nil {
		return err
	}
	if t := k.b.entry(v.Name); t != nil && t.open(p) != nil {
		return nil // round handles open logs
	}
	expired, err := commitlog.HasExpired(k.b.opts.FS, dir, maxAge(v), now)
	if err != nil || !expired {
		return err
	}
	if ours, err := k.b.holdsFiles(v.Name, v.ID); err == nil && !ours {
		return nil // files of an earlier incarnation; if one of its logs hung on close, all visits would block
	}
	t, cur, err := k.b.lookup(v.Name)
	if err != nil || k.b.retention(t) == 0 {
		return err
	}
	pt, err := k.b.get(t, cur, p, false)
	if errors.Is(err, errNotOpened) {
		return nil
	}
	if err != nil {
		return err
	}
	if err := pt.Sweep(now); err != nil {
		return fmt.Errorf("sweep: %w", err)
	}
	k.b.metrics.coldSwept.Inc()
	s := t.slot(p)
	_, err = k.b.closeIdle(t, s, s.used.Load())
	return err
}
