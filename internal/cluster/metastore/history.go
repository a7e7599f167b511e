package metastore

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
)

// errAnotherHistory: the replica holds entries that are not those of its Raft log.
var errAnotherHistory = errors.New("the replica and the raft log are of two histories: " +
	"this node holds what its cluster does not; move its metastore directory away and start it, and it joins with what the cluster has")

// keptLog is Raft's log, and keeps what was committed: Raft may replace the end of a log, but
// never an entry that it has called committed. Where a leader would have it do that, this node
// and its cluster have two histories, and the node stops with its replica as it was.
type keptLog struct {
	raft.LogStore
	machine *catalog.Machine
	writing func() (done func()) // notes a write
	raft    *raft.Raft           // set before any request reaches Raft
	clock   clock.Clock

	fullAt atomic.Pointer[time.Time] // when the last write found no room; nil = it did

	truncated bool // the end was deleted, and nothing stored since; owned by Raft's main goroutine
}

// StoreLog implements raft.LogStore.
func (k *keptLog) StoreLog(l *raft.Log) error { return k.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore. Where the end was deleted, Raft learns of the new one by the write
// that follows. If the disk refuses that, Raft goes on to look for entries that are gone, and refuses
// whatever a leader sends: the node stops, and its next start reads where the log ends.
func (k *keptLog) StoreLogs(logs []*raft.Log) error {
	defer k.writing()()
	err := k.LogStore.StoreLogs(logs)
	if err != nil && catalog.DiskFull(err) {
		now := k.clock.Now()
		k.fullAt.Store(&now)
	} else {
		k.fullAt.Store(nil)
	}
	if err != nil && k.truncated {
		k.machine.Stop("storage", logs[0].Index, 0, fmt.Errorf("replace the end of the raft log: %w", err))
		return err
	}
	k.truncated = false
	return err
}

// fullFor is how long a write that found no room speaks for the disk: longer than a leader waits
// to send it again. Without a leader no write follows that could show that there is room.
const fullFor = 15 * time.Second

// full reports whether the disk has lately had no room for the log.
func (k *keptLog) full() bool {
	at := k.fullAt.Load()
	return at != nil && k.clock.Now().Sub(*at) < fullFor
}

// DeleteRange implements raft.LogStore. Compaction deletes from the first entry on. A conflict
// is past it: the leader's entry before the conflict is one that the log has, too.
func (k *keptLog) DeleteRange(from, to uint64) error {
	first, err := k.FirstIndex()
	if err != nil {
		return err
	}
	if from > first {
		// The database knows what was committed before this start.
		if committed := max(k.machine.Applied(), k.raft.CommitIndex()); from <= committed {
			err := fmt.Errorf("%w (entries up to %d are committed here, and the leader has others from %d on)", errAnotherHistory, committed, from)
			k.machine.Stop("another_history", from, 0, err)
			return err
		}
		k.truncated = true
	}
	return k.LogStore.DeleteRange(from, to)
}

// sameHistory is nil unless the log's entry at the index that fsm.db is at is another one:
// files of two moments, or of two clusters, lie side by side.
func (rd raftDisk) sameHistory(facts catalog.Facts) error {
	if rd.logs == nil || !facts.Trusted || facts.Index == 0 {
		return nil
	}
	var l raft.Log
	err := rd.logs.GetLog(facts.Index, &l)
	switch {
	case errors.Is(err, raft.ErrLogNotFound):
		return nil
	case err == nil && l.Term != facts.Term:
		return fmt.Errorf("%w (at index %d fsm.db has an entry of term %d, the log one of term %d)", errAnotherHistory, l.Index, facts.Term, l.Term)
	}
	return err
}

// Cluster is the id of the cluster this node is of, zero until it has held all that the
// cluster holds.
func (s *Store) Cluster() model.ID { return s.transport.Cluster() }

// SameCluster reports whether an id is, or was before a recovery, that of this replica's
// cluster. Where either is unknown there is no difference.
func (s *Store) SameCluster(id model.ID) (bool, error) {
	past, err := s.Recoveries()
	return catalog.SameCluster(s.Cluster(), id, past), err
}

// checkCluster holds the replica, once it is current, to the cluster that the data directory is
// of, and has the directory learn it. Until then nothing on this node is served or removed
// by what the replica says. One of another cluster stops the node.
func (s *Store) checkCluster() error {
	if s.CaughtUp() {
		return nil // it was held to it before
	}
	known, cluster := s.self.Directory, s.Cluster()
	same, err := s.SameCluster(known.Cluster)
	switch {
	case err != nil:
		return err
	case !same:
		err := fmt.Errorf("%w: the data directory is of cluster %s, the metadata that came of cluster %s: "+
			"give the node back to its cluster, or start it in this one with an empty data directory", model.ErrOtherCluster, known.Cluster, cluster)
		s.machine.Stop("other_cluster", s.machine.Applied(), 0, err)
		return err
	case known.Learn == nil || cluster.IsZero() || known.Cluster == cluster:
		return nil
	}
	s.logRecovery(cluster)
	if err = known.Learn(cluster); err != nil && s.gate.lines.Allow("directory") {
		s.log.Error("metastore: the data directory cannot be told its cluster; this node waits", "err", err)
	}
	return err
}

// logRecovery says, on each node that learns of it, that its cluster is the work of an
// operator.
func (s *Store) logRecovery(cluster model.ID) {
	past, err := s.Recoveries()
	if err != nil {
		s.log.Error("metastore: the cluster's recoveries cannot be read", "err", err)
	}
	for _, r := range past {
		if r.Cluster == cluster {
			s.log.Warn("the cluster was recovered from the metadata of one node", "component", "audit", "cluster", r.Cluster, "former", r.Former,
				"node", r.Node, "by", r.By, "at", time.UnixMilli(r.At).UTC(), "index", r.Index, "lost", r.Lost)
		}
	}
}
