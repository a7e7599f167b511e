package deadletter

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/base/workers"
	"github.com/narad-mq/narad/internal/queue/commit"
	"github.com/narad-mq/narad/internal/queue/lease"
)

// Bounds of the mover.
const (
	batchLettersMax  = 1024
	batchBytesMax    = 1 << 20 // the message that crosses it is the batch's last
	batchesPerTarget = 32      // in memory at once, so that a slow target holds up no other
	stepTimeout      = 5 * time.Second
	backoffMin       = 10 * time.Millisecond
	backoffMax       = 500 * time.Millisecond
	warnEvery        = time.Minute
)

// Source is a partition that this node leads. Once it is closed, its methods return model.ErrLogClosed.
type Source interface {
	Key() model.PartitionKey
	Incarnation() model.Incarnation
	// Dying returns up to limit dying messages from an offset on, in ascending order.
	Dying(ctx context.Context, from int64, limit int) ([]lease.Entry, error)
	// ReadDying reads a message. ok is false if it is lost for good, to retention or damage.
	ReadDying(offset int64) (m model.Message, ok bool, err error)
	// SetTickets stores each entry's ticket, and clears it in the entries whose message no longer dies that death.
	SetTickets(ctx context.Context, entries []*lease.Entry) error
	// SyncState returns once no crash or failover can lose a ticket that was set.
	SyncState(ctx context.Context) error
	// SettleDead settles the messages that still die the entries' deaths.
	SettleDead(ctx context.Context, entries []*lease.Entry) error
}

// Topics is this node's metadata.
type Topics interface {
	Topic(name string) (*model.TopicView, bool)
}

// Options configure a Mover.
type Options struct {
	Topics    Topics
	Placement commit.Placement
	Clock     clock.Clock
	Logger    *slog.Logger
	Registry  prometheus.Registerer // nil = unregistered
}

// Mover moves the dying messages of all partitions that this node leads. It is safe for concurrent use.
type Mover struct {
	opts    Options
	moved   *prometheus.CounterVec
	warn    *telemetry.Limiter
	ctx     context.Context // done when Close begins
	stop    context.CancelFunc
	running workers.Group

	mu      sync.Mutex              // guards the maps; taken under a partition's queue lock
	active  map[Source]bool         // the sources with a goroutine; true = more died since its pass began
	targets map[string]*targetSlots // by name, while in use
	counted map[string]model.Incarnation
}

type targetSlots struct {
	users int           // holding or waiting; guarded by Mover.mu
	slots chan struct{} // one element for each batch
}

// New returns a mover. It starts nothing.
func New(o Options) *Mover {
	m := &Mover{
		opts: o, warn: telemetry.NewLimiter(o.Clock, warnEvery),
		active: map[Source]bool{}, targets: map[string]*targetSlots{}, counted: map[string]model.Incarnation{},
		moved: telemetry.CounterVec(o.Registry, "narad_dead_letters_total", "Messages moved from a topic to its dead-letter topic.", "topic", "cause"),
	}
	m.ctx, m.stop = context.WithCancel(context.Background())
	return m
}

// Notify tells the mover that a partition has dying messages. It does not block, and does not call s.
func (m *Mover) Notify(s Source) {
	m.mu.Lock()
	defer m.mu.Unlock()
	_, running := m.active[s]
	m.active[s] = running
	if !running && !m.running.Go((&worker{Mover: m, source: s}).run) {
		delete(m.active, s)
	}
}

// finish ends a source's goroutine, unless more messages died during its last pass and it is not closed.
func (m *Mover) finish(s Source, closed bool) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.active[s] && !closed {
		m.active[s] = false
		return false
	}
	delete(m.active, s)
	return true
}

// acquire waits until another batch for a target may be read into memory.
func (m *Mover) acquire(target string) (release func(), err error) {
	m.mu.Lock()
	t := m.targets[target]
	if t == nil {
		t = &targetSlots{slots: make(chan struct{}, batchesPerTarget)}
		m.targets[target] = t
	}
	t.users++
	m.mu.Unlock()
	leave := func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		if t.users--; t.users == 0 {
			delete(m.targets, target)
		}
	}
	select {
	case t.slots <- struct{}{}:
		return func() { <-t.slots; leave() }, nil
	case <-m.ctx.Done():
		leave()
		return nil, m.ctx.Err()
	}
}

// TopicChanged keeps the series of the topics that have a dead-letter topic; v is nil for a deleted topic. A
// series starts at 0, because a query for its increase would otherwise miss the first letters.
func (m *Mover) TopicChanged(name string, v *model.TopicView) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if id, ok := m.counted[name]; ok && (v == nil || v.ID != id) {
		delete(m.counted, name)
		m.moved.DeletePartialMatch(prometheus.Labels{"topic": name})
	}
	if v != nil && v.DeadLetterTopic != "" {
		m.counted[name] = v.ID
		for _, cause := range []model.DeathCause{model.DiedMaxDeliveries, model.DiedRejected, model.DiedExpired} {
			m.moved.WithLabelValues(name, cause.String())
		}
	}
}

// count adds stored letters to the metric, unless their source has been deleted.
func (m *Mover) count(source string, entries []*lease.Entry) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, ok := m.opts.Topics.Topic(source); ok {
		for _, e := range entries {
			m.moved.WithLabelValues(source, e.Cause.String()).Inc()
		}
	}
}

// Close stops the mover. The messages that it has not settled stay dying, for the next start or leader.
func (m *Mover) Close() error {
	m.stop()
	clock.Within(m.opts.Clock, stepTimeout, m.running.Close) // a hung disk must not keep the node from stopping
	return nil
}
