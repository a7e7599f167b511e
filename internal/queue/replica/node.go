package replica

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/base/workers"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/storage/commitlog"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// Times.
const (
	silentAfter = 2 * time.Second       // a copy that owes a confirmation for so long is taken out (RS-5)
	retryMin    = 50 * time.Millisecond // pause after a step that failed, doubled each time
	retryMax    = time.Second
	filesEvery  = time.Second // what lies beside a log goes to its copies this often (RS-10)
)

// Metadata is the local replica of it, and the way to change it.
type Metadata interface {
	Topic(name string) (*model.TopicView, bool)
	Members() []model.Member
	// ChangeReplicas has the Raft leader change replica sets, this node or another. When it
	// returns, this node's replica shows what came of it, unless the outcome is unknown.
	ChangeReplicas(ctx context.Context, changes []catalog.ReplicaChange) error
}

// Sender sends steps to copies on other nodes, and reads from them: a *peer.Client.
type Sender interface {
	Copy(ctx context.Context, addr string, steps []peer.CopyStep) ([]peer.CopyAnswer, error)
	ReadCopy(ctx context.Context, addr string, r peer.CopyRead) (commitlog.Chunk, error)
}

// Options configure a Node.
type Options struct {
	Self     model.Volume
	FS       disk.FS
	Metadata Metadata
	Sender   Sender
	InTouch  func() bool // has this node heard from the Raft leader lately, or leads itself; asked for each lease
	Clock    clock.Clock
	Logger   *slog.Logger
	Registry prometheus.Registerer // nil = unregistered

	// Unreachable asks the Raft leader which members do not respond to its heartbeats (RS-5a). If it is nil or
	// fails, each link finds that out by its own timeouts.
	Unreachable func(ctx context.Context) ([]string, error)

	CatchUpRate int64 // bytes a second to all copies that are not in sync; 0 = unlimited (RS-12)
}

// Node is what the partitions that this node leads share: a link to each other node, and the
// changes of their records that are on their way.
type Node struct {
	opts     Options
	warn     *telemetry.Limiter
	changes  changes
	ailments ailments
	moved    prometheus.Counter
	borrowed prometheus.Counter

	worked atomic.Int64  // when Working was called last, Unix ms
	seq    atomic.Uint64 // of the last request to copies

	mu    sync.Mutex // guards what follows
	links map[string]*link
	paid  time.Time // when what was sent so far is within CatchUpRate

	ctx     context.Context // done from Close on
	stop    context.CancelFunc
	workers workers.Group
}

// New makes a node. It starts nothing: what runs, runs while there is something to send or to lead.
func New(o Options) *Node {
	n := &Node{opts: o, warn: telemetry.NewLimiter(o.Clock, time.Minute), links: map[string]*link{}}
	n.ailments.leaders, n.ailments.refused = map[*Leader]struct{}{}, map[model.PartitionKey]time.Time{}
	// Above those of the process before. If the clock went back, steps are refused until the change that follows a start (RS-3a).
	n.seq.Store(uint64(o.Clock.Now().UnixNano()))
	n.moved = telemetry.Register(o.Registry, prometheus.NewCounter(prometheus.CounterOpts{
		Name: "narad_move_bytes_total", Help: "Bytes that this node sent to copies that were not in sync: moves and repairs.",
	}))
	n.borrowed = telemetry.Register(o.Registry, prometheus.NewCounter(prometheus.CounterOpts{
		Name: "narad_reads_from_copies_total", Help: "Reads that another copy served because this node's log is damaged or unreadable there.",
	}))
	n.ctx, n.stop = context.WithCancel(context.Background())
	return n
}

// closeMax is how long Close waits: only what reads from a disk that hangs takes longer.
const closeMax = 5 * time.Second

// Close ends all that is sent and waits for it. Leaders are ended by who began them.
func (n *Node) Close() error {
	n.stop()
	if !clock.Within(n.opts.Clock, closeMax, n.workers.Close) {
		return errors.New("the disk does not answer: reads for copies are left behind")
	}
	return nil
}

// Working says that this node commits something.
func (n *Node) Working() { n.worked.Store(n.opts.Clock.Now().UnixMilli()) }

func (n *Node) working() bool {
	return n.opts.Clock.Now().UnixMilli()-n.worked.Load() < time.Second.Milliseconds()
}

// InTouch reports whether this node has heard from the Raft leader lately. Whoever has not is taken for
// silent there, and loses the lead again that it is given.
func (n *Node) InTouch() bool { return n.opts.InTouch() }

// link is the one to a node.
func (n *Node) link(node string) *link {
	n.mu.Lock()
	defer n.mu.Unlock()
	k := n.links[node]
	if k == nil {
		k = &link{n: n, node: node}
		n.links[node] = k
	}
	return k
}

// member is the record of a member, false when there is none.
func (n *Node) member(id string) (model.Member, bool) {
	for _, m := range n.opts.Metadata.Members() {
		if m.ID == id {
			return m, true
		}
	}
	return model.Member{}, false
}
