// Package node assembles a node: it decides the order in which the parts start and stop, and connects them to each
// other. Each part's logic is in its own package.
package node

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/narad-mq/narad/internal/api/httpapi"
	"github.com/narad-mq/narad/internal/api/sqsapi"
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
	"github.com/narad-mq/narad/internal/queue/deadletter"
	"github.com/narad-mq/narad/internal/queue/fanout"
	"github.com/narad-mq/narad/internal/queue/ingress"
	"github.com/narad-mq/narad/internal/queue/reclaim"
	"github.com/narad-mq/narad/internal/queue/redrive"
	"github.com/narad-mq/narad/internal/queue/replica"
	"github.com/narad-mq/narad/internal/queue/router"
	"github.com/narad-mq/narad/internal/queue/stats"
	"github.com/narad-mq/narad/internal/remote/remote"
	"github.com/narad-mq/narad/internal/service/admin"
	"github.com/narad-mq/narad/internal/service/topics"
	"github.com/narad-mq/narad/internal/storage/identity"
	"github.com/narad-mq/narad/internal/storage/trash"
)

// Secrets are kept apart from the configuration, so that they are never stored or shown.
type Secrets struct {
	Cluster       string // authenticates nodes to each other; "" = not set
	AdminPassword string // root's initial password; "" = generate one

	PreviousCluster string // the previous Cluster; only decrypts and verifies
	generated       bool   // Cluster was generated for this process
}

// Build identifies the running program.
type Build struct{ Version, Commit string }

// Node is a running node. A part is nil until its step of Start has opened it.
type Node struct {
	cfg     config.Config
	secrets Secrets
	build   Build
	log     *slog.Logger
	clk     clock.Clock
	reg     *prometheus.Registry
	memory  memory.Budget
	began   time.Time
	failed  chan error // why the node cannot continue; see fail

	dir  identity.Identity // of the data directory at the start; learning the cluster id changes only the file
	self membership.Self

	api       *httpapi.API
	sqs       *sqsapi.API
	admin     *admin.Service
	listeners *listeners
	rpcServer *noderpc.Server
	rpcClient *noderpc.Client
	peers     *peer.Client

	store      *metastore.Store
	replica    rpcReplica // the same store, for callers that exist before it does
	members    *membership.Membership
	owners     *router.Table
	auth       *access.Authenticator
	accessKeys *access.Keys // nil with security off
	remotes    *remote.Registry
	security   security
	seeder     *admin.Seeder // nil with security off
	lastLogs   lastLogs      // of membership and metastore

	copies      *replica.Node // replicates the partitions that this node leads
	broker      *broker.Broker
	reclaimer   *reclaim.Reclaimer
	trash       *trash.Trash // the file system of the broker and the reclaimer
	fanout      *fanout.Engine
	deadLetters *deadletter.Mover
	ingress     *ingress.Ingress
	controller  *controller.Controller
	purges      *reclaim.Broadcast // tells the other nodes about deleted topics
	router      *router.Router
	figures     *stats.Collector
	backups     *backup.Service
	poller      *telemetry.Poller // reads what may hang on a failing disk
	schemas     *topics.Schemas
	redrives    *redrive.Engine

	raising       chan struct{} // held by the one request that raises the data format
	stopFollowing func()        // ends followFormat and waits for it; nil if nothing runs

	nextDrainTarget atomic.Uint64 // the next member to forward to; see forwardToMember

	recovered    atomic.Bool // this node serves the partitions it leads
	stopRecovery func()      // also waits for the recovery to end
	catchUp      *catchUp    // set before recovered
}

// Start starts a node with a validated configuration, on a data directory that Lock has locked. If it fails, or ctx
// ends first, it closes whatever it has opened.
func Start(ctx context.Context, cfg config.Config, secrets Secrets, build Build, log *slog.Logger) (*Node, error) {
	n := &Node{
		cfg: cfg, secrets: secrets, build: build, log: log, clk: clock.Real(), reg: prometheus.NewRegistry(),
		memory: memory.NewBudget(memory.Limit()), failed: make(chan error, 1),
	}
	n.began = n.clk.Now()
	for _, step := range []func(context.Context) error{
		n.takeDataDir,     // checks the directory's identity before anything reads or writes data
		n.openFormatMark,  // before other nodes can send data
		n.listen,          // health checks work from here on, so that liveness never waits for a recovery
		n.openClient,      // before the metastore: an empty node asks its peers whether there is a cluster
		n.introduce,       // before the metastore: a second process of a running node must not take part
		n.openMetastore,   // everything below asks it who leads what
		n.followFormat,    // before anything writes messages
		n.askSecurity,     // before anything is served
		n.openMembership,  // as early as possible: other nodes may be waiting for this node's response
		n.openAccess,      // users are in the metastore; the first one is created in the background
		n.openRemotes,     // before whatever sends to them
		n.openTrash,       // before whatever removes partition logs
		n.openBroker,      // before whatever brings records to it
		n.openRouter,      // before fan-out and ingress, which use it to find partition leaders
		n.openIngress,     // dispatches what the WAL still holds as soon as leaders are known
		n.openFanout,      // after ingress, which accounts for disk space; before the routes, which list children
		n.openDeadLetters, // after ingress, which accounts for disk space
		n.openRoutes,      // from here on the node serves requests
		n.join,            // after the routes, because other nodes send work to a member
		n.recoverOwned,    // last: it may wait for a leader, and produces must not wait with it
	} {
		if err := step(ctx); err != nil {
			return nil, errors.Join(err, n.Close())
		}
	}
	return n, nil
}

// Wait returns nil when ctx ends, or the reason why the node cannot continue.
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

// fail makes Wait return err, unless something else failed first.
func (n *Node) fail(err error) {
	select {
	case n.failed <- err:
	default:
	}
}
