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
	"github.com/narad-mq/narad/internal/queue/partition"
	"github.com/narad-mq/narad/internal/queue/replica"
	"github.com/narad-mq/narad/internal/storage/commitlog"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/storage/position"
)

// Topics is the local replica as the broker reads it, on hot paths too. Views are compared
// by pointer, so no version is needed.
type Topics interface {
	// Topic returns the current view; the same pointer until the topic changes.
	Topic(name string) (*model.TopicView, bool)
}

// Options configure a Broker.
type Options struct {
	FS       disk.FS
	DataDir  string
	Node     string   // this node's member id
	Volume   model.ID // its data directory's
	Topics   Topics
	Clock    clock.Clock
	Logger   *slog.Logger
	Registry prometheus.Registerer // nil = unregistered
	Codec    commitlog.Codec
	Memory   memory.Budget // the broker uses Cache and Dedup; zero = unlimited

	IdleEviction   time.Duration // close logs not used for so long; 0 = never
	ColdWalk       time.Duration // look for expired segments of closed logs this often; 0 = never
	OffsetInterval time.Duration // durability of acks; 0 = 1 s
	OpenFiles      int           // consumer files held open, and as many segments; 0 = position.FilesMax and commitlog.FilesMax
	PutBack        func() bool   // was this volume put back, and CheckCopies has not ended since; nil = no
	CaughtUp       func() bool   // has the replica been current since the start: before, nothing is owned; nil = yes
	Current        func() error  // nil while the replica is known to be current: else nothing expires; nil = always
	// Cursors answers how far the readers have come whose files lie beside a partition log:
	// those of fan-out. nil = there are none.
	Cursors func(dir string) int64
	// CheckCursors returns an error if one of those files has another version; nil = there are none.
	CheckCursors func(fsys disk.FS, dir string) error
	// Needed answers the first offset of the partition in dir that a child has not copied; required
	// where topics have children.
	Needed func(fsys disk.FS, dir string, partition int, child *model.Topic) int64
	// Rewind has a child begin no later than at end, where the log in dir ends as it is opened; nil = no
	// child is copied to.
	Rewind func(fsys disk.FS, dir string, partition int, child *model.Topic, end int64, replicated bool) error
	// TakeSpace is asked before copies for child topics are written; written ends what it gave.
	// Nobody was promised them, so they leave the disk reserve alone. nil = there is room.
	TakeSpace func(bytes int64) (written func(), err error)
	Replicas  *replica.Node // keeps the copies of partitions; nil = there are none
	Notifier  Notifier      // how other nodes are told of records, once they left tokens
}

// Broker is the node's data plane. Its methods are safe for concurrent use.
type Broker struct {
	opts      Options
	logger    *slog.Logger
	epoch     time.Time // now counts from here
	cache     *commitlog.Cache
	committer *position.Committer
	metrics   *metrics

	buffers *partition.Buffers
	dedup   *partition.Dedup
	waiters *sync.Pool // of *waiter

	names    sync.Map     // topic name -> *topic
	openLogs atomic.Int64 // partitions open now

	pump        *pump
	notifier    *notifier
	expirer     *expirer
	maintenance *maintenance
	roles       *roles

	ctx     context.Context // done when Close begins
	stop    context.CancelFunc
	workers sync.WaitGroup // they end with ctx
	visits  workers.Group  // they do too, but for those that wait for a disk

	halt atomic.Pointer[func(topic string, p int) (resume func())] // see HaltWith; nil = nobody reads beside logs

	draining atomic.Bool // hands out nothing any more
	released atomic.Bool // parks nobody any more
	closed   atomic.Bool // opens nothing any more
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
		dedup:   partition.NewDedup(o.Memory.Dedup),
		waiters: &sync.Pool{New: func() any { return &waiter{wake: make(chan struct{}, 1)} }},
	}
	b.metrics = newMetrics(b)
	b.committer = position.NewCommitter(position.Options{
		FS: o.FS, Clock: o.Clock, Logger: o.Logger, Registry: o.Registry, Interval: o.OffsetInterval, MaxFiles: o.OpenFiles,
	})
	b.pump = newPump(telemetry.NewLimiter(o.Clock, pumpWarnEvery))
	b.notifier, b.expirer, b.maintenance = newNotifier(b), newExpirer(o.Clock, b.epoch), newMaintenance(b)
	b.roles = newRoles(b)
	b.ctx, b.stop = context.WithCancel(context.Background())
	b.workers.Go(func() { b.pump.run(b) })
	b.workers.Go(b.notifier.run)
	b.workers.Go(func() { b.expirer.run(b.ctx) })
	b.workers.Go(b.maintenance.run)
	b.workers.Go(b.roles.run)
	b.visits.Go(b.metrics.state.inventory.run)
	return b, nil
}

// now is the monotonic time that leases are judged by, in nanoseconds.
func (b *Broker) now() int64 { return int64(b.opts.Clock.Now().Sub(b.epoch)) }

// WakeAll has parked consumers look again at what this node has.
func (b *Broker) WakeAll() {
	for _, t := range b.names.Range {
		b.wake(t.(*topic))
	}
}

// ReleaseWaiters sends every parked consumer away with nothing, and all who come
// later: the node is stopping (RUN-6).
func (b *Broker) ReleaseWaiters() {
	b.released.Store(true)
	for _, t := range b.names.Range {
		t.(*topic).waiters.close(false)
	}
}

// Close stops the data plane: consumers are sent away, the committer writes and levels
// every consumer position, then each log is closed with its high watermark (RUN-6). It is
// idempotent; a failed step does not stop the next. Partitions whose disk hangs are waited
// for last, when all others are closed, and then left as a crash would leave them.
func (b *Broker) Close() error {
	b.closing.Do(func() {
		b.ReleaseWaiters()
		b.closed.Store(true)
		b.stop()
		if !clock.Within(b.opts.Clock, closeStallMax, b.workers.Wait) {
			b.logger.Error("the upkeep of partitions waits for a disk that does not answer; they are closed without it")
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

// closersMax bounds the logs closed at once, and so how many may hang before they keep
// others open. Each that was written costs two syncs, and syncs under way together share the
// file system's journal commits.
const closersMax = 64

// closeNamesMax bounds the topics an error of Close names.
const closeNamesMax = 10

// closeStallMax is how long Close waits while no log gets closed.
const closeStallMax = 5 * time.Second

// closers close the logs of all topics at the same time.
type closers struct {
	running sync.WaitGroup
	slots   chan struct{}

	mu   sync.Mutex          // guards below
	errs []error             // of each log that was closed, nil included
	open map[string]struct{} // topics with logs that are not
}

func (b *Broker) closeLogs() error {
	c := closers{slots: make(chan struct{}, closersMax), open: map[string]struct{}{}}
	c.running.Go(b.visits.Close)
	for _, e := range b.names.Range {
		t := e.(*topic)
		c.mu.Lock()
		c.open[t.name] = struct{}{}
		c.mu.Unlock()
		c.running.Go(func() { c.close(t.name, b.takeOut(t)) }) // the guard of a topic may be held by a visit that hangs
	}
	for closed := 0; !clock.Within(b.opts.Clock, closeStallMax, c.running.Wait); {
		c.mu.Lock()
		before := closed
		closed = len(c.errs)
		c.mu.Unlock()
		if closed == before {
			return c.left()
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

// left is the error of a close that leaves logs to the next start's recovery.
func (c *closers) left() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	names := slices.Sorted(maps.Keys(c.open))
	err := fmt.Errorf("the disk does not answer: logs of %d topics are left open, first %q", len(names), names[:min(len(names), closeNamesMax)])
	return errors.Join(append(c.errs, err)...)
}

// takeOut empties the slots of a topic. Nothing opens a log any more once the broker closes.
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
