// Package redrive runs the tasks that move messages from one topic to others, usually dead letters
// back to where they died.
//
// A task and its progress are in the metastore (model.Redrive), so nothing is kept here and any node
// can take over at any moment. Each node runs one goroutine per active task, which works on the
// partitions that the node leads, in steps:
//
//  1. Choose the next messages that can be moved, and hold them, so that no consumer gets them.
//  2. Claim them in the metastore. The state machine applies the task's limit and rate over all
//     partitions, and rejects the claim of a former leader.
//  3. Commit them to their destinations.
//  4. Settle them here, and wait until that is durable on all in-sync replicas.
//  5. End the claim, in the Raft entry that makes the next one.
//
// A claim is always carried out, from step 3 on, by whichever node leads the partition. A record's
// dedup id and destination partition follow from the task and the claim alone, so a repeated commit
// stores nothing twice.
//
// A message that a consumer has leased is passed over, and looked at again until it is settled or can
// be moved.
package redrive

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/base/workers"
	"github.com/narad-mq/narad/internal/queue/commit"
	"github.com/narad-mq/narad/internal/queue/partition"
)

const (
	stepBytesMax = 4 << 20                // of the messages of one claim; the one that reaches it is included
	stepTimeout  = 10 * time.Second       // of one step, after which the node's other partitions get their turn
	holdFor      = 30 * time.Second       // how long a step keeps consumers away, unless the next one renews it
	claimsPerSec = 4                      // into which a task's rate is divided
	retryAfter   = 250 * time.Millisecond // after a failed step, and between looks at leased messages
	warnEvery    = time.Minute            // per topic
	turnWaitMax  = 20 * time.Second       // for a claim's turn; a longer wait means that a clock was set back
)

// Directory is this node's view of the topics.
type Directory interface {
	Topic(name string) (*model.TopicView, bool)
	ListTopics(after string, limit int) (page []*model.TopicView, more bool)
	CaughtUp() bool
}

// Partitions gives access to the partitions that this node leads: package broker.
type Partitions interface {
	// Led returns nil for a partition without files.
	Led(id model.PartitionID) (*partition.Partition, error)
}

// Schemas checks a payload against a topic's schema, and returns model.ErrInvalid if it does not match.
type Schemas interface {
	Check(ctx context.Context, view *model.TopicView, payload []byte) error
}

// Options configures an Engine.
type Options struct {
	Node       string
	Directory  Directory
	Users      access.Reader // nil = security is off
	Partitions Partitions
	Schemas    Schemas
	Commits    commit.Client
	// Step has the Raft leader apply a step, and returns how long its claim must wait for its turn.
	Step     func(ctx context.Context, topic string, s model.RedriveStep) (time.Duration, error)
	Clock    clock.Clock
	Logger   *slog.Logger
	Registry prometheus.Registerer // nil = metrics are not exported
}

// Engine runs this node's share of all active tasks. Without one it has no goroutine.
type Engine struct {
	Options
	ctx      context.Context
	stop     context.CancelFunc
	workers  workers.Group
	warn     *telemetry.Limiter
	outcomes *prometheus.CounterVec

	mu    sync.Mutex                 // guards tasks
	tasks map[model.ID]chan struct{} // wakes the goroutine of each task
}

// New returns an engine. Subscribe TopicChanged to the metastore, then call Resume.
func New(o Options) *Engine {
	e := &Engine{
		Options: o, warn: telemetry.NewLimiter(o.Clock, warnEvery), tasks: map[model.ID]chan struct{}{},
		outcomes: telemetry.CounterVec(o.Registry, "narad_redrive_messages_total", "Messages that redrive tasks took from a topic, by outcome: moved or failed.", "topic", "outcome"),
	}
	e.ctx, e.stop = context.WithCancel(context.Background())
	return e
}

// Resume starts work on the tasks that are already active.
func (e *Engine) Resume() {
	views, _ := e.Directory.ListTopics("", math.MaxInt32)
	for _, v := range views {
		e.TopicChanged(v.Name, v)
	}
}

// Close stops all work. The tasks continue on the partitions' next leaders, or after a restart.
func (e *Engine) Close() error {
	e.stop()
	e.workers.Close()
	return nil
}

// TopicChanged tells the engine about a metadata change; v is nil if the topic was deleted. It does
// not block.
func (e *Engine) TopicChanged(name string, v *model.TopicView) {
	if v == nil {
		e.outcomes.DeletePartialMatch(prometheus.Labels{"topic": name})
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if v == nil || v.ActiveRedrive() == nil {
		for _, wake := range e.tasks { // one of them may have ended
			workers.Wake(wake)
		}
		return
	}
	id := v.ActiveRedrive().ID
	if e.tasks[id] == nil {
		wake := make(chan struct{}, 1)
		e.tasks[id] = wake
		e.workers.Go(func() { e.run(name, id, wake) })
	}
	workers.Wake(e.tasks[id])
}

// run works on a task until it ends. It gives each local partition one step in turn.
func (e *Engine) run(topic string, id model.ID, wake <-chan struct{}) {
	defer func() {
		e.mu.Lock()
		delete(e.tasks, id)
		e.mu.Unlock()
	}()
	for e.ctx.Err() == nil {
		advanced, again := false, false
		for p := 0; e.ctx.Err() == nil; p++ {
			v, ok := e.Directory.Topic(topic)
			if !ok || v.ActiveRedrive() == nil || v.ActiveRedrive().ID != id {
				return
			}
			task := v.ActiveRedrive()
			if p >= len(task.Partitions) {
				break
			}
			at := &task.Partitions[p]
			if v.OwnerOf(p) != e.Node || at.Claim == nil && (!at.Unvisited() || task.Room(p, 0) == 0) {
				continue
			}
			again = true
			advanced = e.Directory.CaughtUp() && e.advance(v, p) || advanced
		}
		switch {
		case advanced:
		case again:
			clock.Sleep(e.ctx, e.Clock, retryAfter)
		default:
			select {
			case <-wake:
			case <-e.ctx.Done():
			}
		}
	}
}

// advance works on one partition until it has no claim, or for one failed step. It reports whether a
// step was applied. Staying with the partition keeps messages from being held while others take turns.
func (e *Engine) advance(v *model.TopicView, p int) (advanced bool) {
	for id := v.ActiveRedrive().ID; ; advanced = true {
		s := newStep(e, v, p)
		wait, applied, err := s.run()
		if err != nil && e.ctx.Err() == nil && !errors.Is(err, model.ErrConflict) && !errors.Is(err, model.ErrRedriveNotFound) {
			e.warn.Warn(e.Logger, v.Name, "redrive step failed; retrying", "topic", v.Name, "partition", p, "task", id.String(), "err", err)
		}
		if !applied {
			return advanced
		}
		e.outcomes.WithLabelValues(v.Name, "moved").Add(float64(s.report.Moved))
		e.outcomes.WithLabelValues(v.Name, "failed").Add(float64(s.report.Failed))
		if s.report.Progress.Claim == nil || wait > 0 && !clock.Sleep(e.ctx, e.Clock, min(wait, turnWaitMax)) {
			return true
		}
		var ok bool
		if v, ok = e.Directory.Topic(v.Name); !ok || v.ActiveRedrive() == nil || v.ActiveRedrive().ID != id || v.OwnerOf(p) != e.Node {
			return true
		}
	}
}
