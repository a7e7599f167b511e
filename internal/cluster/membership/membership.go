package membership

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/config"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/workers"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/metastore"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// Self is this node's identity as other nodes know it.
type Self struct {
	ID       string
	APIAddr  string // host:port of its API and of its node RPC
	RaftAddr string // host:port others dial for its Raft
	Empty    bool   // the volume had no Raft state when the process started
	Topics   bool   // the data directory holds topic data, so without metadata the node must not bootstrap
	Identity peer.Identity
}

// Options configures a Membership.
type Options struct {
	Self  Self
	Peers []config.Peer // as configured; empty for a standalone node, which never joins
	// InitialMembers are the ids of the initial members, which bootstrap a cluster together once all of them have empty
	// volumes. If it is empty, every peer is an initial member.
	InitialMembers []string
	Store          *metastore.Store
	Client         Peers
	Users          access.Reader // used to check that a caller is an admin; nil if security is off

	FS      disk.FS       // if nil, this node's removal is not remembered across restarts
	DataDir string        // slash-separated
	Backlog func() uint64 // counts accepted messages not yet dispatched; called after Start; may be nil

	Clock    clock.Clock
	Logger   *slog.Logger
	Registry prometheus.Registerer // nil = unregistered

	pace pace // for tests; zero means the defaults
}

// Membership manages this node's membership in its cluster. All methods are safe for concurrent use.
type Membership struct {
	self     Self
	peers    []config.Peer
	founders []string
	store    *metastore.Store
	users    access.Reader // nil = security is off
	nodes    Peers
	clock    clock.Clock
	log      *slog.Logger
	pace     pace

	heartbeats *heartbeats // owned by the heartbeat's goroutine
	join       *joining    // owned by the join loop's goroutine
	leaving    *departures // owned by the decommission goroutine
	draining   atomic.Pointer[drainingView]
	removal    removal

	// configLock is held while this node, as the leader, changes the Raft configuration, so that what one decision
	// relied on is not changed by a concurrent one.
	configLock      chan struct{}
	refused         chan error // see Refused
	verifiedProcess sync.Map   // member id -> its only process (model.ID); see checkSingleProcess
	propagation     propagation
	background
}

// background holds the goroutines that Start starts and Close stops.
type background struct {
	ctx       context.Context
	cancel    context.CancelFunc
	startOnce sync.Once
	workers   workers.Group
}

// New returns a Membership. It does no background work until Start, but already serves Join, Register and Forget.
func New(o Options) *Membership {
	if o.pace == (pace{}) {
		o.pace = lifecyclePace()
	}
	m := &Membership{
		self: o.Self, peers: o.Peers, store: o.Store, users: o.Users, nodes: o.Client, clock: o.Clock, log: o.Logger, pace: o.pace,
		heartbeats: newHeartbeats(o.Self.ID, o.Clock, o.Logger, o.Registry), configLock: make(chan struct{}, 1),
		leaving:     newDepartures(o.Registry),
		refused:     make(chan error, 1),
		propagation: propagation{catchUpLock: make(chan struct{}, 1), waitLock: make(chan struct{}, 1)},
	}
	if m.founders = o.InitialMembers; len(m.founders) == 0 {
		for _, p := range o.Peers {
			m.founders = append(m.founders, p.ID)
		}
	}
	m.loadRemoval(o)
	m.join = &joining{m: m, client: newJoinClient(o.Client, o.Self, o.Logger, o.Clock)}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	return m
}

// Start starts the heartbeats, the decommission and catch-up loops and, on a node with peers, the join loop, which
// also asks for this node's promotion to voter. Close stops them.
func (m *Membership) Start() {
	m.startOnce.Do(func() {
		m.workers.Go(m.beat)
		m.workers.Go(func() { m.every(m.advanceDecommissions) })
		m.workers.Go(m.catchUpAfterSilences)
		if len(m.peers) > 0 {
			m.workers.Go(m.join.run)
		}
	})
}

// Refused delivers an error if the cluster rejects this process: another process runs under its id, or its volume was
// replaced and it has dispatched all its messages. The process must then exit.
func (m *Membership) Refused() <-chan error { return m.refused }

// refuse delivers err on the Refused channel, unless an earlier error is still pending.
func (m *Membership) refuse(err error) {
	select {
	case m.refused <- err:
	default:
	}
}

// Close stops the goroutines that Start started and waits for them. It is idempotent. Requests that are being served
// continue until their callers give up.
func (m *Membership) Close() error {
	m.cancel()
	m.workers.Close()
	return nil
}

// every calls f repeatedly, each time at the next clock-aligned multiple of the period that f returned. The alignment
// lets the heartbeats of all members share disk writes, as far as their clocks agree.
func (m *Membership) every(f func() time.Duration) {
	timer := m.clock.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-timer.C():
			timer.ResetAt(clock.NextBeat(m.clock, f()))
		case <-m.ctx.Done():
			return
		}
	}
}

// Hint returns the id and API address of the leader as this node knows it. The API address also serves node RPC.
// Either value is "" if it is unknown.
func (m *Membership) Hint() (id, apiAddr string) {
	id, _ = m.store.Leader()
	return id, m.apiAddr(id)
}

// apiAddr returns a node's API address from its member record, or else from the configured peers.
func (m *Membership) apiAddr(id string) string {
	if id == m.self.ID {
		return m.self.APIAddr
	}
	if r := m.record(id); r != nil {
		return r.Addr
	}
	for _, p := range m.peers {
		if p.ID == id {
			return p.APIAddr
		}
	}
	return ""
}

// record returns a member's record from the local metadata, or nil if there is none. The record is shared and must
// not be modified.
func (m *Membership) record(id string) *model.Member {
	members := m.store.Members()
	for i := range members {
		if members[i].ID == id {
			return &members[i]
		}
	}
	return nil
}

// Register stores a member's heartbeat, on the leader, with a timestamp from this node's clock. It returns
// model.ErrMemberRemoved for a tombstoned id, model.ErrOtherCluster for a node of another cluster, and
// model.ErrMemberRuns for a second process of a running node.
func (m *Membership) Register(ctx context.Context, r peer.MemberReport) error {
	switch {
	case !peer.Dialable(r.APIAddr):
		return fmt.Errorf("%w: API address %q of member %q cannot be dialled", model.ErrInvalid, r.APIAddr, r.ID)
	case r.ID == m.self.ID && m.store.IsLeader() && r.Process.IsZero():
		return fmt.Errorf("%w: %q is the id of the raft leader at %s", model.ErrConflict, r.ID, m.self.APIAddr)
	}
	if err := m.checkVolume(r.ID, r.Instance); err != nil {
		return err
	}
	if err := m.checkNotSelf(r.ID, r.APIAddr, r.Identity); err != nil {
		return err
	}
	if err := m.checkSingleProcess(ctx, r.ID, r.APIAddr, r.Identity); err != nil {
		return err
	}
	if old := m.record(r.ID); old != nil && old.Instance.Differs(r.Instance) {
		m.log.Warn("member rejoined with a different data directory", "component", "audit", "member", r.ID, "addr", r.APIAddr,
			"instance", r.Instance, "before", old.Instance)
	}
	err := m.store.Propose(ctx, catalog.RegisterMember{
		ID: r.ID, Addr: r.APIAddr, RaftAddr: r.RaftAddr, At: m.clock.Now().UnixMilli(), Build: r.Build, EntryTypes: r.EntryTypes,
		Cluster: r.Cluster, Instance: r.Instance, Zone: r.Zone, Secured: r.Secured,
	})
	return err
}

// withConfigLock runs f while no other configuration change is being decided on this node.
func (m *Membership) withConfigLock(ctx context.Context, f func() error) error {
	select {
	case m.configLock <- struct{}{}:
		defer func() { <-m.configLock }()
		return f()
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", model.ErrUnavailable, ctx.Err())
	}
}
