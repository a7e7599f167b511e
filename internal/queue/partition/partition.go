package partition

import (
	"fmt"
	"hash/maphash"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/queue/dedup"
	"github.com/narad-mq/narad/internal/queue/lease"
	"github.com/narad-mq/narad/internal/queue/replica"
	"github.com/narad-mq/narad/internal/storage/commitlog"
	"github.com/narad-mq/narad/internal/storage/position"
)

// Options configure a partition. Log is passed to commitlog.Open; its Topic,
// Partition, Incarnation, Dir, FS, Clock and Logger are also used for the queue
// state. Log.Changed defaults to Wake.
type Options struct {
	Log       commitlog.Options
	Caps      lease.Caps
	Committer *position.Committer
	Counters  *Counters
	Traffic   *Traffic           // shared by the partitions of the topic; may be nil
	Buffers   *Buffers           // shared by all partitions of the process
	Dedup     *dedup.Budget      // shared by all partitions; nil = unlimited
	Limiter   *telemetry.Limiter // rate-limits log lines; shared by all partitions

	// KeyWindow returns for how long idempotency keys are remembered now. It must not
	// block; nil = the default.
	KeyWindow func() time.Duration
	// Cursors returns the furthest offset that the fan-out cursors in dir have
	// reached; nil = there are no cursors.
	Cursors func(dir string) int64
	// Resume is the queue state that the previous leader transferred; nil = use the
	// position on disk.
	Resume *lease.State
	// Gate is called once per commit cycle, under the produce lock. It returns the
	// topic's live incarnation, or an error if this node no longer leads the
	// partition or the log belongs to a deleted topic.
	Gate func() (live model.Incarnation, err error)
	// Wake is called whenever records may have become available to consumers. No lock
	// that Reserve needs is held during the call. It must not block.
	Wake func()
	// Due requests a call of Expire no later than at, in the time of Now. It is
	// called only if at is earlier than every deadline that was passed to Due or
	// returned by Expire since Expire was last called. It must not block.
	Due func(p *Partition, at int64)
	// Delay returns the topic's default delay in milliseconds, and whether the topic or a
	// child is ordered. It must not block; nil = neither.
	Delay func() (ms int64, ordered bool)
	// Installed is closed once the partition may commit by itself. Until Lead has been
	// called, it would bypass its followers. nil = at once.
	Installed <-chan struct{}
	// Admit is called before the schedule commits records with so many bytes of content, and
	// done afterwards. An error postpones the commit; nil = always admit.
	Admit func(records, bytes int) (done func(), err error)
	// Closing reports whether deliveries must stop. It is called under the queue
	// lock; nil = never.
	Closing func() bool
	// Now returns the monotonic time used for leases, in nanoseconds.
	Now func() int64
}

// Partition is a partition that this node leads. Its methods are safe for
// concurrent use.
type Partition struct {
	opts     Options
	key      model.PartitionKey
	clk      clock.Clock
	logger   *slog.Logger
	counters *Counters
	log      *commitlog.Log
	leader   atomic.Pointer[replica.Leader] // nil = never replicated; set under produce

	onDying atomic.Pointer[func(*Partition)] // see WatchDying

	produce  produceLock // see the package comment
	combiner combiner
	dedup    *dedup.Index

	scheduler atomic.Pointer[scheduler] // nil = the log has no scheduled messages; set under state

	maxAge   atomic.Int64 // Caps.MaxAgeMS
	expiring atomic.Bool  // a goroutine removes expired records

	purging produceLock // serialises purges and seeks, so a purge cannot delete what a seek made ready
	loading sync.Mutex  // held while reading the position that Open could not read
	queue   atomic.Pointer[queue]

	ordered  bool // see lease.Caps.Ordered
	keySeed  maphash.Seed
	indexing atomic.Bool // indexInBackground is running

	state         sync.Mutex    // guards the fields below, opts.Caps and setting queue; taken before the queue lock
	shut          bool          // set by CloseNow
	ended         bool          // see EndQueue
	transferState transferState // the queue keeps a copy under its own lock
}

// Open opens the partition's log and loads its queue. It creates no files.
func Open(o Options) (*Partition, error) {
	key := model.PartitionKey{Topic: o.Log.Topic, Partition: o.Log.Partition}
	st, unread := readStored(&o, key)
	if unread != nil {
		o.Log.Logger.Warn("cannot read the consumer position; commits continue, and consumers will retry",
			"topic", key.Topic, "partition", key.Partition, "err", unread)
	}
	o.Log.Reached = func() int64 { return furthestReadOffset(&o, st) }
	if o.Log.Changed == nil {
		o.Log.Changed = o.Wake
	}
	var p *Partition
	o.Log.Keep = func() int64 { return p.keepFrom() }
	log, err := commitlog.Open(o.Log)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", key, err)
	}
	p = &Partition{
		opts:     o,
		key:      key,
		clk:      o.Log.Clock,
		logger:   o.Log.Logger,
		counters: o.Counters,
		log:      log,
		ordered:  o.Caps.Ordered,
		keySeed:  maphash.MakeSeed(),
		produce:  newProduceLock(),
		purging:  newProduceLock(),
	}
	if p.opts.Dedup == nil {
		p.opts.Dedup = dedup.NewBudget(nil, dedup.Scratch{})
	}
	p.dedup = dedup.New(p, p.clk, p.opts.Dedup)
	p.dedup.Held = p.heldKeys
	p.maxAge.Store(o.Caps.MaxAgeMS)
	p.combiner = combiner{produce: p.produce, buffers: o.Buffers, cycle: p.cycle}
	if unread == nil || o.Resume != nil {
		_ = p.initQueue(st, o.Resume) // fails only for a closed partition
		p.opts.Resume = nil
	}
	p.openSchedule()
	return p, nil
}

// furthestReadOffset returns how far consumers and cursors have read according to
// their files. An unreadable file is ignored, because it is no reason to reject
// commits.
func furthestReadOffset(o *Options, st stored) int64 {
	end := st.end()
	if o.Cursors != nil {
		end = max(end, o.Cursors(o.Log.Dir))
	}
	return end
}

// Key returns the topic name and partition number.
func (p *Partition) Key() model.PartitionKey { return p.key }

// Dir returns the partition's directory.
func (p *Partition) Dir() string { return p.opts.Log.Dir }

// Log returns the partition's log, for readers that track their own position.
// Committing through it would bypass the produce lock.
func (p *Partition) Log() *commitlog.Log { return p.log }

// Lead starts replication: from now on, commits wait for the followers through the
// replica.Leader that begin returns. begin runs under the produce lock, so it sees
// the log with no commit in progress.
func (p *Partition) Lead(begin func() (*replica.Leader, error)) error {
	p.produce.Lock()
	defer p.produce.Unlock()
	l, err := begin()
	if err == nil {
		p.leader.Store(l)
	}
	return err
}

// Leader returns the partition's replication leader, or nil if the partition is not
// replicated.
func (p *Partition) Leader() *replica.Leader { return p.leader.Load() }

// SetCaps applies changed caps to the live lease table. No lease is revoked.
func (p *Partition) SetCaps(c lease.Caps) {
	p.state.Lock()
	p.opts.Caps = c
	p.maxAge.Store(c.MaxAgeMS)
	p.state.Unlock()
	p.change(func(t *lease.Table) lease.Event { return t.SetCaps(c) })
}

// Sweep runs one retention pass over the log and tells the followers to delete the
// same records. The produce lock is not needed: the log has its own write lock, and
// idle rotation only seals what is fully committed.
func (p *Partition) Sweep(now time.Time) error {
	swept, err := p.log.Sweep(now)
	if swept.Segments > 0 {
		p.opts.Traffic.Changed()
	}
	if l := p.leader.Load(); l != nil && swept.Segments > 0 {
		l.Trimmed()
	}
	return err
}

// Close waits for the running commit cycle, drops the queue state and closes the
// log, which records the high watermark. Records whose acks the committer has not
// written yet are redelivered later. After Close, other methods return
// ErrLogClosed. Close is idempotent.
func (p *Partition) Close() error {
	if l := p.leader.Load(); l != nil {
		l.End(model.ErrLogClosed) // otherwise a commit that waits for followers would keep the lock
	}
	p.produce.Lock()
	defer p.produce.Unlock()
	return p.CloseNow()
}

// CloseIdle closes the partition unless it is in use: a commit is running, a record
// is leased, delayed or dying, an ack is not on disk yet, followers are catching up, or messages
// remain and waited reports a waiting consumer. It calls leaving with the final
// state, when that can no longer change and the log is still open.
func (p *Partition) CloseIdle(waited func() bool, leaving func(Gauges)) (closed bool, err error) {
	if !p.produce.TryLock() {
		return false, nil
	}
	defer p.produce.Unlock()
	if l := p.leader.Load(); l != nil && l.Busy() {
		return false, nil
	}
	if p.scheduleBusy() || p.dedup.KeysOnDisk() { // both take long to read from the log again
		return false, nil
	}
	g := Gauges{Stats: p.log.Stats()}
	if s := p.queue.Load(); s != nil {
		s.mu.Lock()
		s.gauges(&g)
		used := g.InFlight > 0 || g.Delayed > 0 || g.Dying > 0 || !s.tracked.Saved() || g.Frontier < g.HighWatermark && waited()
		s.gone = s.gone || !used
		s.mu.Unlock()
		if used {
			return false, nil
		}
	}
	leaving(g)
	return true, p.CloseNow()
}

// CloseNow is like Close but does not wait for the produce lock. It is for removing
// a deleted incarnation, the only case in which a commit may be interrupted.
func (p *Partition) CloseNow() error {
	p.state.Lock()
	p.shut = true
	s := p.queue.Load()
	p.state.Unlock()
	p.closeSchedule()
	p.dedup.Close()
	if s != nil {
		s.drop()
	}
	if l := p.leader.Load(); l != nil {
		l.End(model.ErrLogClosed)
	}
	if err := p.log.Close(); err != nil {
		return fmt.Errorf("close %s: %w", p.key, err)
	}
	return nil
}
