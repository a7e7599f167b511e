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
	refusedLineEvery = time.Minute // per server whose requests are refused
)

// Options configures a Transport.
type Options struct {
	NodeID    string            // Raft server id
	BindAddr  string            // host:port to listen on
	Advertise string            // host:port peers dial; "" = the bound address
	Peers     map[string]string // addresses of other servers by id, as configured now; they come before the recorded ones
	TLS       *TLS              // nil = plaintext

	Cluster func() model.ID         // that the replica shows
	Shows   func(index uint64) bool // whether the replica shows all that was committed up to there

	Clock   clock.Clock
	Logger  *slog.Logger
	RaftLog hclog.Logger

	Dial func(addr string, timeout time.Duration) (net.Conn, error) // nil = TCP; for tests
}

// Transport is Raft's transport of one node.
type Transport struct {
	*raft.NetworkTransport
	stream   *stream
	nodeID   string
	cluster  func() model.ID // that the replica shows
	mayVote  atomic.Bool
	withheld time.Duration // see WithholdVotes
	clock    clock.Clock
	log      *slog.Logger
	refused  *telemetry.Limiter // lines, by server
	contact  Contact
	pace     *pace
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
	committed  entryID                // newest one that was handed to this node's state machine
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
		contact: Contact{clock: o.Clock, start: o.Clock.Now(), shows: o.Shows, silent: make(chan struct{}, 1)}, received: make(chan raft.RPC), quit: make(chan struct{}),
		heartbeats: map[raft.ServerID]heartbeats{}, pipelines: map[*pipeline]struct{}{}, pace: newPace(o.Clock),
	}
}

// Start lets requests reach Raft.
func (t *Transport) Start(r *raft.Raft) {
	t.stream.raft.Store(r)
	t.wg.Go(t.receive)
	t.wg.Go(func() { t.pace.run(r) })
	if secure := t.stream.tls; secure != nil {
		t.wg.Go(func() { secure.watchCertificates(t.clock, t.log, t.quit) })
	}
}

// receive hands requests on to Raft. Heartbeats do not come this way.
func (t *Transport) receive() {
	for {
		select {
		case rpc := <-t.NetworkTransport.Consumer():
			if t.refuse(rpc) {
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
	t.contact.told(t.leaderCommit.Load())
}

// limitCommit has a request commit nothing past its own end, as the Raft paper says. The library
// commits up to the end of the follower's log, where entries of a deposed leader may lie that the
// request has not replaced yet: the follower would apply what the cluster never committed.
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
		if !t.enter() {
			rpc.Respond(nil, raft.ErrTransportShutdown)
			return
		}
		defer t.wg.Done()
		if !t.refuse(rpc) {
			t.observeHeartbeat(rpc.Command)
			t.answerHeartbeat(rpc, handle)
		}
	})
}

// enter has Close wait for a heartbeat; false = too late. Raft handles it on the goroutine of its
// connection, which no shutdown waits for, and panics if it cannot store a new term.
func (t *Transport) enter() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.closed {
		t.wg.Add(1)
	}
	return !t.closed
}

// LeaderCommit is the highest commit index that a leader told this node.
func (t *Transport) LeaderCommit() uint64 { return t.leaderCommit.Load() }

// Contact is this node's with the others.
func (t *Transport) Contact() *Contact { return &t.contact }

// Listening is the host:port the listener is bound to; peers dial LocalAddr.
func (t *Transport) Listening() string { return t.stream.Listener.Addr().String() }

// Disconnect closes, for good, every connection this node dialled. What Raft waits for then, it
// stops waiting for: a peer that is cut off, or was stopped, costs a shutdown nothing.
func (t *Transport) Disconnect() {
	t.closePipelines()
	t.stream.closeDialled()
	t.pace.end()
}

// Close implements raft.WithClose.
func (t *Transport) Close() error {
	t.closeOnce.Do(func() {
		close(t.quit)
		t.pace.end()
		t.closePipelines()
		t.closeErr = t.NetworkTransport.Close()
		t.CloseStreams()
		t.wg.Wait()
	})
	return t.closeErr
}
