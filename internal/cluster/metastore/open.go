package metastore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/cluster/boltfile"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/raftnet"
	"github.com/narad-mq/narad/internal/storage/disk"
)

const (
	snapshotsKept   = 2
	snapshotImage   = "state.bin" // file name inside a Raft snapshot's directory
	logCacheEntries = 512         // newest log entries kept in memory for the appliers
)

// Directory describes a node's data directory as it is known before the metadata is read.
type Directory struct {
	Instance model.ID                     // distinguishes it from every other data directory of the node
	Cluster  model.ID                     // the cluster that it belongs to; zero if not known yet
	Learn    func(cluster model.ID) error // persists the cluster id; may be nil
}

// Options configures a Store.
type Options struct {
	Dir       string // the metastore directory; created when missing
	NodeID    string // Raft server id and member id
	BindAddr  string // Raft's TCP listener, host:port
	Advertise string // host:port peers dial for Raft; "" = the bound address
	APIAddr   string // host:port of this node's API, for its member record
	Build     string // release, for the member record and the log line when the node stops
	Zone      string // for the member record; may be empty

	Directory Directory // the data directory that contains Dir

	Clock    clock.Clock
	Logger   *slog.Logger
	Registry prometheus.Registerer // nil = unregistered

	// Join starts the node in join-only mode: it does not bootstrap, and waits until a leader admits it. A node that
	// has Raft state resumes from it either way.
	Join bool
	// Initial is the Raft configuration that a node without state bootstraps. It includes this node and must be the
	// same on every node. If it is nil, the node bootstraps alone.
	Initial []Server
	// Peers are the currently configured Raft addresses of other nodes, by id. They take precedence over the
	// addresses that Raft has recorded.
	Peers map[string]string
	// Level is the release to act as, for tests; 0 = this one.
	Level model.ReleaseLevel

	Reader LeaderReader // reads the leader's state; if nil, only the leader can confirm
	TLS    *raftnet.TLS // Raft's mutual TLS; nil = plaintext

	SnapshotThreshold uint64        // entries since the last snapshot; 0 = Raft's default
	SnapshotInterval  time.Duration // how often that is checked; 0 = Raft's default
	TrailingLogs      uint64        // entries kept after a snapshot; 0 is not replaced by a default

	Dial func(addr string, timeout time.Duration) (net.Conn, error) // nil = TCP; for tests
	Tune func(*raft.Config)                                         // adjusts Raft's configuration; for tests
}

func (o *Options) check() error {
	if o.NodeID == "" || len(o.NodeID) > catalog.IDBytesMax {
		return fmt.Errorf("metastore: node id of %d bytes, want 1 to %d", len(o.NodeID), catalog.IDBytesMax)
	}
	return nil
}

// raftDisk is Raft's own state on disk.
type raftDisk struct {
	logs  *raftboltdb.BoltStore // nil while raft.db does not exist
	snaps *raft.FileSnapshotStore
}

// Open opens the metastore and starts Raft: a directory without state bootstraps a
// cluster of this node alone. It returns before a leader is known; see WaitReady.
func Open(ctx context.Context, o Options) (_ *Store, err error) {
	if err := o.check(); err != nil {
		return nil, err
	}
	if err := disk.MkdirDurable(volume, filepath.Join(o.Dir, snapshotsName)); err != nil {
		return nil, err
	}
	if err := removeLeftovers(o.Dir); err != nil {
		return nil, err
	}
	logger := raftnet.NewLogger(o.Logger)
	rd, action, err := prepare(o, logger)
	if err != nil {
		return nil, fmt.Errorf("metastore %s: %w", o.Dir, err)
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, rd.logs.Close())
		}
	}()
	quit := make(chan struct{})
	machine, err := catalog.Open(catalog.Options{Dir: o.Dir, Build: o.Build, Knows: newestOf(o.Level), Clock: o.Clock, Logger: o.Logger, Quit: quit})
	if err != nil {
		return nil, err
	}
	s := &Store{
		Catalog: machine.Catalog, machine: machine, clock: o.Clock, log: o.Logger, self: o, started: o.Clock.Now(),
		quit: quit, done: make(chan struct{}), down: make(chan struct{}),
		logs: rd.logs, caughtUp: make(chan struct{}), elected: make(chan struct{}, 1),
		gate: gate{
			level: o.Level, newest: newestOf(o.Level), used: map[catalog.EntryType]bool{},
			lines: telemetry.NewLimiter(o.Clock, gateLineEvery),
		},
	}
	if err = errors.Join(s.startRaft(o, rd, action, logger), ctx.Err()); err != nil {
		return nil, errors.Join(err, s.stopRaft(), machine.Close())
	}
	if err = s.register(o.Registry); err != nil {
		return nil, errors.Join(err, s.stopRaft(), machine.Close())
	}
	s.warnIfAddressDiffers()
	s.loops.Go(machine.Notify)
	s.loops.Go(s.watch)
	s.loops.Go(s.awaitCurrent)
	return s, nil
}

// prepare inspects the files on disk, decides what to do with fsm.db, and does it. Nothing is written before the
// decision, so a rejected start leaves every file untouched.
func prepare(o Options, logger hclog.Logger) (raftDisk, restartAction, error) {
	fsmPath, raftPath := filepath.Join(o.Dir, catalog.File), filepath.Join(o.Dir, raftName)
	facts, err := catalog.Inspect(fsmPath, newestOf(o.Level))
	if err != nil {
		return raftDisk{}, 0, err
	}
	if !catalog.SameCluster(facts.Cluster, o.Directory.Cluster, facts.Past) {
		return raftDisk{}, 0, fmt.Errorf("%w: it holds the metadata of cluster %s, in a data directory of cluster %s: restore both together",
			model.ErrOtherCluster, facts.Cluster, o.Directory.Cluster)
	}
	rd := raftDisk{}
	if rd.snaps, err = raft.NewFileSnapshotStoreWithLogger(o.Dir, snapshotsKept, logger); err != nil {
		return raftDisk{}, 0, err
	}
	hasLog, err := boltfile.Exists(raftPath)
	if err != nil {
		return raftDisk{}, 0, err
	}
	if hasLog {
		if err := inspectLog(raftPath); err != nil {
			return raftDisk{}, 0, err
		}
		if rd.logs, err = openLog(raftPath); err != nil {
			return raftDisk{}, 0, err
		}
	}
	action, err := rd.decide(o, facts)
	if err == nil {
		err = rd.checkSameHistory(facts)
	}
	if err == nil && rd.logs == nil {
		if err = boltfile.Create(raftPath, filepath.Join(o.Dir, raftCreateName)); err == nil {
			rd.logs, err = openLog(raftPath)
		}
	}
	if err == nil {
		err = rd.carryOut(o, action, facts)
	}
	if err != nil && rd.logs != nil {
		err = errors.Join(err, rd.logs.Close())
	}
	return rd, action, err
}

func openLog(path string) (*raftboltdb.BoltStore, error) {
	options := boltfile.Options()
	options.NoFreelistSync = true // opened once per process, and written at every entry
	logs, err := raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: options})
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", path, err)
	}
	return logs, nil
}

// decide adds Raft's state to the facts about fsm.db and chooses the restart action.
func (rd raftDisk) decide(o Options, facts catalog.Facts) (action restartAction, err error) {
	f := restartFacts{holds: facts.Holds, index: facts.Index, trusted: facts.Trusted, joins: o.Join}
	snaps, err := rd.snaps.List()
	if err != nil {
		return 0, err
	}
	if len(snaps) > 0 {
		f.snapshotIndex = snaps[0].Index
	}
	if rd.logs != nil {
		if f.logFirst, err = rd.logs.FirstIndex(); err != nil {
			return 0, err
		}
		if f.logLast, err = rd.logs.LastIndex(); err != nil {
			return 0, err
		}
	}
	action, err = decideRestart(f)
	if err == nil && action == restoreSnapshot {
		err = rd.restorable(o, f, snaps)
	}
	return action, err
}

// restorable returns nil if a snapshot is readable and the log continues from it. Raft restores the newest snapshot
// that it can read. If it fell back to an older one, it would terminate the process when the log does not reach back
// that far, and lose what only the newer snapshot held when the log ends too early. A snapshot from a newer release
// is rejected, as fsm.db would be.
func (rd raftDisk) restorable(o Options, f restartFacts, snaps []*raft.SnapshotMeta) error {
	newest := f.snapshotIndex
	var damaged error
	for _, snap := range snaps {
		_, image, err := rd.snaps.Open(snap.ID) // reads the whole snapshot to verify its checksum
		if err != nil {
			damaged = errors.Join(damaged, fmt.Errorf("snapshot %s: %w: %w", snap.ID, model.ErrCorrupt, err))
			continue
		}
		if err := image.Close(); err != nil {
			return err
		}
		f.snapshotIndex = snap.Index
		if f.baseless() || f.snapshotIndex < newest && f.logLast < newest {
			return errors.Join(f.refusal(errLogGap), damaged)
		}
		_, err = catalog.Inspect(filepath.Join(o.Dir, snapshotsName, snap.ID, snapshotImage), newestOf(o.Level))
		return err
	}
	return errors.Join(f.refusal(errLogGap), damaged)
}

// carryOut performs the part of a restart action that comes before fsm.db is opened.
func (rd raftDisk) carryOut(o Options, action restartAction, facts catalog.Facts) error {
	switch action {
	case rebuild:
		stale, err := catalog.SetAside(o.Dir, o.Clock.Now())
		if err != nil {
			return err
		}
		reason := "its applied index is missing or cannot be trusted"
		if facts.Trusted {
			reason = "its raft state is missing or older; the rest is replicated from the cluster"
		}
		o.Logger.Warn("metastore: set aside fsm.db as fsm.db.stale; the log rebuilds it", "stale", stale, "reason", reason)
	case resumeOnBase:
		return rd.rebase(o, facts.Index)
	case replayOnto:
		o.Logger.Error("metastore: fsm.db has no trusted index and the raft log is compacted; replaying onto it as it is",
			"index", facts.Index)
		first, err := rd.logs.FirstIndex()
		if err != nil {
			return err
		}
		return rd.rebase(o, first-1)
	}
	return nil
}

// startRaft binds the transport, bootstraps a node without state, and starts Raft.
func (s *Store) startRaft(o Options, rd raftDisk, action restartAction, logger hclog.Logger) error {
	var err error
	if s.transport, err = raftnet.Listen(raftnet.Options{
		NodeID: o.NodeID, BindAddr: o.BindAddr, Advertise: o.Advertise, Peers: o.Peers, TLS: o.TLS, Dial: o.Dial,
		Cluster: s.machine.Cluster, Shows: func(index uint64) bool { return s.checkApplied(index) == nil },
		Clock: o.Clock, Logger: o.Logger, RaftLog: logger,
	}); err != nil {
		return err
	}
	conf := raft.DefaultConfig()
	conf.LocalID = raft.ServerID(o.NodeID)
	conf.Logger = logger
	conf.BatchApplyCh = true // so that concurrent proposals share a log write
	conf.SnapshotThreshold = cmp.Or(o.SnapshotThreshold, conf.SnapshotThreshold)
	conf.SnapshotInterval = cmp.Or(o.SnapshotInterval, conf.SnapshotInterval)
	conf.TrailingLogs = o.TrailingLogs
	conf.NoSnapshotRestoreOnStart = action != restoreSnapshot
	conf.NoLegacyTelemetry = true
	conf.CommitTimeout = conf.HeartbeatTimeout * 3 / 8      // raftnet announces commits; twice this is its silenceMax
	conf.LeaderLeaseTimeout = conf.HeartbeatTimeout * 3 / 4 // Raft's default of half, plus a quarter for the heartbeat interval
	if o.Tune != nil {
		o.Tune(conf)
	}
	if err := initVote(o, rd.logs); err != nil {
		return err
	}
	if err := bootstrap(o, rd, string(s.transport.LocalAddr())); err != nil {
		return fmt.Errorf("bootstrap raft: %w", err)
	}
	votes, back, err := readVote(o, rd)
	if err != nil {
		return err
	}
	putBack, _ := rd.logs.GetUint64(keyPutBack) // the key may be missing
	s.putBack.Store(putBack != 0)
	s.elections = electionTimers{conf.HeartbeatTimeout, conf.ElectionTimeout, conf.LeaderLeaseTimeout}
	if votes {
		s.transport.AllowVotes()
		s.transport.WithholdVotes(conf.HeartbeatTimeout) // Predecessor relies on this
	} else {
		conf.HeartbeatTimeout, conf.ElectionTimeout = never, never
	}
	s.guarded = &guardedLog{LogStore: rd.logs, machine: s.machine, writing: s.transport.WritingLog, clock: s.clock}
	cache, err := raft.NewLogCache(logCacheEntries, s.guarded)
	if err != nil {
		return err
	}
	s.machine.Announce, s.machine.Full, s.machine.Writing = s.transport.AnnounceCommit, s.cedeLeadership, s.transport.WritingReplica
	if s.raft, err = raft.NewRaft(conf, s.machine, cache, rd.logs, rd.snaps, s.transport); err != nil {
		return fmt.Errorf("start raft: %w", err)
	}
	if back {
		o.Logger.Warn("metastore: metadata was restored from an older snapshot and may lack entries that this node acknowledged: the node does not vote until it has "+
			"caught up with a leader; if a majority of nodes were restored, stop one and run 'narad cluster recover'", "dir", o.Dir)
	}
	s.guarded.raft = s.raft
	s.transport.Start(s.raft)
	return nil
}

func (s *Store) register(r prometheus.Registerer) error {
	if r == nil {
		return nil
	}
	s.collector = newCollector(s)
	return r.Register(s.collector)
}
