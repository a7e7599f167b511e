package partition

import (
	"context"
	"errors"
	"math"
	"sync"
	"sync/atomic"

	"github.com/narad-mq/narad/internal/base/bitset"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/workers"
	"github.com/narad-mq/narad/internal/queue/dedup"
	"github.com/narad-mq/narad/internal/queue/lease"
	"github.com/narad-mq/narad/internal/queue/schedule"
	"github.com/narad-mq/narad/internal/storage/commitlog"
)

// Bounds of one read while the schedule is built from the log.
const (
	scanRecordsMax = 4096
	scanBytesMax   = 1 << 20
)

// errScheduleNotReady rejects a batch until prepareSchedule has run.
var errScheduleNotReady = errors.New("the schedule has to be prepared")

// scheduler connects a partition to its schedule; see DESIGN.md in package schedule. A partition has none
// until it stores its first scheduled message.
type scheduler struct {
	files   *schedule.Files
	stop    context.CancelFunc // ends runSchedule
	traffic *Traffic
	poke    chan struct{} // capacity 1; wakes runSchedule
	reading produceLock   // held while the log is scanned or the start file is written; taken before the produce lock
	saved   int64         // the offset in the start file, -1 = unknown; guarded by reading

	mu    sync.Mutex // guards the fields up to cancelling; held across I/O; taken after the produce lock, before the queue lock
	state *schedule.Schedule
	// wakeAt is the due time for which runSchedule sleeps.
	wakeAt int64
	// keys has the idempotency keys of the pending messages and of those in released; see heldKeys.
	keys     *dedup.KeyMap
	released bitset.Set // the released messages with such a key, from the frontier on
	// cancelling has the messages that Cancel has settled, until their cancellation is committed.
	cancelling bitset.Set

	pending   atomic.Int64 // state.Len
	start     atomic.Int64 // state.Start
	loaded    atomic.Bool  // state has seen the log that the partition was opened with
	announced atomic.Bool  // every replica that may become leader has the start file
	tend      atomic.Bool  // TendSchedule was called
	rehide    atomic.Int64 // after a seek, the offset from which the lease table has to learn of hidden records; else -1
}

// openSchedule starts the scheduler if the partition's files say that it needs one.
func (p *Partition) openSchedule() {
	if schedule.Used(p.opts.Log.FS, p.Dir()) {
		files := &schedule.Files{FS: p.opts.Log.FS, Dir: p.Dir()}
		saved, ok := files.ReadStart()
		from := min(saved, p.log.HighWatermark()) // the log may have lost its end
		if !ok {
			saved = -1
		}
		p.startScheduler(files, from, saved)
	}
}

// startScheduler returns the partition's scheduler, and creates it if there is none. It returns nil if the
// partition is closed.
func (p *Partition) startScheduler(files *schedule.Files, from, saved int64) *scheduler {
	p.state.Lock()
	defer p.state.Unlock()
	if s := p.scheduler.Load(); s != nil || p.shut {
		return s
	}
	ctx, stop := context.WithCancel(context.Background())
	s := &scheduler{
		files: files, stop: stop, poke: make(chan struct{}, 1), reading: newProduceLock(), saved: saved, traffic: p.opts.Traffic,
		state: schedule.New(from, files), keys: dedup.NewKeyMap(p.opts.Dedup),
	}
	s.start.Store(from)
	s.rehide.Store(-1)
	p.scheduler.Store(s)
	go p.runSchedule(ctx, s)
	return s
}

// closeSchedule stops the scheduler without waiting for its goroutine, which may be blocked on a disk.
func (p *Partition) closeSchedule() {
	if s := p.scheduler.Load(); s != nil {
		s.stop()
		s.keys.Close()
		s.files.Close()
	}
}

// with calls f with the schedule, and then publishes what changed.
func (s *scheduler) with(f func(*schedule.Schedule)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f(s.state)
	if n := s.state.Len(); s.pending.Swap(n) != n {
		s.traffic.Changed()
	}
	s.start.Store(s.state.Start())
	if at, ok := s.state.NextDue(); ok && at < s.wakeAt {
		s.wakeAt = at
		workers.Wake(s.poke)
	}
}

func (s *scheduler) next() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state.Next()
}

// counted reports whether the schedule and the lease table know all hidden records.
func (s *scheduler) counted() bool { return s.loaded.Load() && s.rehide.Load() < 0 }

// scheduleBusy reports whether the partition must stay open for its schedule.
func (p *Partition) scheduleBusy() bool {
	s := p.scheduler.Load()
	if s == nil {
		return false
	}
	return !s.counted() || s.pending.Load() > 0 || p.firstHidden() != math.MaxInt64
}

// firstHidden returns the first hidden record that consumers have not passed, or math.MaxInt64.
func (p *Partition) firstHidden() int64 {
	first := int64(math.MaxInt64)
	p.change(func(t *lease.Table) lease.Event { first = t.FirstHidden(); return lease.Event{} })
	return first
}

// keepFrom implements commitlog.Options.Keep.
func (p *Partition) keepFrom() int64 {
	if s := p.scheduler.Load(); s != nil {
		return s.start.Load()
	}
	return math.MaxInt64
}

// prepareSchedule makes the partition ready to store scheduled messages. The start file reaches the followers
// before the first such message does, so whichever of them becomes the leader looks for it.
func (p *Partition) prepareSchedule(ctx context.Context) error {
	s := p.startScheduler(&schedule.Files{FS: p.opts.Log.FS, Dir: p.Dir()}, p.log.HighWatermark(), -1)
	if s == nil {
		return model.ErrLogClosed
	}
	if err := p.catchUp(ctx, s); err != nil || s.announced.Load() {
		return err
	}
	if err := p.saveStart(ctx, s); err != nil {
		return err
	}
	if l := p.leader.Load(); l != nil {
		if err := l.Flush(ctx); err != nil {
			return err
		}
	}
	s.announced.Store(true)
	return nil
}

// saveStart writes the start file if its offset has changed. It also covers the hidden records that consumers
// have not passed, so that the next leader can count the backlog.
func (p *Partition) saveStart(ctx context.Context, s *scheduler) error {
	if err := s.reading.LockWithin(ctx); err != nil {
		return err
	}
	defer s.reading.Unlock()
	start := min(p.oldestHeld(s), p.firstHidden())
	if start == s.saved {
		return nil
	}
	s.saved = -1
	if err := s.files.WriteStart(start); err != nil {
		return err
	}
	s.saved = start
	p.SidecarChanged()
	return nil
}

// catchUp shows the schedule the records that it has not seen: most of them while commits continue, and the
// rest under the produce lock.
func (p *Partition) catchUp(ctx context.Context, s *scheduler) error {
	if s.loaded.Load() && s.next() == p.log.End() {
		return nil
	}
	if err := s.reading.LockWithin(ctx); err != nil {
		return err
	}
	defer s.reading.Unlock()
	if err := p.scanSchedule(ctx, s); err != nil {
		return err
	}
	return p.AfterCommits(ctx, func() error {
		err := p.scanSchedule(ctx, s)
		if err == nil {
			s.loaded.Store(true)
		}
		return err
	})
}

// scanSchedule applies the committed records that the schedule has not seen. It starts over if the schedule
// was reset meanwhile.
func (p *Partition) scanSchedule(ctx context.Context, s *scheduler) error {
	from, reset := s.next(), false
	err := p.scan(ctx, from, func(recs []commitlog.Stored, next int64) {
		var hidden []int64
		s.with(func(state *schedule.Schedule) {
			if reset = reset || state.Next() < from; reset {
				return // the schedule would skip the records before this batch
			}
			from = next
			for i := range recs {
				hidden = s.apply(hidden, recs[i].Offset, &commitlog.Record{Content: recs[i].Content, DedupID: recs[i].DedupID, CommittedAt: recs[i].CommittedAt})
			}
			state.SkipTo(next)
			p.hide(hidden)
		})
		_ = s.keys.MakeRoom() // on failure the keys stay in memory, and produces of further keys are rejected
	})
	if reset && err == nil {
		return p.scanSchedule(ctx, s)
	}
	return err
}

// apply shows the schedule one record, and appends the offsets that it hides to hidden. The caller holds mu.
func (s *scheduler) apply(hidden []int64, offset int64, r *commitlog.Record) []int64 {
	m := s.state.Apply(offset, &r.Content)
	switch {
	case m.Kind == model.Cancelled && m.Replaces >= 0:
		s.cancelling.Remove(m.Replaces, m.Replaces+1)
		hidden = append(hidden, m.Replaces)
	case m.Kind != model.Unmarked && r.DedupID.HasKey():
		if s.keys.Put(r.DedupID, offset, r.CommittedAt); m.Kind == model.Released {
			s.released.Add(offset)
		}
	}
	if m.Kind > model.Released {
		return append(hidden, offset)
	}
	return hidden
}

// scan calls f with the records from an offset up to the high watermark, in batches, and with the offset after
// each batch. Unlike commitlog.Log.Walk, it skips only what is lost for good, and logs that.
func (p *Partition) scan(ctx context.Context, from int64, f func(recs []commitlog.Stored, next int64)) error {
	var buf []commitlog.Stored
	for end := p.log.HighWatermark(); from < end; {
		if err := ctx.Err(); err != nil {
			return err
		}
		slab, err := p.log.Slab(buf[:0], from, commitlog.SlabLimit{MaxRecords: scanRecordsMax, MaxBytes: scanBytesMax})
		if aged, ok := errors.AsType[*model.AgedOutError](err); ok {
			slab.Next, err = aged.Oldest, nil
		} else if failed, ok := errors.AsType[*commitlog.ReadError](err); ok && failed.Unreadable() {
			slab.Next, slab.Skipped, err = failed.Next, failed.Next-from, nil
		}
		if err != nil {
			return err
		}
		if slab.Skipped > 0 {
			p.opts.Limiter.Warn(p.logger, "schedule damage "+p.key.String(), "skipped damaged records, which may include scheduled messages",
				"topic", p.key.Topic, "partition", p.key.Partition, "offset", from, "records", slab.Skipped)
		}
		buf, from = slab.Records, max(from+1, slab.Next)
		f(buf, from)
	}
	return nil
}

// hide tells the lease table of hidden records.
func (p *Partition) hide(offsets []int64) {
	if len(offsets) > 0 {
		p.change(func(t *lease.Table) lease.Event { return t.Hide(offsets) })
	}
}

// noteCommit shows the schedule the records of a commit. After a failed commit, which may be stored all the
// same, the schedule reads them from the log. The caller holds the produce lock.
func (p *Partition) noteCommit(first int64, recs []commitlog.Record, err error) {
	s := p.scheduler.Load()
	if s == nil {
		return
	}
	s.with(func(state *schedule.Schedule) {
		if err != nil || state.Next() < first {
			workers.Wake(s.poke)
			return
		}
		var hidden []int64
		for i := range recs {
			hidden = s.apply(hidden, first+int64(i), &recs[i])
		}
		p.hide(hidden)
	})
	_ = s.keys.MakeRoom() // as in scanSchedule
}

// rehideFrom has the scheduler find the hidden records again that a seek to offset made the lease table forget.
func (p *Partition) rehideFrom(offset int64) {
	if s := p.scheduler.Load(); s != nil && offset < p.log.HighWatermark() {
		s.rehide.Store(offset)
		workers.Wake(s.poke)
	}
}

// scheduledOffsets returns the offsets of the first scheduled messages at or after from, at most limit.
func (p *Partition) scheduledOffsets(ctx context.Context, from int64, limit int) (offsets []int64, err error) {
	if s := p.scheduler.Load(); s != nil {
		if !s.loaded.Load() {
			err = p.catchUp(ctx, s)
		}
		s.with(func(state *schedule.Schedule) { offsets = state.Offsets(from, limit) })
	}
	return offsets, err
}

// purgeScheduled drops all scheduled messages durably, and returns how many there were.
func (p *Partition) purgeScheduled(ctx context.Context) (n int64, err error) {
	s := p.scheduler.Load()
	if s == nil {
		return 0, nil
	}
	err = p.commitOwn(ctx, s, func() []commitlog.Record {
		if n = s.pending.Load(); n == 0 {
			return nil
		}
		return []commitlog.Record{{Content: model.Content{Attrs: model.Attributes(nil).WithMark(model.Mark{Kind: model.SchedulePurged, Replaces: -1})}}}
	})
	return n, err
}

// commitOwn commits the records that build returns. build runs under the produce lock, when the schedule has
// seen the whole log, so it cannot repeat what a commit with an unknown outcome has stored.
func (p *Partition) commitOwn(ctx context.Context, s *scheduler, build func() []commitlog.Record) error {
	if err := p.catchUp(ctx, s); err != nil {
		return err
	}
	return p.AfterCommits(ctx, func() error {
		if err := p.scanSchedule(ctx, s); err != nil {
			return err
		}
		recs := build()
		if len(recs) == 0 {
			return nil
		}
		now := p.clk.Now().UnixMilli()
		for i := range recs {
			recs[i].CommittedAt = now
		}
		first, err := p.store(recs)
		p.noteCommit(first, recs, err)
		p.dedup.Replace(first, recs, err == nil)
		return err
	})
}
