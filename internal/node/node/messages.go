package node

import (
	"context"
	"fmt"
	"path"
	"runtime"
	"slices"
	"sync/atomic"
	"time"

	"github.com/narad-mq/narad/internal/base/config"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/schema"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/replicaset"
	"github.com/narad-mq/narad/internal/queue/broker"
	"github.com/narad-mq/narad/internal/queue/fanout"
	"github.com/narad-mq/narad/internal/queue/ingress"
	"github.com/narad-mq/narad/internal/queue/reclaim"
	"github.com/narad-mq/narad/internal/queue/replica"
	"github.com/narad-mq/narad/internal/queue/router"
	"github.com/narad-mq/narad/internal/queue/stats"
	"github.com/narad-mq/narad/internal/remote/sender"
	"github.com/narad-mq/narad/internal/service/topics"
	"github.com/narad-mq/narad/internal/storage/commitlog"
	"github.com/narad-mq/narad/internal/storage/datadir"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/storage/trash"
	"github.com/narad-mq/narad/internal/storage/wal"
)

// inTouch reports whether this node is certain that no other node leads its partitions. If it is not, it checks in
// the background and then wakes the consumers.
func (n *Node) inTouch() bool {
	follows := n.store.Contact().Follows(replicaset.LeadMax) || n.store.IsLeader() && len(n.store.Servers()) == 1
	if !follows {
		n.members.CatchUpSoon(replicaset.LeadMax, n.broker.WakeAll)
	}
	return follows
}

// replicaSets reads and changes replica sets. It implements replica.Metadata.
type replicaSets struct{ n *Node }

// Topic implements replica.Metadata.
func (r replicaSets) Topic(name string) (*model.TopicView, bool) { return r.n.store.Topic(name) }

// Members implements replica.Metadata.
func (r replicaSets) Members() []model.Member { return r.n.store.Members() }

// ChangeReplicas implements replica.Metadata: on the Raft leader, this node or another.
func (r replicaSets) ChangeReplicas(ctx context.Context, changes []catalog.ReplicaChange) error {
	if r.n.store.IsLeader() {
		return r.n.store.Propose(ctx, catalog.ChangeReplicas{Changes: changes})
	}
	addr, err := r.n.members.LeaderAddr()
	if err != nil {
		return err
	}
	return r.n.peers.ChangeReplicas(ctx, addr, changes)
}

// stuckOf is controller.Options.StuckOf.
func (n *Node) stuckOf(ctx context.Context, key model.PartitionKey) []string {
	d, err := n.router.Describe(ctx, key.Topic, key.Partition)
	if err != nil || len(d.Stats) != 1 {
		return nil
	}
	return d.Stats[0].Stuck
}

// localReplicas gives access to this node's replicas. It implements reclaim.Copies.
type localReplicas struct{ n *Node }

// Assignment implements reclaim.Copies.
func (h localReplicas) Assignment(ctx context.Context, topic string, p int) (model.Assignment, error) {
	if h.n.store.IsLeader() {
		return h.n.store.LeaderAssignment(ctx, topic, p)
	}
	addr, err := h.n.members.LeaderAddr()
	if err != nil {
		return model.Assignment{}, err
	}
	return h.n.peers.Assignment(ctx, addr, topic, p)
}

// RetireReplica implements reclaim.Copies.
func (h localReplicas) RetireReplica(topic string, id model.Incarnation, p int, confirmed uint64) (string, error) {
	return h.n.broker.RetireReplica(topic, id, p, confirmed)
}

func (n *Node) openTrash(context.Context) error {
	n.trash = trash.Open(trash.Options{
		FS: disk.OS{}, Dir: path.Join(n.dataDir(), datadir.Trash), Reserve: max(n.cfg.Storage.ReserveBytes, 0),
		Clock: n.clk, Logger: n.log,
	})
	return n.reg.Register(telemetry.GaugeFunc("narad_trash_bytes", "Bytes of removed files whose space is not free yet.",
		func() float64 { return float64(n.trash.Bytes()) }))
}

func (n *Node) openBroker(context.Context) error {
	s := n.cfg.Storage
	codec, err := commitlog.NewCodec(s.Codec, s.CompressionLevel)
	if err != nil {
		return err
	}
	n.copies = replica.New(replica.Options{
		Self: model.Volume{Node: n.cfg.Cluster.NodeID, Instance: n.dir.Instance}, FS: disk.OS{}, Metadata: replicaSets{n}, Sender: n.peers,
		InTouch: n.inTouch, Clock: n.clk, Logger: n.log, Registry: n.reg, CatchUpRate: n.cfg.Cluster.CatchUpRate,
		Unreachable: n.Unreachable,
	})
	n.broker, err = broker.Open(broker.Options{
		FS: n.trash, DataDir: n.dataDir(), Node: n.cfg.Cluster.NodeID, Volume: n.dir.Instance, Topics: n.store, Replicas: n.copies,
		Clock: n.clk, Logger: n.log, Registry: n.reg, Codec: codec, Memory: n.memory, Format: n.Format, History: true,
		IdleEviction:   time.Duration(s.IdleLogEvictionMS) * time.Millisecond,
		ColdWalk:       time.Duration(s.ColdRetentionWalkMS) * time.Millisecond,
		OffsetInterval: time.Duration(s.OffsetCommitIntervalMS) * time.Millisecond,
		OpenFiles:      openFiles(), CaughtUp: n.store.CaughtUp, Restored: n.store.Restored, Current: n.store.AppliedCaughtUp, Notifier: n.peers,
		Cursors:      func(dir string) int64 { return fanout.Reached(disk.OS{}, dir) },
		Needed:       fanout.Needed,
		Rewind:       fanout.Rewind,
		CheckCursors: fanout.CheckFormat,
		TakeSpace:    func(bytes int64) (func(), error) { return n.ingress.TakeSpace(bytes) }, // ingress opens later, but before any replication
	})
	if err != nil {
		return err
	}
	// Ends with the store.
	n.store.Subscribe(n.broker.TopicChanged)
	n.reclaimer, err = reclaim.New(reclaim.Options{
		FS: n.trash, DataDir: n.dataDir(), Topics: n.store, Confirmer: n.store, Retirer: n.broker,
		Copies: localReplicas{n}, Node: n.cfg.Cluster.NodeID,
		Clock: n.clk, Logger: n.log, Registry: n.reg,
	})
	if err != nil {
		return err
	}
	n.store.Subscribe(n.reclaimer.TopicChanged)
	return nil
}

// openRouter opens the router, which sends requests to local and remote partition leaders.
func (n *Node) openRouter(context.Context) error {
	n.router = router.New(router.Options{
		Table: n.owners, Local: n.broker, Peers: n.peers, MaxWait: n.cfg.HTTP.LongestWait(), Clock: n.clk, Logger: n.log,
		Pending: func() map[model.Incarnation]int64 { return n.ingress.Pending() }, // ingress opens later, and before any request
	})
	n.figures = stats.New(stats.Options{
		Node: n.cfg.Cluster.NodeID, Directory: n.store, Local: n.broker.Stats, Remote: n.peers.TopicStats, Clock: n.clk,
	})
	n.store.Subscribe(n.router.TopicChanged) // ends with the store
	return nil
}

func (n *Node) openIngress(context.Context) (err error) {
	s := n.cfg.Storage
	reserve := s.ReserveBytes
	if reserve == config.ReserveAuto {
		if reserve, err = wal.DefaultReserve(disk.OS{}, n.dataDir()); err != nil {
			return err
		}
	}
	n.schemas = topics.NewSchemas(n.store, schema.NewValidator(runtime.GOMAXPROCS(0), n.clk, n.reg))
	n.store.Subscribe(n.schemas.TopicChanged) // ends with the store
	n.ingress, err = ingress.Open(ingress.Options{
		CaughtUp: n.store.CaughtUp, RequireFormat: n.RequireFormat, Format: n.Format,
		FS: disk.OS{}, Dir: path.Join(n.dataDir(), datadir.WAL), Node: n.cfg.Cluster.NodeID,
		Clock: n.clk, Logger: n.log, Registry: n.reg, Directory: n.store, Schemas: n.schemas,
		Placement: n.router, Confirmer: n.store, Growing: !s.IngressWALPrealloc, ReserveBytes: reserve,
		Draining: n.members.Draining, Forward: n.forwardToMember, Memory: n.memory.Dispatch, Waiting: n.broker.Waiting,
	})
	return err
}

// forwardToMember forwards records from this node's WAL to the WAL of a member that is not being decommissioned.
func (n *Node) forwardToMember(ctx context.Context, records [][]byte) error {
	stay := slices.DeleteFunc(slices.Clone(n.store.Members()), func(m model.Member) bool {
		return m.ID == n.cfg.Cluster.NodeID || !m.Receives()
	})
	return tryMembers(ctx, &n.nextDrainTarget, stay, func(m model.Member) error { return n.peers.AcceptForwarded(ctx, m.Addr, records) })
}

// tryMembers tries members until one succeeds. The rotation advances on each failure and persists across calls;
// otherwise a member that uses up the whole timeout would be the only one ever tried.
func tryMembers(ctx context.Context, turn *atomic.Uint64, members []model.Member, ask func(model.Member) error) error {
	err := fmt.Errorf("%w: no other member accepts messages", model.ErrUnavailable)
	first := turn.Load()
	for at := first; at < first+uint64(len(members)) && ctx.Err() == nil; at++ {
		if err = ask(members[at%uint64(len(members))]); err == nil {
			return nil
		}
		turn.CompareAndSwap(at, at+1)
	}
	return err
}

func (n *Node) openFanout(context.Context) (err error) {
	f := n.cfg.Fanout
	send := sender.New(sender.Options{Replica: n.store, Remotes: n.remotes, Clock: n.clk, Logger: n.log, Registry: n.reg})
	n.store.Subscribe(send.TopicChanged) // ends with the store
	n.fanout, err = fanout.Open(fanout.Options{
		FS: disk.OS{}, DataDir: n.dataDir(), Node: n.cfg.Cluster.NodeID,
		Replica: n.store, Leader: n.store, Parents: n.broker, Placement: n.router, Peers: n.router,
		Remote: fanout.Remote{Sender: send, FirstUnsettled: n.broker.FirstUnsettled},
		Clock:  n.clk, Logger: n.log, Registry: n.reg, Memory: n.memory.Fanout,
		MaxBatchRecords: f.MaxBatchRecords, MaxBatchBytes: f.MaxBatchBytes, Linger: time.Duration(f.LingerMS) * time.Millisecond,
	})
	if err == nil {
		n.broker.HaltWith(n.fanout.Halt)
	}
	return err
}
