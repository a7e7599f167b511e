// Package controller does the leader's duties: it places partitions, gives those of silent
// members another leader, moves copies to where they should be, marks silent members dead,
// and prunes assignment rows that belong to no partition. It runs on every node and acts on
// the one that leads.
//
// # A term
//
// The membership watch looks every 250 ms, on the leader. A term begins with a Raft barrier: only
// behind it is the member table read, for until then the state machine may lack
// heartbeats that earlier leaders committed. Every 10 s comes a tick: dead marking,
// then the sweep that places partitions without owner. The sweep also runs soon after
// members turn alive: when every voter is, or 1 s after the last one arrived. Rows of
// no partition are pruned when a term begins and at every 6th tick.
//
// # Silence
//
// The time of a heartbeat is another clock's. What is judged is how long this loop has
// run in its term without seeing a member's heartbeat change, on its own monotonic
// clock; a stretch in which the loop did not get to look counts for 1 s at most. So
// nothing an earlier leader, a leaderless cluster or a stopped process left unstamped
// is held against anybody. The leader never judges itself. A pass that would leave
// fewer than a quorum of the voters alive marks none of them: this node would not lead
// if they were down, so what fails is how their heartbeats get here.
//
// # Takeovers
//
// Each look also asks who answers Raft's heartbeats. Whoever has not for 3 s leads no
// partition any more that another copy may lead (RS-7). The same clock judges it, from the
// beginning of the term at the earliest, and nobody is silent to a node that hears from
// fewer than most voters. Whoever is to take over says first which volume it has. All partitions
// of a member change hands in one entry, or a few. One that answers that its replica stands still
// serves nothing (RS-8): it is silent too, and to the planner dead in time.
//
// # Owners and copies
//
// Creates and the sweep give partitions their first owners, under the assignment lock, see
// Place. From then on the planner says which members are meant to have copies: after each
// change of topics or members, once a second at most. It writes wishes; the leaders of the
// partitions fulfil them, and nobody keeps a list of moves. spread.go has how the copies of a
// new topic are spread, plan.go has what a partition
// needs, balance.go what the members need, apart.go how children stay off their parents' members,
// stuck.go what becomes of copies that do not come about.
// Messages whose only copy is on a dead member's disk wait for it.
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
	// LeaderTerm is the term in which this node takes writes, 0 = none.
	LeaderTerm() uint64
	// AwaitElection is true once this node may have begun a term; false at once if it has been elected already.
	AwaitElection(ctx context.Context) bool
	// Barrier returns once the replica holds everything committed before; at most 5 s.
	Barrier(ctx context.Context) error
	// Propose commits a change on this node, as the leader, or not at all.
	Propose(ctx context.Context, c catalog.Command) error
	// Applies is nil when every member applies the entry type of a command.
	Applies(c catalog.Command) error

	// LastAnswer is when a server last answered a heartbeat of Raft, zero when it never has.
	LastAnswer(id string) time.Time
	// Stands reports whether it said then that its replica has stood still for long.
	Stands(id string) bool
	// Predecessor is who led before this node, and for how long neither this node nor any has heard it.
	Predecessor() (id string, unheard, unheardByAll time.Duration)

	Members() []model.Member
	Servers() []metastore.Server
	Version(d catalog.Domain) uint64
	Topic(name string) (*model.TopicView, bool)
	Range(f func(*model.TopicView) bool)
	OwnedPartitions(member string) int
	// HeldCopies counts the partitions a member owns and those it is to hold another copy of.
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
	// VolumeOf asks the node at an address which data directory it has.
	VolumeOf func(ctx context.Context, addr string) (model.ID, error)
	// StuckOf asks the leader of a partition whose copies get no further; nobody's, if it does not answer.
	// It may outlast its context, and Close: nobody waits for it.
	StuckOf func(ctx context.Context, key model.PartitionKey) []string
	// ManualBalance leaves moves for the sake of balance to Rebalance (RS-14a).
	ManualBalance bool
}

// Controller does the leader's duties on one node. Place is safe for concurrent use.
type Controller struct {
	store    Store
	self     string
	clock    clock.Clock
	log      *slog.Logger
	metrics  *metrics
	manual   bool // see Options.ManualBalance
	volumeOf func(ctx context.Context, addr string) (model.ID, error)
	askers   *askers
	assign   *semaphore.Weighted // the assignment lock, see Place
	turn     *semaphore.Weighted // held by each look, and by who else needs the term
	term     *leaderTerm         // nil while not leading; of who has the turn

	mu      sync.Mutex       // guards pending and forming
	pending map[string]share // member id -> what was chosen for it and is not yet applied
	forming time.Time        // when the cluster was first seen forming; zero = it is not

	quit      context.Context // done once Close is called
	stop      context.CancelFunc
	startOnce sync.Once
	loop      sync.WaitGroup
}

// New returns a controller; Start has it act.
func New(o Options) *Controller {
	quit, stop := context.WithCancel(context.Background())
	return &Controller{
		store: o.Store, self: o.Self, clock: o.Clock, log: o.Logger, metrics: newMetrics(o.Registry), volumeOf: o.VolumeOf,
		assign: semaphore.NewWeighted(assignWhole), turn: semaphore.NewWeighted(1), pending: map[string]share{}, quit: quit, stop: stop,
		manual: o.ManualBalance, askers: &askers{stuckOf: o.StuckOf, waiting: map[model.PartitionKey]string{}},
	}
}

// Start begins the membership watch. Calling it again does nothing.
func (c *Controller) Start() {
	c.startOnce.Do(func() { c.loop.Go(c.run) })
}

// Close ends the watch and waits for it; creates that wait for a forming cluster go on
// at once. It is idempotent.
func (c *Controller) Close() error {
	c.startOnce.Do(func() {}) // nothing starts after it
	c.stop()
	c.loop.Wait()
	return nil
}

// run looks until Close. On a node that does not lead there is nothing to look at.
func (c *Controller) run() {
	for {
		if leads := c.look(c.quit); !leads && c.store.AwaitElection(c.quit) {
			continue
		}
		if !clock.SleepUntil(c.quit, c.clock, clock.NextBeat(c.clock, watchEvery)) {
			return
		}
	}
}
