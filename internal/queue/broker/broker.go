package broker

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/memory"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/base/workers"
	"github.com/narad-mq/narad/internal/queue/dedup"
	"github.com/narad-mq/narad/internal/queue/partition"
	"github.com/narad-mq/narad/internal/queue/replica"
	"github.com/narad-mq/narad/internal/storage/commitlog"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/storage/position"
)

// Topics gives the broker this node's topic metadata. It is called on hot paths.
// Views are compared by pointer, so they need no version number.
type Topics interface {
	// Topic returns the current view; the same pointer until the topic changes.
	Topic(name string) (*model.TopicView, bool)
}

// Options configure a Broker.
type Options struct {
	FS       disk.FS
	DataDir  string
	Node     string   // this node's member id
	Volume   model.ID // id of this node's data directory
	Topics   Topics
	Clock    clock.Clock
	Logger   *slog.Logger
	Registry prometheus.Registerer // nil = unregistered
	Codec    commitlog.Codec
	Memory   memory.Budget // the broker uses Cache and Dedup; zero = unlimited

	IdleEviction   time.Duration // close logs that were unused for this long; 0 = never
	ColdWalk       time.Duration // look for expired segments of closed logs this often; 0 = never
	OffsetInterval time.Duration // how often acks are made durable; 0 = 1 s
	OpenFiles      int           // consumer files held open, and as many segments; 0 = position.FilesMax and commitlog.FilesMax
	History        bool          // sample active topics on every beat; otherwise only when Stats is called
	Restored       func() bool   // true if the data directory was restored from an older snapshot and VerifyReplicas has not finished; nil = false
	CaughtUp       func() bool   // true once the metadata has caught up after the start; until then no partition is served; nil = true
	Current        func() error  // returns an error unless the metadata is known to be current, which pauses retention; nil = always current
	// Format returns the newest data format that this node may write; nil = format 2.
	Format func() model.DataFormat
	// Cursors returns the furthest offset that the fan-out cursors in a partition's
	// directory have reached. nil = there are no cursors.
	Cursors func(dir string) int64
	// CheckCursors returns an error if a cursor file has another format version; nil
	// = there are no cursors.
	CheckCursors func(fsys disk.FS, dir string) error
	// Needed returns the first offset of the partition in dir that a child has not
	// copied. It is required if any topic has children.
	Needed func(fsys disk.FS, dir string, partition int, child *model.Topic) int64
	// Rewind makes sure that a child starts copying no later than at end. It is called
	// when the log in dir is opened, with that log's end. nil = there is no fan-out.
	Rewind func(fsys disk.FS, dir string, partition int, child *model.Topic, end int64, replicated bool) error
	// TakeSpace reserves disk space before fan-out copies, or records for an
	// out-of-sync follower, are written; calling written ends the reservation. No
	// producer waits for these writes, so they must not use the disk reserve. nil =
	// there is always room.
	TakeSpace func(bytes int64) (written func(), err error)
	Replicas  *replica.Node // replicates partitions; nil = no replication
	Notifier  Notifier      // notifies the nodes that registered tokens of available records
}

// Broker is the node's data plane. Its methods are safe for concurrent use.
type Broker struct {
	opts      Options
	logger    *slog.Logger
	epoch     time.Time // the zero point of Broker.now
	cache     *commitlog.Cache
	committer *position.Committer
	metrics   *metrics

	buffers *partition.Buffers
	dedup   *dedup.Budget
	waiters *sync.Pool // of *waiter

	names    sync.Map     // topic name -> *topic
	openLogs atomic.Int64 // partitions open now

	pump        *pump
	notifier    *notifier
	expirer     *expirer
	maintenance *maintenance
	roles       *roles
	ledger      *ledger

	ctx     context.Context // done when Close begins
	stop    context.CancelFunc
	workers sync.WaitGroup // goroutines that end with ctx
	visits  workers.Group  // goroutines that end with ctx unless they are blocked on a disk

	halt atomic.Pointer[func(topic string, p int) (resume func())] // see HaltWith; nil = there are no readers to pause

	onDying           atomic.Pointer[func(*partition.Partition)] // see WatchDying
	deadLetterSources sync.Map                                   // the set of *topic that name a dead-letter topic

	started  atomic.Bool // Recover was called, so the rest of the node is open
	draining atomic.Bool // no more records are delivered
	released atomic.Bool // no more consumers are parked
	closed   atomic.Bool // no more logs are opened
	closing  sync.Once
	closeErr error
}

// Open starts the data plane. It opens no partition; see Recover.
func Open(o Options) (*Broker, error) {
	if o.FS == nil || o.Topics == nil || o.Clock == nil || o.Logger == nil || o.Node == "" {
		return nil, fmt.Errorf("%w: broker needs a file system, topics, a clock, a logger and a node id", model.ErrInvalid)
	}
	b := &Broker{
		opts:    o,
		logger:  o.Logger,
		epoch:   o.Clock.Now(),
		cache:   commitlog.NewPooledCache(o.Memory.Cache, o.OpenFiles),
		buffers: partition.NewBuffers(),
		waiters: &sync.Pool{New: func() any { return &waiter{wake: make(chan struct{}, 1)} }},
	}
	b.dedup = newDedupBudget(&o)
	b.metrics = newMetrics(b)
	b.committer = position.NewCommitter(position.Options{
		FS: o.FS, Clock: o.Clock, Logger: o.Logger, Registry: o.Registry, Interval: o.OffsetInterval, MaxFiles: o.OpenFiles, Format: o.Format,
	})
	b.pump = newPump(telemetry.NewLimiter(o.Clock, pumpWarnEvery))
	b.notifier, b.expirer, b.maintenance = newNotifier(b), newExpirer(o.Clock, b.epoch), newMaintenance(b)
	b.roles, b.ledger = newRoles(b), newLedger(b)
	b.ctx, b.stop = context.WithCancel(context.Background())
	b.workers.Go(func() { b.pump.run(b) })
	b.workers.Go(b.notifier.run)
	b.workers.Go(func() { b.expirer.run(b.ctx) })
	b.workers.Go(b.maintenance.run)
	b.workers.Go(b.roles.run)
	b.visits.Go(b.metrics.state.inventory.run)
	if o.History {
		b.visits.Go(b.ledger.run)
	}
	return b, nil
}

// now returns the monotonic time used for leases, in nanoseconds.
func (b *Broker) now() int64 { return int64(b.opts.Clock.Now().Sub(b.epoch)) }

// WakeAll makes the pump check every topic that has parked consumers for available
// records.
func (b *Broker) WakeAll() {
	for _, t := range b.names.Range {
		b.wake(t.(*topic))
	}
}

// ReleaseWaiters ends the wait of all current and future parked consumers with an
// empty result. It is called when the node stops (RUN-6).
func (b *Broker) ReleaseWaiters() {
	b.released.Store(true)
	for _, t := range b.names.Range {
		t.(*topic).waiters.close(false)
	}
}

// Close stops the data plane. It releases the parked consumers, closes the position
// committer, which writes out every consumer position, and then closes each log,
// which records its high watermark (RUN-6). Close is idempotent, and a failed step
// does not stop the next. It waits last for partitions whose disk hangs, after all
// others are closed, and then leaves them as a crash would.
func (b *Broker) Close() error {
	b.closing.Do(func() {
		b.ReleaseWaiters()
		b.closed.Store(true)
		b.stop()
		if !clock.Within(b.opts.Clock, closeStallMax, b.workers.Wait) {
			b.logger.Error("partition maintenance is blocked on an unresponsive disk; closing partitions without waiting for it")
		}
		for _, e := range b.names.Range {
			for _, s := range e.(*topic).all() {
				if pt := s.part.Load(); pt != nil {
					pt.EndQueue()
				}
			}
		}
		err := b.committer.Close()
		b.closeErr = errors.Join(err, b.closeLogs())
		b.metrics.unregister()
	})
	return b.closeErr
}

// closersMax limits how many logs are closed concurrently, and therefore how many
// can hang before they block the rest. Closing a log that was written costs two
// syncs, and concurrent syncs share the file system's journal commits.
const closersMax = 64

// closeNamesMax limits how many topics are named in an error from Close.
const closeNamesMax = 10

// closeStallMax is how long Close waits without any log being closed.
const closeStallMax = 5 * time.Second

// closers closes the logs of all topics concurrently.
type closers struct {
	running sync.WaitGroup
	slots   chan struct{}

	mu   sync.Mutex          // guards below
	errs []error             // one per closed log, including nil
	open map[string]struct{} // topics that still have open logs
}

func (b *Broker) closeLogs() error {
	c := closers{slots: make(chan struct{}, closersMax), open: map[string]struct{}{}}
	c.running.Go(b.visits.Close)
	for _, e := range b.names.Range {
		t := e.(*topic)
		c.mu.Lock()
		c.open[t.name] = struct{}{}
		c.mu.Unlock()
		c.running.Go(func() { c.close(t.name, b.takeOut(t)) }) // in a goroutine, because a hung visit may hold the topic's guard
	}
	for closed := 0; !clock.Within(b.opts.Clock, closeStallMax, c.running.Wait); {
		c.mu.Lock()
		before := closed
		closed = len(c.errs)
		c.mu.Unlock()
		if closed == before {
			return c.stalledError()
		}
	}
	return errors.Join(c.errs...)
}

func (c *closers) close(topic string, logs []io.Closer) {
	var all sync.WaitGroup
	for _, pt := range logs {
		c.slots <- struct{}{}
		all.Go(func() {
			err := pt.Close()
			<-c.slots
			c.mu.Lock()
			defer c.mu.Unlock()
			c.errs = append(c.errs, err)
		})
	}
	all.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.open, topic)
}

// stalledError returns the error for a Close that leaves logs open. The next start
// recovers those logs.
func (c *closers) stalledError() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	names := slices.Sorted(maps.Keys(c.open))
	err := fmt.Errorf("the disk is unresponsive: logs of %d topics are left open, first %q", len(names), names[:min(len(names), closeNamesMax)])
	return errors.Join(append(c.errs, err)...)
}

// takeOut empties the slots of a topic and returns their open logs. The slots stay
// empty, because a closing broker opens no logs.
func (b *Broker) takeOut(t *topic) (open []io.Closer) {
	t.guard.Lock()
	defer t.guard.Unlock()
	t.closeEarlier()
	for _, s := range t.all() {
		if pt := s.part.Swap(nil); pt != nil {
			b.openLogs.Add(-1)
			open = append(open, pt)
		}
		if c := s.copy.Swap(nil); c != nil {
			open = append(open, c)
		}
	}
	return open
}
