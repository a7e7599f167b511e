package raftnet

import (
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
)

const (
	ioTimeout        = 10 * time.Second // of a dial, and of a request
	idleConnsPerPeer = 3
	refusedLineEvery = time.Minute // between log lines about one server's rejected requests
)

// Options configures a Transport.
type Options struct {
	NodeID    string            // Raft server id
	BindAddr  string            // host:port to listen on
	Advertise string            // host:port peers dial; "" = the bound address
	Peers     map[string]string // configured addresses by server id; tried before the recorded ones
	TLS       *TLS              // nil = plaintext

	Cluster func() model.ID         // the cluster id in the metadata replica
	Shows   func(index uint64) bool // whether the replica has applied all commits up to index

	Clock   clock.Clock
	Logger  *slog.Logger
	RaftLog hclog.Logger

	Dial func(addr string, timeout time.Duration) (net.Conn, error) // nil = TCP; for tests
}

// Transport is a node's Raft transport.
type Transport struct {
	*raft.NetworkTransport
	stream   *stream
	nodeID   string
	cluster  func() model.ID // the cluster id in the metadata replica
	mayVote  atomic.Bool
	withheld time.Duration // see WithholdVotes
	clock    clock.Clock
	log      *slog.Logger
	refused  *telemetry.Limiter // rate-limits log lines per server
	contact  Contact
	pacer    *pacer
	received chan raft.RPC // for Raft

	logWrite     writeTimer
	replicaWrite writeTimer
	leaderCommit atomic.Uint64          // highest commit index a leader told this node
	called       atomic.Pointer[Caller] // the last one; nil = none
	followed     atomic.Pointer[Leader] // nil = none

	quit      chan struct{}
	closeOnce sync.Once
	closeErr  error
	wg        sync.WaitGroup

	mu         sync.Mutex // guards all below
	heartbeats map[raft.ServerID]heartbeats
	committed  entryID                // the newest entry passed to this node's state machine
	pipelines  map[*pipeline]struct{} // open
	closed     bool                   // no more pipelines or heartbeats
}

// Listen opens Raft's port. Requests wait until Start.
func Listen(o Options) (*Transport, error) {
	s, err := newStream(o)
	if err != nil {
		return nil, err
	}
	t := newTransport(o)
	t.stream, s.confirm = s, t.Confirm
	t.NetworkTransport = raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: s, MaxPool: idleConnsPerPeer, Timeout: ioTimeout, Logger: o.RaftLog,
	})
	return t, nil
}

func newTransport(o Options) *Transport {
	return &Transport{
		nodeID: o.NodeID, cluster: o.Cluster, clock: o.Clock, log: o.Logger, refused: telemetry.NewLimiter(o.Clock, refusedLineEvery),
		contact: Contact{clock: o.Clock, start: o.Clock.Now(), hasApplied: o.Shows, silent: make(chan struct{}, 1)}, received: make(chan raft.RPC), quit: make(chan struct{}),
		heartbeats: map[raft.ServerID]heartbeats{}, pipelines: map[*pipeline]struct{}{}, pacer: newPacer(o.Clock),
	}
}

// Start lets requests reach Raft.
func (t *Transport) Start(r *raft.Raft) {
	t.stream.raft.Store(r)
	t.wg.Go(t.receive)
	t.wg.Go(func() { t.pacer.run(r) })
	if secure := t.stream.tls; secure != nil {
		t.wg.Go(func() { secure.watchCertificates(t.clock, t.log, t.quit) })
	}
}

// receive passes requests to Raft. Heartbeats bypass it; see SetHeartbeatHandler.
func (t *Transport) receive() {
	for {
		select {
		case rpc := <-t.NetworkTransport.Consumer():
			if t.intercept(rpc) {
				continue
			}
			t.observe(rpc.Command)
			limitCommit(rpc.Command)
			select {
			case t.received <- rpc:
			case <-t.quit:
				return
			}
		case <-t.quit:
			return
		}
	}
}

// observe raises leaderCommit before Raft sees the index, so that this node never counts as current
// while Raft knows of more. Only receive calls it.
func (t *Transport) observe(command any) {
	request, ok := command.(*raft.AppendEntriesRequest)
	if !ok {
		return
	}
	t.followed.Store(&Leader{string(request.ID), t.clock.Now()})
	if request.LeaderCommitIndex > t.leaderCommit.Load() {
		t.leaderCommit.Store(request.LeaderCommitIndex)
	}
	t.contact.noteCommit(t.leaderCommit.Load())
}

// limitCommit caps a request's commit index at the request's last entry, as the Raft paper
// specifies. The library commits up to the end of the follower's log, which may still hold entries
// of a deposed leader. The follower would then apply entries that the cluster never committed.
func limitCommit(command any) {
	if r, ok := command.(*raft.AppendEntriesRequest); ok {
		r.LeaderCommitIndex = min(r.LeaderCommitIndex, r.PrevLogEntry+uint64(len(r.Entries)))
	}
}

// Consumer implements raft.Transport.
func (t *Transport) Consumer() <-chan raft.RPC { return t.received }

// SetHeartbeatHandler implements raft.Transport.
func (t *Transport) SetHeartbeatHandler(handle func(raft.RPC)) {
	t.NetworkTransport.SetHeartbeatHandler(func(rpc raft.RPC) {
		if !t.beginHeartbeat() {
			rpc.Respond(nil, raft.ErrTransportShutdown)
			return
		}
		defer t.wg.Done()
		if !t.intercept(rpc) {
			t.observeHeartbeat(rpc.Command)
			t.answerHeartbeat(rpc, handle)
		}
	})
}

// beginHeartbeat makes Close wait for a heartbeat, or returns false if the transport is closed.
// Raft handles a heartbeat on its connection's goroutine, which its shutdown does not wait for, and
// panics if it cannot store a new term.
func (t *Transport) beginHeartbeat() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.closed {
		t.wg.Add(1)
	}
	return !t.closed
}

// LeaderCommit is the highest commit index that a leader told this node.
func (t *Transport) LeaderCommit() uint64 { return t.leaderCommit.Load() }

// Contact returns the record of this node's contact with other nodes.
func (t *Transport) Contact() *Contact { return &t.contact }

// Listening is the host:port the listener is bound to; peers dial LocalAddr.
func (t *Transport) Listening() string { return t.stream.Listener.Addr().String() }

// Disconnect permanently closes every connection that this node dialled. That ends Raft's pending
// requests, so an unreachable or stopped peer does not delay a shutdown.
func (t *Transport) Disconnect() {
	t.closePipelines()
	t.stream.closeDialled()
	t.pacer.stop()
}

// Close implements raft.WithClose.
func (t *Transport) Close() error {
	t.closeOnce.Do(func() {
		close(t.quit)
		t.pacer.stop()
		t.closePipelines()
		t.closeErr = t.NetworkTransport.Close()
		t.CloseStreams()
		t.wg.Wait()
	})
	return t.closeErr
}
