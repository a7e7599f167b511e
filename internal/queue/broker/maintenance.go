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

// Cadences and bounds of what the maintenance does.
const (
	roundEvery = time.Minute      // retention of open logs, idle eviction
	visitsMax  = 16               // partitions visited at once
	hungAfter  = time.Minute      // a visit that takes longer waits for a disk that does not answer
	visitRest  = 30 * time.Minute // a partition whose visit panicked is left alone
)

// maintenance does what happens without a request: it deletes what retention lets go, in open
// logs and in closed ones, and closes the logs that nobody uses.
//
// One goroutine goes round and finds out from memory which partitions need a visit. Each
// visit has a goroutine of its own, for a disk that hangs does not give it back: such a
// partition is passed over until it answers, and holds up no other as long as fewer than
// visitsMax hang.
type maintenance struct {
	b     *Broker
	slots chan struct{} // one token per visit under way

	mu      sync.Mutex                       // guards both maps
	visited map[model.PartitionKey]time.Time // visits under way, and since when
	avoided map[model.PartitionKey]time.Time // until when the maintenance stays away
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
			k.b.logger.Error("partitions wait for a disk that does not answer; retention passes them over", "partitions", n)
		}
		k.round(now)
		if k.b.opts.ColdWalk > 0 && now.Sub(lastWalk) >= k.b.opts.ColdWalk {
			lastWalk = now
			k.coldWalk(now)
		}
	}
}

// hung is the number of visits that have taken too long.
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

// visit runs f for one partition as soon as a slot is free, unless the last visit to it
// has not ended. A false answer ends the round: the node stops, or no slot came free.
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
					"rest", visitRest, "panic", r, "stack", string(debug.Stack()))
				k.leaveAlone(key, k.b.opts.Clock.Now().Add(visitRest))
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

// acquire waits for one of the slots, but not for ever.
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
		k.b.logger.Error("retention stands still: all its slots wait for disks", "slots", visitsMax)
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
				k.restCopy(t, s, p)
				continue
			}
			pt.FreeExpired()
			idle, due := k.idle(t, s, pt), pt.Log().Due(now)
			if !idle && !due {
				continue
			}
			if !k.visit(model.PartitionKey{Topic: t.name, Partition: p}, func() error { return k.sweepOpen(t, s, pt, now, idle) }) {
				return
			}
		}
		k.b.forgetGone(t)
	}
}

// restCopy closes a copy that its leader has sent nothing for the eviction time.
func (k *maintenance) restCopy(t *topic, s *slot, p int) {
	before := k.b.now() - int64(k.b.opts.IdleEviction)
	if s.copy.Load() == nil || k.b.opts.IdleEviction <= 0 || s.used.Load() > before {
		return
	}
	k.visit(model.PartitionKey{Topic: t.name, Partition: p}, func() error {
		defer t.lock(s)()
		if s.used.Load() > before {
			return nil
		}
		return k.b.closeCopy(t, s)
	})
}

// idle reports whether an open log may be closed: nobody used it lately, and retention can
// do without it, because the cold walk will look after it or nothing in it can expire.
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

// sweepOpen deletes what has expired of an open partition, and closes it if it is idle.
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

// retention is how long t's records are kept as of now; 0 = for ever. A setting counts
// only while it is known to hold: what a node that is cut off would delete, the cluster may
// have decided to keep.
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

// forgetGone forgets the entry of a deleted topic once all its logs are closed. One that nobody could close any
// more might still write, into the directory of the name's next life.
func (b *Broker) forgetGone(t *topic) {
	if !t.gone.Load() {
		return
	}
	for life := t; life != nil; life = life.earlier.Load() {
		if !life.guard.TryLock() { // held across I/O: the next round will do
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
		return nil // a round's
	}
	expired, err := commitlog.HasExpired(k.b.opts.FS, dir, maxAge(v), now)
	if err != nil || !expired {
		return err
	}
	if ours, err := k.b.holdsFiles(v.Name, v.ID); err == nil && !ours {
		return nil // an earlier life's: the visits to all partitions would wait for one log of it that does not close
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
