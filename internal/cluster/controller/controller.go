// Package controller performs the duties of the Raft leader. It assigns partitions to members, fails over the
// partitions of unreachable members, plans replica moves, marks members dead, and prunes assignment rows that belong
// to no partition. It runs on every node but acts only on the Raft leader.
//
// # The loop
//
// On the Raft leader the loop polls every 250 ms. A term begins with a Raft barrier, and the member table is read
// only after it, because until then the state machine may lack heartbeats that earlier leaders committed. Every 10 s
// a tick marks members dead, looks for stuck replicas, and runs the sweep, which assigns partitions that have no
// leader. The sweep also runs soon after members become alive: once every voter is alive, or 1 s after the last one
// arrived. Orphan rows are pruned at the start of a term and at every 6th tick.
//
// # Marking members dead
//
// A heartbeat's timestamp may come from another node's clock, so the loop does not compare it with its own. It
// measures, on its monotonic clock, how long it has run in this term without seeing the member's heartbeat change. A
// gap between two polls counts for at most 1 s. Members are therefore not blamed for heartbeats that went unrecorded
// under an earlier leader, without a leader, or while this process was paused. The leader never marks itself dead. If
// a pass would leave fewer than a quorum of voters alive, a circuit breaker marks none of them: this node could not
// lead if they were down, so the fault must be in the delivery of their heartbeats.
//
// # Failover
//
// Each poll also checks which members respond to Raft's heartbeats. A member that has not responded for 3 s loses the
// leadership of every partition that another replica may lead (RS-7). The same clock measures this time, from the
// start of the term at the earliest (silentBefore has the exception). A node that hears from no majority of the
// voters declares nobody unreachable. Each successor first confirms which volume (data directory) it has. All
// partitions of a member fail over in one Raft entry, or in a few. A member that reports that its metadata replica is
// stalled serves nothing (RS-8), so it also counts as unreachable, and the planner eventually treats it as dead.
//
// # Placement and planning
//
// Topic creation and the sweep give partitions their first leaders ("owners" in the metadata) under the assignment
// lock; see Place. After that, the planner decides which members should hold the replicas. It runs after each change
// of topics or members, at most once a second. It only writes target replica sets: the partition leaders carry them
// out, and no list of moves is stored. Messages whose only replica is on a dead member's disk stay unavailable until
// that member returns.
//
//	spread.go        places the replicas of a new topic
//	plan.go          repairs the replica set of each partition
//	balance.go       balances replicas and leaders across members
//	antiaffinity.go  keeps child partitions off their parents' members
//	stuck.go         replaces replicas that make no progress
package controller

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/semaphore"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/metastore"
)

// Store is what the controller needs of the metastore.
type Store interface {
	// LeaderTerm returns the Raft term in which this node accepts writes, or 0 if it accepts none.
	LeaderTerm() uint64
	// AwaitElection blocks until this node may have begun a term, and then returns true. It returns false immediately
	// if the node is already the leader.
	AwaitElection(ctx context.Context) bool
	// Barrier returns once the local replica has applied everything committed before the call. It waits at most 5 s.
	Barrier(ctx context.Context) error
	// Propose commits a change if this node is the Raft leader. It never forwards the change.
	Propose(ctx context.Context, c catalog.Command) error
	// Applies returns nil if every member can apply the command's entry type.
	Applies(c catalog.Command) error

	// LastResponse returns when a server last responded to a Raft heartbeat, or zero if it never has.
	LastResponse(id string) time.Time
	// ReportsStalled reports whether the server said in that response that its metadata replica has long been stalled.
	ReportsStalled(id string) bool
	// Predecessor returns the previous Raft leader, how long this node has not heard from it, and how long no node
	// has.
	Predecessor() (id string, unheard, unheardByAll time.Duration)

	Members() []model.Member
	Servers() []metastore.Server
	Version(d catalog.Domain) uint64
	Topic(name string) (*model.TopicView, bool)
	Range(f func(*model.TopicView) bool)
	OwnedPartitions(member string) int
	// HeldCopies counts the partitions of which a member is the leader or is meant to be a follower.
	HeldCopies(member string) int
	OrphanPlacements(limit int) ([]model.PartitionKey, error)
}

// Options configures a Controller.
type Options struct {
	Store    Store
	Self     string // this node's member id
	Clock    clock.Clock
	Logger   *slog.Logger
	Registry prometheus.Registerer // nil = unregistered
	// VolumeOf asks the node at an address for the id of its data directory.
	VolumeOf func(ctx context.Context, addr string) (model.ID, error)
	// StuckOf asks a partition's leader which members' replicas make no progress. It returns none if the leader does
	// not respond. The call may outlast its context and Close, because nothing waits for it.
	StuckOf func(ctx context.Context, key model.PartitionKey) []string
	// ManualBalance makes rebalancing moves start only through Rebalance (RS-14a).
	ManualBalance bool
}

// Controller performs the Raft leader's duties on one node. Place is safe for concurrent use.
type Controller struct {
	store        Store
	self         string
	clock        clock.Clock
	log          *slog.Logger
	metrics      *metrics
	manual       bool // see Options.ManualBalance
	volumeOf     func(ctx context.Context, addr string) (model.ID, error)
	stuckQueries *stuckQueries
	assign       *semaphore.Weighted // the assignment lock, see Place
	termLock     *semaphore.Weighted // held by each poll and by any other user of term
	term         *leaderTerm         // nil while not the leader; guarded by termLock

	mu      sync.Mutex       // guards pending and forming
	pending map[string]share // by member id: placements that are chosen but not yet applied
	forming time.Time        // when the cluster was first seen forming; zero if it is not forming

	quit      context.Context // done once Close is called
	stop      context.CancelFunc
	startOnce sync.Once
	loop      sync.WaitGroup
}

// New returns a controller that does nothing until Start is called.
func New(o Options) *Controller {
	quit, stop := context.WithCancel(context.Background())
	return &Controller{
		store: o.Store, self: o.Self, clock: o.Clock, log: o.Logger, metrics: newMetrics(o.Registry), volumeOf: o.VolumeOf,
		assign: semaphore.NewWeighted(assignWhole), termLock: semaphore.NewWeighted(1), pending: map[string]share{}, quit: quit, stop: stop,
		manual: o.ManualBalance, stuckQueries: &stuckQueries{stuckOf: o.StuckOf, waiting: map[model.PartitionKey]string{}},
	}
}

// Start starts the controller loop. Further calls do nothing.
func (c *Controller) Start() {
	c.startOnce.Do(func() { c.loop.Go(c.run) })
}

// Close stops the loop and waits for it. Topic creations that are waiting for a forming cluster continue immediately.
// Close is idempotent.
func (c *Controller) Close() error {
	c.startOnce.Do(func() {}) // prevents a later Start
	c.stop()
	c.loop.Wait()
	return nil
}

// run polls until Close. On a follower it sleeps until the node is elected.
func (c *Controller) run() {
	for {
		if leads := c.poll(c.quit); !leads && c.store.AwaitElection(c.quit) {
			continue
		}
		if !clock.SleepUntil(c.quit, c.clock, clock.NextBeat(c.clock, watchEvery)) {
			return
		}
	}
}
