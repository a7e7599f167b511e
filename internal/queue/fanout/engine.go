package fanout

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/memory"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/metastore"
	"github.com/narad-mq/narad/internal/queue/commit"
	"github.com/narad-mq/narad/internal/storage/commitlog"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// Replica is this node's view of the cluster metadata.
type Replica interface {
	Topic(name string) (*model.TopicView, bool)
	Range(f func(*model.TopicView) bool)
	// Version increases after each change in a domain has become visible.
	Version(d catalog.Domain) uint64
	// AppliedCaughtUp returns nil while the local metadata is provably current.
	AppliedCaughtUp() error
}

// Leader asks the Raft leader whether a link still exists. A cursor file is overwritten or removed only after this
// check.
type Leader interface {
	ConfirmLink(ctx context.Context, parent, child, epoch string) (metastore.Confirmation, error)
}

// Parents gives access to this node's partition logs. Package broker implements it.
type Parents interface {
	Slab(name string, id model.Incarnation, p int, dst []commitlog.Stored, from int64, lim commitlog.SlabLimit) (commitlog.Slab, error)
	Tail(name string, id model.Incarnation, p int) (high int64, exact bool, err error)
	HighWatermark(name string, id model.Incarnation, p int) (int64, error)
	Changed(name string, id model.Incarnation, p int) (<-chan struct{}, error)
}

// Options configure an Engine. Peers, Remote, Registry, Memory and the last three fields are optional.
type Options struct {
	FS        disk.FS
	DataDir   string
	Node      string // this node's member id
	Replica   Replica
	Leader    Leader
	Parents   Parents
	Placement commit.Placement // finds the leaders of child partitions
	Peers     Peers            // nil = there are no other nodes
	Remote    Remote           // may be zero while there is no remote child
	Clock     clock.Clock
	Logger    *slog.Logger
	Registry  prometheus.Registerer // nil = unregistered
	Memory    *memory.Pool          // for batches that were read and not yet committed; nil = unlimited

	MaxBatchRecords int           // records per batch, at most batchRecordsMax; 0 = DefaultMaxBatchRecords
	MaxBatchBytes   int           // bytes of keys and payloads per batch; 0 = DefaultMaxBatchBytes
	Linger          time.Duration // how long to wait for a batch to fill at the end of the log; 0 = no wait
}

// Engine runs this node's cursors. Its methods are safe for concurrent use.
type Engine struct {
	opts    Options
	log     *slog.Logger
	limiter *telemetry.Limiter
	metrics *metrics

	local, remote *admission // for the batches of local and of remote children

	buffers sync.Pool     // of *batchBuffer
	starts  chan struct{} // one slot for each cursor that reads its file

	soft, hard context.Context // soft cancels waits, hard cancels commits
	stopSoft   context.CancelFunc
	stopHard   context.CancelFunc
	cursors    sync.WaitGroup
	loop       sync.WaitGroup
	exited     atomic.Bool // some cursor has ended since the last pass

	set     runningSet
	closing sync.Once
}

// runningSet holds the cursors that were started and that the reconciler has not yet seen end.
type runningSet struct {
	mu        sync.RWMutex // guards the rest; the reconciler alone writes by and unstarted
	by        map[cursorKey]*cursor
	halted    map[model.PartitionKey]int // number of Halt calls not yet resumed
	unstarted map[cursorKey]unstarted    // replaced as a whole, never modified
}

func (r *runningSet) get(k cursorKey) *cursor {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.by[k]
}

// each calls f with every cursor; f must not block.
func (r *runningSet) each(f func(*cursor)) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	for _, c := range r.by {
		f(c)
	}
}

// Open starts the engine. The first cursors start at once.
func Open(o Options) (*Engine, error) {
	e, err := build(o)
	if err != nil {
		return nil, err
	}
	e.loop.Go(newReconciler(e).run)
	return e, nil
}

// build is Open without the reconciler.
func build(o Options) (*Engine, error) {
	if o.FS == nil || o.Replica == nil || o.Leader == nil || o.Parents == nil || o.Placement == nil || o.Clock == nil || o.Logger == nil || o.Node == "" {
		return nil, fmt.Errorf("%w: fan-out needs a file system, replica, leader, parents, placement, clock, logger and node id", model.ErrInvalid)
	}
	o.MaxBatchRecords = cmp.Or(o.MaxBatchRecords, DefaultMaxBatchRecords)
	o.MaxBatchRecords = min(o.MaxBatchRecords, batchRecordsMax)
	o.MaxBatchBytes = cmp.Or(o.MaxBatchBytes, DefaultMaxBatchBytes)
	e := &Engine{
		opts: o, log: o.Logger, limiter: telemetry.NewLimiter(o.Clock, warnEvery),
		starts: make(chan struct{}, startsAtOnce),
		set:    runningSet{by: map[cursorKey]*cursor{}, halted: map[model.PartitionKey]int{}},
	}
	e.local, e.remote = newAdmissions(o.Memory, o.Clock)
	e.buffers.New = func() any { return new(batchBuffer) }
	e.metrics = newMetrics(o.Registry, e)
	e.soft, e.stopSoft = context.WithCancel(context.Background())
	e.hard, e.stopHard = context.WithCancel(context.Background())
	return e, nil
}

// Close stops every cursor and waits for it. Commits in flight get stopGrace to finish. Only the part of a batch that
// is uncommitted by then is copied after the next start. A commit on a hung disk is abandoned after stopAbandonAfter,
// and no new commit follows it. Close is idempotent.
func (e *Engine) Close() error {
	e.closing.Do(func() {
		e.stopSoft()
		ended := func() {
			e.loop.Wait() // after this, no cursor starts
			e.cursors.Wait()
		}
		inTime := clock.Within(e.opts.Clock, stopGrace, ended)
		e.stopHard()
		if !inTime && !clock.Within(e.opts.Clock, stopAbandonAfter, ended) {
			e.log.Warn("fanout: commits in flight did not finish; they will be retried after the next start")
		}
		e.metrics.unregister()
	})
	return nil
}

func (e *Engine) nowMS() int64 { return e.opts.Clock.Now().UnixMilli() }
