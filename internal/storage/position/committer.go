package position

import (
	"container/list"
	"errors"
	"hash/crc32"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/base/workers"
	"github.com/narad-mq/narad/internal/storage/deliveries"
	"github.com/narad-mq/narad/internal/storage/disk"
)

const (
	FilesMax = 4096 // held descriptors, whatever the process may open

	logPeriod      = time.Minute // one line per condition
	closeErrorsMax = 8           // errors that Close reports individually
)

// Options configure a Committer.
type Options struct {
	FS       disk.FS
	Clock    clock.Clock
	Logger   *slog.Logger
	Registry prometheus.Registerer // nil = unregistered
	// Interval is D: how long a written position may wait for its sync. 0 = 1 s.
	Interval time.Duration
	// MaxFiles bounds the descriptors held open; a quarter of the soft RLIMIT_NOFILE is a good value. 0,
	// or a value above FilesMax, means FilesMax.
	MaxFiles int
	// Format returns the newest data format that may be written; nil = format 2.
	Format func() model.DataFormat
}

// Source is the live state of a partition.
type Source interface {
	// Position returns the current state, with its runs appended to dst[:0]. ok is false if the partition
	// is gone. The committer calls it, and it may take the partition's lock.
	Position(dst []model.Run) (pos model.Position, ok bool)
	// Written reports that the position file or the journal has changed. It must not take any lock that
	// Position takes.
	Written()
}

// Committer writes the positions of a node's partitions: to the page cache every tick, and durably every
// interval. It owns one goroutine, which runs no timer while idle. A hung file delays it once, by
// stuckAfter. A failing file is retried with exponential backoff.
type Committer struct {
	opts    Options
	tick    time.Duration // T
	turns   int64         // ticks in an interval; partitions take turns at their sync
	epoch   time.Time     // tick numbers count from here
	limit   *telemetry.Limiter
	metrics metrics

	// mu guards shared. A Tracked.mu may be held when it is taken, never the
	// other way round.
	mu     sync.Mutex
	shared shared

	work  work          // of the goroutine
	stuck chan struct{} // one token per file that hangs

	wake, stop, done chan struct{}
	closeOnce        sync.Once
	closeErr         error // readable once done is closed
}

// shared is what Dirty and Forget touch from other goroutines.
type shared struct {
	closed bool
	queue  []*Tracked        // dirty, each at most once
	held   map[*Tracked]bool // those with an open descriptor
	idle   *list.List        // held and durable, least recently written first
}

// work is the state that only the committer's goroutine uses.
type work struct {
	queue    []*Tracked // taken from shared, and its next buffer
	unsynced []*Tracked // window written, or to be written again, since the last sync
	scratch  *workspace
}

type metrics struct {
	syncs    prometheus.Histogram
	stranded prometheus.Gauge
}

// NewCommitter starts a committer. Close it after the last ack.
func NewCommitter(opts Options) *Committer {
	c := newCommitter(opts)
	go c.run()
	return c
}

// newCommitter returns a committer without starting its goroutine; the caller drives it with step.
func newCommitter(opts Options) *Committer {
	if opts.Interval <= 0 {
		opts.Interval = intervalDefault
	}
	if opts.MaxFiles <= 0 || opts.MaxFiles > FilesMax {
		opts.MaxFiles = FilesMax
	}
	c := &Committer{
		opts:  opts,
		tick:  min(TickMax, opts.Interval),
		epoch: opts.Clock.Now(),
		limit: telemetry.NewLimiter(opts.Clock, logPeriod),
		metrics: metrics{
			syncs: prometheus.NewHistogram(prometheus.HistogramOpts{
				Name:    "narad_consumer_offset_sync_duration_seconds",
				Help:    "Duration of one sync of a partition's consumer position.",
				Buckets: telemetry.BucketsDisk,
			}),
			stranded: telemetry.Gauge(nil, "narad_consumer_offset_stranded_partitions",
				"Partitions whose directory vanished under their consumer position: their acks are not persisted."),
		},
		work:  work{scratch: new(workspace)},
		stuck: make(chan struct{}, stuckMax),

		wake: make(chan struct{}, 1),
		stop: make(chan struct{}),
		done: make(chan struct{}),
	}
	c.turns = max(1, int64(opts.Interval/c.tick))
	c.shared.held = map[*Tracked]bool{}
	c.shared.idle = list.New()
	if opts.Registry != nil {
		opts.Registry.MustRegister(c.metrics.syncs, c.metrics.stranded)
	}
	return c
}

// Track registers partition k with the committer. dir is its directory, inc the topic's incarnation, and
// src its live state, which must start from what Load read. No file is opened or written before the first
// Dirty. The package comment describes the lock that Load and Track must be called under.
func (c *Committer) Track(k model.PartitionKey, dir string, inc model.Incarnation, src Source) *Tracked {
	t := &Tracked{c: c, key: k, dir: dir, inc: inc, src: src}
	t.journal.Writer = deliveries.Writer{FS: c.opts.FS, Dir: dir, Incarnation: inc}
	t.turn = (int64(crc32.ChecksumIEEE([]byte(k.Topic))) + int64(k.Partition)) % c.turns
	if info, err := c.opts.FS.Stat(dir); err == nil {
		t.file.dirID = info.ID // a directory that appears there later is not ours
	}
	return t
}

// Close writes every dirty partition, syncs everything that is not durable, and closes all descriptors. It
// is idempotent. Acks made while it runs may be missed, so stop them first. The error names the partitions
// whose stored position is out of date. Close does not wait for hung files, and after stuckAtEnd of them
// it skips the remaining partitions.
func (c *Committer) Close() error {
	c.closeOnce.Do(func() { close(c.stop) })
	<-c.done
	return c.closeErr
}

// run is the goroutine: it sleeps without a timer until the first Dirty, then ticks until
// all is durable.
func (c *Committer) run() {
	defer close(c.done)
	timer := clock.Stopped(c.opts.Clock)
	defer timer.Stop()
	var due time.Time // of the armed timer; zero = none
	arm := func(now time.Time, wait time.Duration) {
		due = now.Add(wait)
		timer.ResetAt(due)
	}
	for {
		select {
		case <-c.stop:
			c.closeErr = c.finish()
			return
		case <-c.wake:
			if now := c.opts.Clock.Now(); due.IsZero() || due.Sub(now) > c.tick {
				arm(now, c.tick)
			}
		case <-timer.C():
			due = time.Time{}
			if wait, more := c.step(); more {
				arm(c.opts.Clock.Now(), wait)
			}
		}
	}
}

// dirty queues t, which was clean.
func (c *Committer) dirty(t *Tracked) {
	c.mu.Lock()
	first := len(c.shared.queue) == 0
	if !c.shared.closed {
		c.shared.queue = append(c.shared.queue, t)
	}
	c.mu.Unlock()
	if first {
		workers.Wake(c.wake)
	}
}

// takeQueue moves the queue into work.queue, and its buffer back.
func (c *Committer) takeQueue(closing bool) {
	clear(c.work.queue)
	c.mu.Lock()
	c.work.queue, c.shared.queue = c.shared.queue, c.work.queue[:0]
	c.shared.closed = closing
	c.mu.Unlock()
}

// room reports whether one more descriptor may be held. If necessary it closes the least recently written
// descriptor whose window is durable. It returns false if there is none or that partition is locked; it
// cannot wait, because the caller holds another Tracked.mu.
func (c *Committer) room() bool {
	for {
		c.mu.Lock()
		full := len(c.shared.held) >= c.opts.MaxFiles
		oldest := c.shared.idle.Front()
		c.mu.Unlock()
		if !full {
			return true
		}
		if oldest == nil {
			return false
		}
		victim := oldest.Value.(*Tracked)
		if !victim.mu.TryLock() {
			return false
		}
		victim.release()
		victim.mu.Unlock()
	}
}

// releaseAll closes every held descriptor but those of files that hang.
func (c *Committer) releaseAll() {
	c.mu.Lock()
	held := slices.Collect(maps.Keys(c.shared.held))
	c.mu.Unlock()
	for _, t := range held {
		if t.mu.TryLock() {
			t.release()
			t.mu.Unlock()
		}
	}
}

// finish is the last pass, made by Close.
func (c *Committer) finish() error {
	var errs []error
	failed := func(t *Tracked, err error) {
		if err != nil && !errors.Is(err, errGone) && len(errs) < closeErrorsMax {
			errs = append(errs, t.failure(err))
		}
	}
	c.takeQueue(true)
	hung := map[*Tracked]bool{}
	bounded := func(t *Tracked, do func(*Tracked) error) {
		err := errStuck
		if len(hung) < stuckAtEnd {
			c.work.scratch.closing = true
			err = do(t)
		}
		if errors.Is(err, errStuck) {
			hung[t] = true
		}
		failed(t, err)
	}
	for _, t := range c.work.queue {
		bounded(t, c.write)
	}
	for _, t := range c.work.unsynced {
		if !hung[t] {
			bounded(t, func(t *Tracked) error { return c.runBounded(t, t.finish) })
		}
	}
	c.releaseAll()
	c.work = work{}
	return errors.Join(errs...)
}
