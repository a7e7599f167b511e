// Package node puts the parts of a node together: in which order they start, in which they
// stop, and what each asks of the others. What a part does is in its own package.
package node

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/narad-mq/narad/internal/api/httpapi"
	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/config"
	"github.com/narad-mq/narad/internal/base/memory"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/cluster/controller"
	"github.com/narad-mq/narad/internal/cluster/membership"
	"github.com/narad-mq/narad/internal/cluster/metastore"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/node/backup"
	"github.com/narad-mq/narad/internal/queue/broker"
	"github.com/narad-mq/narad/internal/queue/fanout"
	"github.com/narad-mq/narad/internal/queue/ingress"
	"github.com/narad-mq/narad/internal/queue/reclaim"
	"github.com/narad-mq/narad/internal/queue/replica"
	"github.com/narad-mq/narad/internal/queue/router"
	"github.com/narad-mq/narad/internal/remote/remote"
	"github.com/narad-mq/narad/internal/service/users"
	"github.com/narad-mq/narad/internal/storage/identity"
)

// Secrets are no settings: nothing keeps them, and nothing shows them.
type Secrets struct {
	Cluster       string // what nodes prove to each other; "" = none given
	AdminPassword string // root's first; "" = one is made up

	PreviousCluster string // the Cluster before this one: it opens passwords of remotes, and proves nothing
	madeUp          bool   // Cluster is of this process alone
}

// Build names the program that runs.
type Build struct{ Version, Commit string }

// Node is a node that runs. A part is nil until its step of Start has opened it.
type Node struct {
	cfg     config.Config
	secrets Secrets
	build   Build
	log     *slog.Logger
	clk     clock.Clock
	reg     *prometheus.Registry
	memory  memory.Budget
	began   time.Time
	failed  chan error // why the node cannot go on; see fail

	dir  identity.Identity // of the data directory; learn changes what is on disk alone
	self membership.Self

	api       *httpapi.API
	listeners *listeners
	rpcServer *noderpc.Server
	rpcClient *noderpc.Client
	peers     *peer.Client

	store    *metastore.Store
	replica  rpcReplica // the same store, for what asks before there is one
	members  *membership.Membership
	owners   *router.Table
	auth     *access.Authenticator
	remotes  *remote.Registry
	security security
	seeder   *users.Seeder // nil with security off
	lastLogs lastLogs      // of membership and metastore

	copies     *replica.Node // of the partitions this node leads
	broker     *broker.Broker
	reclaimer  *reclaim.Reclaimer
	fanout     *fanout.Engine
	ingress    *ingress.Ingress
	controller *controller.Controller
	purges     *reclaim.Broadcast // of deletes, to the other nodes
	router     *router.Router
	backups    *backup.Service
	poller     *telemetry.Poller // reads what a sick volume may hang on

	raising       chan struct{} // held by the one request that raises the data format
	stopFollowing func()        // ends followFormat and waits for it; nil if nothing runs

	heir atomic.Uint64 // whose turn it is, see handOn

	recovered    atomic.Bool // this node serves the partitions it owns
	stopRecovery func()      // and waits for it
	catchUp      *catchUp    // set before recovered
}

// Start brings a node up with settings that were validated, on a data directory that Lock has taken.
// When it fails, or ctx ends first, what was opened is closed again.
func Start(ctx context.Context, cfg config.Config, secrets Secrets, build Build, log *slog.Logger) (*Node, error) {
	n := &Node{
		cfg: cfg, secrets: secrets, build: build, log: log, clk: clock.Real(), reg: prometheus.NewRegistry(),
		memory: memory.NewBudget(memory.Limit()), failed: make(chan error, 1),
	}
	n.began = n.clk.Now()
	for _, step := range []func(context.Context) error{
		n.takeDataDir,    // before anything reads or writes data: whose it is
		n.openFormatMark, // before other nodes can send data
		n.listen,         // health answers from here on, so that liveness never waits for a recovery
		n.openClient,     // before the metastore: an empty node asks its peers whether there is a cluster
		n.introduce,      // before the metastore: a second process of a running node must not take part
		n.openMetastore,  // everything below asks it who owns what
		n.followFormat,   // before anything writes messages
		n.askSecurity,    // before anything is served
		n.openMembership, // as early as it can: others may be waiting for this node's answer
		n.openAccess,     // users are in the metastore; a first one is made in the background
		n.openRemotes,    // before whatever sends to them
		n.openBroker,     // before whatever brings records to it
		n.openRouter,     // before fan-out and ingress: it knows whom to bring records to
		n.openIngress,    // it dispatches what the WAL still holds as soon as owners are known
		n.openFanout,     // after ingress, which knows what room there is for copies; before the routes: they list its children
		n.openRoutes,     // from here on the node answers requests
		n.join,           // after the routes: once a member, others send it work
		n.recoverOwned,   // last: it may wait for a leader, and produces must not wait with it
	} {
		if err := step(ctx); err != nil {
			return nil, errors.Join(err, n.Close())
		}
	}
	return n, nil
}

// Wait returns nil when ctx ends, or why the node cannot go on.
func (n *Node) Wait(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return nil
	case <-n.store.Done():
		return n.store.Err()
	case err := <-n.members.Refused():
		return err
	case err := <-n.failed:
		return err
	}
}

// fail has Wait return err, unless something else failed first.
func (n *Node) fail(err error) {
	select {
	case n.failed <- err:
	default:
	}
}
