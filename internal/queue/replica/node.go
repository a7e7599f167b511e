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

// Timeouts and intervals.
const (
	followerTimeout = 2 * time.Second       // a follower that owes a confirmation this long leaves InSync (RS-5)
	retryMin        = 50 * time.Millisecond // first backoff after a failed request; it doubles each time
	retryMax        = time.Second
	sidecarInterval = time.Second // how often changed sidecar files are sent to followers (RS-10)
)

// Metadata reads this node's view of the cluster metadata, and proposes changes to it.
type Metadata interface {
	Topic(name string) (*model.TopicView, bool)
	Members() []model.Member
	// ChangeReplicas asks the Raft leader, which may be this node, to change replica sets. When it returns, the local
	// metadata shows the result, unless the outcome is unknown.
	ChangeReplicas(ctx context.Context, changes []catalog.ReplicaChange) error
}

// Sender sends append requests to followers on other nodes, and reads from their logs. *peer.Client implements it.
type Sender interface {
	Replicate(ctx context.Context, addr string, steps []peer.AppendRequest) ([]peer.AppendResponse, error)
	ReadReplica(ctx context.Context, addr string, r peer.ReplicaRead) (commitlog.Chunk, error)
}

// Options configure a Node.
type Options struct {
	Self     model.Volume
	FS       disk.FS
	Metadata Metadata
	Sender   Sender
	InTouch  func() bool // whether this node is the Raft leader or heard from it recently; called for each lease
	Clock    clock.Clock
	Logger   *slog.Logger
	Registry prometheus.Registerer // nil = unregistered

	// Unreachable asks the Raft leader which members do not respond to its heartbeats (RS-5a). If it is nil or
	// fails, each link finds that out by its own timeouts.
	Unreachable func(ctx context.Context) ([]string, error)

	CatchUpRate int64 // bytes per second to all followers that are not in sync; 0 = unlimited (RS-12)
}

// Node holds what all partition leaders on this node share: a link to each other node, the queue of proposed replica
// set changes, and the disk monitor.
type Node struct {
	opts         Options
	warn         *telemetry.Limiter
	changes      changes
	monitor      diskMonitor
	catchUpBytes prometheus.Counter
	replicaReads prometheus.Counter

	lastCommitMS atomic.Int64  // time of the last call to Working, in Unix ms
	seq          atomic.Uint64 // sequence number of the last RPC to followers

	mu             sync.Mutex // guards what follows
	links          map[string]*link
	throttledUntil time.Time // when the bytes sent so far will be within CatchUpRate

	ctx     context.Context // cancelled by Close
	stop    context.CancelFunc
	workers workers.Group
}

// New returns a Node. It starts no goroutine; goroutines run only while there is something to send or to lead.
func New(o Options) *Node {
	n := &Node{opts: o, warn: telemetry.NewLimiter(o.Clock, time.Minute), links: map[string]*link{}}
	n.monitor.leaders, n.monitor.declineUntil = map[*Leader]struct{}{}, map[model.PartitionKey]time.Time{}
	// Start above the previous process's sequence numbers. If the clock went back, followers reject requests until the
	// epoch change that follows every start (RS-3a).
	n.seq.Store(uint64(o.Clock.Now().UnixNano()))
	n.catchUpBytes = telemetry.Counter(o.Registry, "narad_move_bytes_total",
		"Bytes that this node sent to out-of-sync replicas, for moves and repairs.")
	n.replicaReads = telemetry.Counter(o.Registry, "narad_reads_from_copies_total",
		"Reads that another replica served because this node's log is damaged or unreadable there.")
	n.ctx, n.stop = context.WithCancel(context.Background())
	return n
}

// closeMax is how long Close waits. Only a read from a hung disk takes longer.
const closeMax = 5 * time.Second

// Close cancels all requests and waits for them. Callers of Lead must end their leaders themselves.
func (n *Node) Close() error {
	n.stop()
	if !clock.Within(n.opts.Clock, closeMax, n.workers.Close) {
		return errors.New("the disk is unresponsive; abandoning replication reads")
	}
	return nil
}

// NoteCommit records that this node is committing, which makes catch-up traffic slow down.
func (n *Node) NoteCommit() { n.lastCommitMS.Store(n.opts.Clock.Now().UnixMilli()) }

func (n *Node) working() bool {
	return n.opts.Clock.Now().UnixMilli()-n.lastCommitMS.Load() < time.Second.Milliseconds()
}

// InTouch reports whether this node has heard from the Raft leader recently. If not, the Raft leader considers it
// unreachable, and it would lose any leadership that it is given.
func (n *Node) InTouch() bool { return n.opts.InTouch() }

// link returns the link to a node, creating it if necessary.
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

// member looks up a cluster member by id.
func (n *Node) member(id string) (model.Member, bool) {
	for _, m := range n.opts.Metadata.Members() {
		if m.ID == id {
			return m, true
		}
	}
	return model.Member{}, false
}
