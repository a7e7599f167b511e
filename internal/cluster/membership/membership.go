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

// Self is this node as others know it.
type Self struct {
	ID       string
	APIAddr  string // host:port of its API and of its node RPC
	RaftAddr string // host:port others dial for its Raft
	Empty    bool   // the volume had no Raft state when the process started
	Topics   bool   // the data directory holds data of topics: without metadata it begins no cluster
	Identity peer.Identity
}

// Options configures a Membership.
type Options struct {
	Self  Self
	Peers []config.Peer // as configured; none = a node of its own, which never joins
	// Founders are the ids of the initial members, which begin a cluster together once all
	// have empty volumes; none = every peer.
	Founders []string
	Store    *metastore.Store
	Client   Peers
	Users    access.Reader // who may forget a server; nil = security is off

	FS      disk.FS       // nil = that this node was removed is forgotten at its end
	DataDir string        // with slashes
	Backlog func() uint64 // messages it has accepted and not handed on, asked after Start; nil = none

	Clock    clock.Clock
	Logger   *slog.Logger
	Registry prometheus.Registerer // nil = unregistered

	pace pace // zero = the lifecycle's; for tests
}

// Membership is the node's part in its cluster. All methods are safe for concurrent use.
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
	leaving    *departures // owned by the goroutine that sees members off
	draining   atomic.Pointer[drainingView]
	removal    removal

	// deciding is held while this node, as the leader, changes the configuration: what
	// one decision counted on must still hold when the next is taken.
	deciding  chan struct{}
	refused   chan error // see Refused
	passed    sync.Map   // member id -> process (model.ID) that is known to be the only one; see vacant
	spreading spreading
	background
}

// background is what Start begins and Close ends.
type background struct {
	ctx       context.Context
	cancel    context.CancelFunc
	startOnce sync.Once
	workers   workers.Group
}

// New returns a membership that does nothing until Start, but serves others: Join,
// Register and Forget.
func New(o Options) *Membership {
	if o.pace == (pace{}) {
		o.pace = lifecyclePace()
	}
	m := &Membership{
		self: o.Self, peers: o.Peers, store: o.Store, users: o.Users, nodes: o.Client, clock: o.Clock, log: o.Logger, pace: o.pace,
		heartbeats: newHeartbeats(o.Self.ID, o.Clock, o.Logger, o.Registry), deciding: make(chan struct{}, 1),
		leaving:   newDepartures(o.Registry),
		refused:   make(chan error, 1),
		spreading: spreading{catching: make(chan struct{}, 1), turn: make(chan struct{}, 1)},
	}
	if m.founders = o.Founders; len(m.founders) == 0 {
		for _, p := range o.Peers {
			m.founders = append(m.founders, p.ID)
		}
	}
	m.recallRemoval(o)
	m.join = &joining{m: m, client: newJoinClient(o.Client, o.Self, o.Logger, o.Clock)}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	return m
}

// Start begins the heartbeats and, on a node with peers, the join loop, which also asks
// for this node's vote. Close ends them.
func (m *Membership) Start() {
	m.startOnce.Do(func() {
		m.workers.Go(m.beat)
		m.workers.Go(func() { m.every(m.seeOffAll) })
		m.workers.Go(m.catchUpAfterSilences)
		if len(m.peers) > 0 {
			m.workers.Go(m.join.run)
		}
	})
}

// Refused yields why this process must not be a member, if the leader says so: another one
// runs under its id, or its data directory is of another cluster. It must then end.
func (m *Membership) Refused() <-chan error { return m.refused }

// refuse hands the first such word on.
func (m *Membership) refuse(err error) {
	select {
	case m.refused <- err:
	default:
	}
}

// Close ends what Start began, and waits for it. It is idempotent. What is served goes
// on until its callers leave.
func (m *Membership) Close() error {
	m.cancel()
	m.workers.Close()
	return nil
}

// every calls f, again and again, each time at the next beat of the period it returned: so the
// heartbeats of all members share their writes, as far as their clocks agree.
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

// Hint is the leader as this node knows it: its id, and the address of its API, which
// is that of its node RPC too. Either is "" when unknown.
func (m *Membership) Hint() (id, apiAddr string) {
	id, _ = m.store.Leader()
	return id, m.apiAddr(id)
}

// apiAddr is where a node answers, by its member record or by the configuration.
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

// record is a member's record on this replica, nil when there is none. It is shared.
func (m *Membership) record(id string) *model.Member {
	members := m.store.Members()
	for i := range members {
		if members[i].ID == id {
			return &members[i]
		}
	}
	return nil
}

// Register stores a member's heartbeat, as the leader, stamped with this node's clock.
// A tombstoned id is refused with model.ErrMemberRemoved, one of another cluster with
// model.ErrOtherCluster, and a second process of a running node with model.ErrMemberRuns.
func (m *Membership) Register(ctx context.Context, r peer.MemberReport) error {
	switch {
	case !peer.Dialable(r.APIAddr):
		return fmt.Errorf("%w: API address %q of member %q cannot be dialled", model.ErrInvalid, r.APIAddr, r.ID)
	case r.ID == m.self.ID && m.store.IsLeader() && r.Process.IsZero():
		return fmt.Errorf("%w: %q is the id of the node that leads, at %s", model.ErrConflict, r.ID, m.self.APIAddr)
	}
	if err := m.checkVolume(r.ID, r.Instance); err != nil {
		return err
	}
	if err := m.isSelf(r.ID, r.APIAddr, r.Identity); err != nil {
		return err
	}
	if err := m.vacant(ctx, r.ID, r.APIAddr, r.Identity); err != nil {
		return err
	}
	if old := m.record(r.ID); old != nil && old.Instance.Differs(r.Instance) {
		m.log.Warn("member comes back with another data directory", "component", "audit", "member", r.ID, "addr", r.APIAddr,
			"instance", r.Instance, "before", old.Instance)
	}
	err := m.store.Propose(ctx, catalog.RegisterMember{
		ID: r.ID, Addr: r.APIAddr, RaftAddr: r.RaftAddr, At: m.clock.Now().UnixMilli(), Build: r.Build, EntryTypes: r.EntryTypes,
		Cluster: r.Cluster, Instance: r.Instance, Zone: r.Zone, Secured: r.Secured,
	})
	return err
}

// decide runs f while no other change of the configuration is decided here.
func (m *Membership) decide(ctx context.Context, f func() error) error {
	select {
	case m.deciding <- struct{}{}:
		defer func() { <-m.deciding }()
		return f()
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", model.ErrUnavailable, ctx.Err())
	}
}
