package partition

import (
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/memory"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/queue/lease"
	"github.com/narad-mq/narad/internal/queue/replica"
	"github.com/narad-mq/narad/internal/storage/commitlog"
	"github.com/narad-mq/narad/internal/storage/position"
)

// Options say what a partition is made of. Log is handed to commitlog.Open; its Topic,
// Partition, Incarnation, Dir, FS, Clock and Logger serve the queue state too. Its Changed is Wake
// unless it is set.
type Options struct {
	Log       commitlog.Options
	Caps      lease.Caps
	Committer *position.Committer
	Counters  *Counters
	Buffers   *Buffers           // shared by all partitions of the process
	Dedup     *Dedup             // shared likewise; nil = unlimited
	Limiter   *telemetry.Limiter // of log lines; shared likewise

	// Cursors answers how far the readers have come whose files lie beside the log in dir,
	// consumers aside; nil = there are none.
	Cursors func(dir string) int64
	// Resume is what the node that led before left off with; nil = the files say it.
	Resume *lease.State
	// Gate is asked once per commit cycle, under the produce lock: nil while this
	// node owns the partition and its log still belongs to the live topic, whose
	// incarnation it answers.
	Gate func() (live model.Incarnation, err error)
	// Wake is called, with no lock held that a reserve needs, whenever something may
	// have become available to consumers. It must not block.
	Wake func()
	// Due asks for a call of Expire at the given time of Now, or earlier. It is called
	// when that is before all that it, and Expire, said since Expire was last called.
	// It must not block.
	Due func(p *Partition, at int64)
	// Closing says, under the lock of the queue state, that nothing is to be handed out any
	// more; nil = never.
	Closing func() bool
	// Now is the monotonic time in nanoseconds that leases are judged by.
	Now func() int64
}

// Partition is one owned partition. Its methods are safe for concurrent use.
type Partition struct {
	opts     Options
	key      model.PartitionKey
	clk      clock.Clock
	logger   *slog.Logger
	counters *Counters
	log      *commitlog.Log
	leader   atomic.Pointer[replica.Leader] // of its copies; nil = there never were any. Set under produce

	produce  produceLock // see the package comment
	combiner combiner
	keys     *keys
	streams  *streams    // guarded by produce; nil = none is known
	sought   *sought     // guarded by produce
	reading  produceLock // held by who reads keys or streams from the log; taken before produce

	soughtMemory, streamsMemory *memory.Entry // their sizes in Options.Dedup

	purging produceLock // one purge or seek at a time: what a seek made ready again is not removed
	loading sync.Mutex  // held by the one Take that reads the position which Open could not
	queue   atomic.Pointer[queue]

	state sync.Mutex // guards what follows, opts.Caps, and that the queue is set; taken before the queue lock
	shut  bool       // closed
	ended bool       // see EndQueue
	fate  fate       // of the queue, which has a copy under its own lock
}

// Open opens the partition's log; it creates nothing.
func Open(o Options) (*Partition, error) {
	key := model.PartitionKey{Topic: o.Log.Topic, Partition: o.Log.Partition}
	pos, unread := o.Committer.Load(key, o.Log.Dir, o.Log.Incarnation)
	if unread != nil {
		pos = model.NoPosition()
		o.Log.Logger.Warn("cannot read the consumer position; the partition takes commits, and consumers try again",
			"topic", key.Topic, "partition", key.Partition, "err", unread)
	}
	o.Log.Reached = func() int64 { return reached(&o, pos) }
	if o.Log.Changed == nil {
		o.Log.Changed = o.Wake
	}
	log, err := commitlog.Open(o.Log)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", key, err)
	}
	p := &Partition{
		opts:     o,
		key:      key,
		clk:      o.Log.Clock,
		logger:   o.Log.Logger,
		counters: o.Counters,
		log:      log,
		produce:  newProduceLock(),
		purging:  newProduceLock(),
		reading:  newProduceLock(),
	}
	if o.Dedup == nil {
		o.Dedup = NewDedup(nil)
	}
	p.joinDedup(o.Dedup)
	p.combiner = combiner{produce: p.produce, buffers: o.Buffers, cycle: p.cycle}
	if unread == nil || o.Resume != nil {
		_ = p.begin(pos, o.Resume) // nobody has closed it yet
		p.opts.Resume = nil
	}
	return p, nil
}

// reached is how far consumers and cursors have come by their files. One that cannot be read
// does not count: it is no reason to refuse commits.
func reached(o *Options, pos model.Position) int64 {
	end := pos.Committed + 1
	if n := len(pos.Ahead); n > 0 {
		end = pos.Ahead[n-1].End
	}
	if o.Cursors != nil {
		end = max(end, o.Cursors(o.Log.Dir))
	}
	return end
}

// Key names the partition.
func (p *Partition) Key() model.PartitionKey { return p.key }

// Dir is where the partition's files are.
func (p *Partition) Dir() string { return p.opts.Log.Dir }

// Log is the partition's log, for readers that keep their own place in it. Committing
// through it would bypass the produce lock.
func (p *Partition) Log() *commitlog.Log { return p.log }

// Lead has commits wait for the copies of the partition from now on, by the leader that begin
// returns: it looks at the log while no commit is under way.
func (p *Partition) Lead(begin func() (*replica.Leader, error)) error {
	p.produce.Lock()
	defer p.produce.Unlock()
	l, err := begin()
	if err == nil {
		p.leader.Store(l)
	}
	return err
}

// Leader keeps the partition's copies; nil = it has none.
func (p *Partition) Leader() *replica.Leader { return p.leader.Load() }

// SetCaps applies changed caps to the live lease table. No lease is revoked.
func (p *Partition) SetCaps(c lease.Caps) {
	p.state.Lock()
	p.opts.Caps = c
	p.state.Unlock()
	p.change(func(t *lease.Table) lease.Event { return t.SetCaps(c) })
}

// Sweep runs one retention pass over the log, and has the copies drop as much. The produce lock is
// not needed: the log has its own write lock, and idle rotation only seals what is fully committed.
func (p *Partition) Sweep(now time.Time) error {
	swept, err := p.log.Sweep(now)
	if l := p.leader.Load(); l != nil && swept.Segments > 0 {
		l.Trimmed()
	}
	return err
}

// Close ends a partition between two commits: it waits for the running cycle, drops
// the queue state (what the committer has not written by now is redelivered later)
// and closes the log, which records the high watermark. Later calls answer
// ErrLogClosed. Close is idempotent.
func (p *Partition) Close() error {
	if l := p.leader.Load(); l != nil {
		l.End(model.ErrLogClosed) // a commit that waits for copies would keep the lock
	}
	p.produce.Lock()
	defer p.produce.Unlock()
	return p.CloseNow()
}

// CloseIdle closes the partition unless it is in use: a commit is under way, a lease is out, an
// ack is not on the disk yet, copies are brought up to date, or messages are left and somebody waits
// for them. leaving gets the
// last state, when nothing can change it any more and the log is still open.
func (p *Partition) CloseIdle(waited func() bool, leaving func(Gauges)) (closed bool, err error) {
	if !p.produce.TryLock() {
		return false, nil
	}
	defer p.produce.Unlock()
	if l := p.leader.Load(); l != nil && l.Busy() {
		return false, nil
	}
	g := Gauges{Stats: p.log.Stats()}
	if s := p.queue.Load(); s != nil {
		s.mu.Lock()
		s.gauges(&g)
		used := g.InFlight > 0 || !s.tracked.Saved() || g.Frontier < g.HighWatermark && waited()
		s.gone = s.gone || !used
		s.mu.Unlock()
		if used {
			return false, nil
		}
	}
	leaving(g)
	return true, p.CloseNow()
}

// CloseNow is Close without waiting for the produce lock: for the purge and the
// retirement of a dead incarnation, the only two that may cut a commit short.
func (p *Partition) CloseNow() error {
	p.state.Lock()
	p.shut = true
	s := p.queue.Load()
	p.state.Unlock()
	p.leaveDedup()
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
