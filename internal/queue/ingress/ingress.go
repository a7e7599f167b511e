package ingress

import (
	"context"
	"errors"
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
	"github.com/narad-mq/narad/internal/cluster/metastore"
	"github.com/narad-mq/narad/internal/queue/commit"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/storage/wal"
)

// Directory is this node's view of the topic metadata. Both methods are called per message or batch, and
// cost one map load and one atomic load respectively.
type Directory interface {
	Topic(name string) (*model.TopicView, bool)
	TopicsVersion() uint64
}

// Confirmer asks the Raft leader, after a barrier, whether an incarnation of a topic is deleted. The data
// is kept on any result other than metastore.Gone.
type Confirmer interface {
	ConfirmGone(ctx context.Context, name string, id model.Incarnation) (metastore.Confirmation, error)
}

// Schemas validates payloads. It is called only for topics that have a schema. It returns model.ErrInvalid
// for an invalid payload, ErrSchemaBusy, or the context's error.
type Schemas interface {
	Check(ctx context.Context, view *model.TopicView, payload []byte) error
}

// Options configures an Ingress. A field is required unless its comment describes the zero value.
type Options struct {
	FS        disk.FS
	Dir       string // <data>/ingress/produce
	Node      string // this node, as Placement names it
	Clock     clock.Clock
	Logger    *slog.Logger
	Registry  prometheus.Registerer // nil = metrics are not registered
	Directory Directory
	Schemas   Schemas
	Placement commit.Placement
	Confirmer Confirmer
	Memory    *memory.Pool // for records on their way from the WAL to their partitions; nil = unlimited

	// RequireFormat returns nil once this node may write a data format; see node.Node.RequireFormat. It is
	// called only for messages with attributes.
	RequireFormat func(context.Context, model.DataFormat) error
	// Format returns the newest data format that this node may write already; nil = format 2.
	Format func() model.DataFormat

	// CaughtUp reports whether Directory has caught up since the node started. Until then, a topic that
	// Directory lacks may still exist. nil means always caught up.
	CaughtUp func() bool

	// Waiting reports whether a consumer of the topic has run out of messages on this node. It is called for
	// each produce. If it is nil, no message takes the shortcut and none gathers.
	Waiting func(topic string) bool

	// Draining reports whether this node rejects produces because it is being decommissioned or was
	// removed. It is nil on a node that is not part of a cluster.
	Draining func() bool
	// Forward forwards records to another node's WAL. A draining node calls it for records that cannot
	// reach their partition leaders. It is required if Draining is set.
	Forward func(ctx context.Context, records [][]byte) error

	SegmentBytes int64 // of the WAL; 0 = its default
	Growing      bool  // see wal.Options.Growing
	ReserveBytes int64 // free space below which nothing is accepted; 0 = off
}

// Ingress accepts messages on this node and dispatches them to their partition leaders. All methods are
// safe for concurrent use.
type Ingress struct {
	clock     clock.Clock
	dir       Directory
	schemas   Schemas
	draining  func() bool             // see Options.Draining
	caughtUp  func() bool             // see Options
	waiting   func(topic string) bool // see Options
	node      string
	opened    time.Time
	log       *wal.Log
	metrics   *metrics
	turns     *rotations
	waits     *commitWaiters
	disp      *dispatcher
	dedupIDs  *dedupIDs
	commits   commit.Client
	direct    *direct
	shortcut  shortcut
	admission *admission

	requireFormat func(context.Context, model.DataFormat) error
	format        func() model.DataFormat

	accepting atomic.Int64 // messages and batches that are being accepted

	stopOnce sync.Once
	close    func() error // once
}

// Open recovers the WAL and starts to dispatch what it holds.
func Open(o Options) (*Ingress, error) {
	bounds := newBounds(o.Memory.Size())
	h, waits, adm := newFreshQueue(bounds.freshQueueBytes), newCommitWaiters(), newAdmission(o.Clock, bounds.admitBytes)
	log, err := wal.Open(wal.Options{
		FS: o.FS, Dir: o.Dir, Clock: o.Clock, Logger: o.Logger, Registry: o.Registry,
		SegmentBytes: o.SegmentBytes, Growing: o.Growing, ReserveBytes: o.ReserveBytes,
		OnDurable: func(first uint64, entries []wal.Entry) {
			waits.stored(first, entries) // before anything can be committed
			adm.stored(first, entries)
			h.push(first, entries)
		},
	})
	if err != nil {
		return nil, fmt.Errorf("open ingress: %w", err)
	}
	h.start(log.Next())
	adm.start(log.Checkpoint(), log.Next())
	in := &Ingress{
		clock: o.Clock, dir: o.Directory, schemas: o.Schemas, draining: o.Draining, caughtUp: o.CaughtUp, log: log,
		metrics: newMetrics(), turns: newRotations(), waits: waits, dedupIDs: newDedupIDs(), admission: adm,
		requireFormat: o.RequireFormat, format: o.Format, waiting: o.Waiting, node: o.Node, opened: o.Clock.Now(),
	}
	in.direct = &direct{in: in, lanes: map[model.PartitionKey]*lane{}}
	in.commits = commit.Client{Placement: o.Placement, Clock: o.Clock, Go: in.direct.begin}
	sched := newScheduler(o.Directory, o.Placement, o.Node, log.Checkpoint(), newReporter(in.metrics, o.Logger, o.Clock), waits)
	sched.origin, sched.draining, sched.bounds, sched.ownFrom = in.dedupIDs.origin, o.Draining, bounds, log.Next()
	if o.SegmentBytes > 0 {
		sched.reappend.every = o.SegmentBytes
	}
	in.disp = newDispatcher(o, log, h, sched, adm)
	unregister, err := telemetry.RegisterAll(o.Registry, in.collectors()...)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open ingress: %w", err), log.Close())
	}
	in.close = sync.OnceValue(func() error {
		defer unregister()
		return log.Close()
	})
	go in.disp.run()
	return in, nil
}

// Backlog is the number of accepted records a restart would dispatch again.
func (in *Ingress) Backlog() uint64 {
	checkpoint := in.log.Checkpoint() // first, so that the difference is never negative
	return in.log.Next() - checkpoint
}

// InFlight is the number of produces that wait to become durable, or committed.
func (in *Ingress) InFlight() int { return int(in.accepting.Load()) }

// oldestAge is the age of the first record not done, in seconds.
func (in *Ingress) oldestAge() float64 {
	at := in.disp.oldestAt.Load()
	if at == 0 {
		return 0
	}
	return max(0, float64(in.clock.Now().UnixMilli()-at)/1000)
}

// Failed returns model.ErrWALFailed once the WAL has failed. The WAL then accepts nothing until a restart.
func (in *Ingress) Failed() error { return in.log.Failed() }

// TakeSpace calls wal.Log.TakeSpace for records that this node stores without having accepted them.
func (in *Ingress) TakeSpace(bytes int64) (written func(), err error) { return in.log.TakeSpace(bytes) }

// LowOnSpace reports whether messages are rejected because the disk reserve is reached.
func (in *Ingress) LowOnSpace() bool { return in.log.LowOnSpace() }

// Drain waits until all accepted records are dispatched, or until limit has passed.
func (in *Ingress) Drain(limit time.Duration) {
	until := in.clock.Now().Add(limit)
	for in.Backlog() > 0 && in.clock.Now().Before(until) {
		clock.Sleep(context.Background(), in.clock, drainPoll)
	}
}

// StopDispatch stops starting commits and waits a few seconds at most for those in flight. Unfinished
// records stay in the WAL. Plain produces, which need only the WAL, keep working.
func (in *Ingress) StopDispatch() {
	in.stopOnce.Do(func() {
		in.direct.close()
		in.admission.stop()
		close(in.disp.stop)
	})
	<-in.disp.done
}

// Close stops dispatching, stores the final checkpoint and closes the WAL. It is idempotent.
func (in *Ingress) Close() error {
	in.StopDispatch()
	in.disp.cancel()
	clock.Within(in.clock, stopAbandonAfter, func() { // a worker that ignores its context is abandoned
		in.disp.workers.Wait()
		in.direct.workers.Wait()
	})
	return in.close()
}
