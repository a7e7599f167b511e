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
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/storage/wal"
)

// Owner commits records to a partition: this node's broker, or a peer.
//
// A nil error means that every record is durable, verified and visible under
// consecutive offsets from first on; then the slice recs is the caller's again,
// while keys and payloads may be kept. model.ErrIncarnation refuses the batch as
// a whole for belonging to another life of the topic, model.ErrNotEnoughReplicas for want
// of copies in sync; every other error is a failed attempt whose outcome is unknown.
//
// Find answers where the partition has the records from sources, -1 for each that it does not have,
// as far as they were committed since a time (Unix ms).
type Owner interface {
	Commit(ctx context.Context, topic string, partition int, recs []model.Record) (first int64, err error)
	Find(ctx context.Context, topic string, partition int, sources []model.Source, since int64) (offsets []int64, err error)
}

// Directory is the local replica's view of the topics. Both calls are made per
// message or batch: one map load, one atomic load.
type Directory interface {
	Topic(name string) (*model.TopicView, bool)
	TopicsVersion() uint64
}

// Placement tells who owns a partition. alive is membership's opinion of node.
// An error (model.ErrUnavailable before the first catch-up, no owner) means that
// the records wait.
type Placement interface {
	Owner(topic string, partition int) (o Owner, node string, alive bool, err error)
}

// Confirmer asks the leader, behind a barrier, whether an incarnation of a topic
// is gone. Anything but metastore.Gone keeps the data.
type Confirmer interface {
	ConfirmGone(ctx context.Context, name string, id model.Incarnation) (metastore.Confirmation, error)
}

// Schemas holds payloads against the schemas of topics that have one. It is asked
// for no other topic. Errors: model.ErrInvalid for a payload that is refused,
// ErrSchemaBusy, and the context's.
type Schemas interface {
	Check(ctx context.Context, view *model.TopicView, payload []byte) error
}

// Options of an Ingress. Those that do not say what their zero value means are required.
type Options struct {
	FS        disk.FS
	Dir       string // <data>/ingress/produce
	Node      string // this node, as Placement names it
	Clock     clock.Clock
	Logger    *slog.Logger
	Registry  prometheus.Registerer // nil = metrics are not registered
	Directory Directory
	Schemas   Schemas
	Placement Placement
	Confirmer Confirmer
	Memory    *memory.Pool // for records on their way from the WAL to their partitions; nil = unlimited

	// CaughtUp reports whether Directory has been current since the start: until then a topic that it lacks
	// may be there. nil = yes.
	CaughtUp func() bool

	// Draining reports whether this node takes no messages, since it is being decommissioned or was removed.
	// nil = it is a part of no cluster.
	Draining func() bool
	// HandOn stores records of this WAL in that of another node: while Draining, those that cannot
	// go to their owners. Required with it.
	HandOn func(ctx context.Context, records [][]byte) error

	SegmentBytes int64 // of the WAL; 0 = its default
	Growing      bool  // the WAL's files are: see wal.Options
	ReserveBytes int64 // free space below which nothing is accepted; 0 = off
}

// Ingress accepts messages on this node and dispatches them to their owners.
// All methods are safe for concurrent use.
type Ingress struct {
	clock     clock.Clock
	dir       Directory
	schemas   Schemas
	leaves    func() bool // see Options.Draining
	caughtUp  func() bool // see Options
	log       *wal.Log
	metrics   *metrics
	turns     *rotations
	waits     *waits
	disp      *dispatcher
	numbers   *numbers
	where     Placement
	direct    *direct
	admission *admission

	accepting atomic.Int64 // messages and batches that are being accepted

	stopOnce sync.Once
	close    func() error // once
}

// Open recovers the WAL and starts to dispatch what it holds.
func Open(o Options) (*Ingress, error) {
	bounds := newBounds(o.Memory.Size())
	h, waits, adm := newHandover(bounds.handoverBytes), newWaits(), newAdmission(o.Clock, bounds.admitBytes)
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
		clock: o.Clock, dir: o.Directory, schemas: o.Schemas, leaves: o.Draining, caughtUp: o.CaughtUp, log: log,
		metrics: newMetrics(), turns: newRotations(), waits: waits, numbers: newNumbers(), where: o.Placement, admission: adm,
	}
	in.direct = newDirect(in)
	sched := newScheduler(o.Directory, o.Placement, o.Node, log.Checkpoint(), newReporter(in.metrics, o.Logger, o.Clock), waits)
	sched.origin, sched.leaves, sched.bounds, sched.ownFrom = in.numbers.origin, o.Draining, bounds, log.Next()
	if o.SegmentBytes > 0 {
		sched.moving.every = o.SegmentBytes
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

// Failed is non-nil once the WAL latched (model.ErrWALFailed): nothing is accepted until a restart.
func (in *Ingress) Failed() error { return in.log.Failed() }

// TakeSpace is wal.Log.TakeSpace, for records that this node is to store and did not accept.
func (in *Ingress) TakeSpace(bytes int64) (written func(), err error) { return in.log.TakeSpace(bytes) }

// Drain waits until all that was accepted is with its owners, for limit at most.
func (in *Ingress) Drain(limit time.Duration) {
	until := in.clock.Now().Add(limit)
	for in.Backlog() > 0 && in.clock.Now().Before(until) {
		clock.Sleep(context.Background(), in.clock, drainPoll)
	}
}

// StopDispatch lets no new commit leave and waits for those in flight, for a few
// seconds at most. What is not done stays in the WAL. Accept goes on working.
func (in *Ingress) StopDispatch() {
	in.stopOnce.Do(func() {
		in.direct.close()
		in.admission.stop()
		close(in.disp.stop)
	})
	<-in.disp.done
}

// Close stops dispatching, stores the final checkpoint and closes the WAL, once.
func (in *Ingress) Close() error {
	in.StopDispatch()
	in.disp.cancel()
	clock.Within(in.clock, stopAbandonAfter, func() { // one that ignores its context is left behind
		in.disp.workers.Wait()
		in.direct.workers.Wait()
	})
	return in.close()
}
