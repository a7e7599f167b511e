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

// errAnotherHistory means that the replica has applied entries that differ from those in its Raft log.
var errAnotherHistory = errors.New("the metadata replica and the raft log have diverged: " +
	"this node has entries that its cluster does not; move its metastore directory away and restart it to rejoin with the cluster's metadata")

// guardedLog wraps Raft's log store and protects committed entries. Raft may replace the end of a log, but never an
// entry that it has reported as committed. If a leader asks for that, this node's history has diverged from the
// cluster's, and the node stops with its replica unchanged.
type guardedLog struct {
	raft.LogStore
	machine *catalog.Machine
	writing func() (done func()) // marks a write as in progress
	raft    *raft.Raft           // set before any request reaches Raft
	clock   clock.Clock

	fullAt atomic.Pointer[time.Time] // when the last write failed on a full disk; nil if it did not

	truncated bool // the tail was deleted and nothing stored since; owned by Raft's main goroutine
}

// StoreLog implements raft.LogStore.
func (k *guardedLog) StoreLog(l *raft.Log) error { return k.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore. After the tail of the log is deleted, Raft learns the new end only from the
// next write. If that write fails, Raft keeps looking for the deleted entries and rejects everything that a leader
// sends. The node therefore stops, and its next start reads where the log ends.
func (k *guardedLog) StoreLogs(logs []*raft.Log) error {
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

// fullFor is how long the disk counts as full after a write failed for lack of space. It is longer than a leader
// waits before retrying. It must expire, because without a leader no later write could show that there is space
// again.
const fullFor = 15 * time.Second

// full reports whether a log write recently failed for lack of space.
func (k *guardedLog) full() bool {
	at := k.fullAt.Load()
	return at != nil && k.clock.Now().Sub(*at) < fullFor
}

// DeleteRange implements raft.LogStore. Compaction deletes from the first entry. A conflict always starts later,
// because the log also has the leader's entry that precedes the conflict.
func (k *guardedLog) DeleteRange(from, to uint64) error {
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

// checkSameHistory returns an error if the log's entry at fsm.db's applied index has a different term, which means
// that the two files come from different times or different clusters.
func (rd raftDisk) checkSameHistory(facts catalog.Facts) error {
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

// Cluster returns the id of this node's cluster. It is zero until the node has caught up with the cluster once.
func (s *Store) Cluster() model.ID { return s.transport.Cluster() }

// SameCluster reports whether id is the id of this replica's cluster, or was before a recovery. It is also true if
// either id is unknown.
func (s *Store) SameCluster(id model.ID) (bool, error) {
	past, err := s.Recoveries()
	return catalog.SameCluster(s.Cluster(), id, past), err
}

// checkCluster verifies that the replica, once it is current, belongs to the same cluster as the data directory, and
// records the cluster id in the directory. Until that succeeds, this node serves and deletes nothing based on the
// replica. A replica of another cluster stops the node.
func (s *Store) checkCluster() error {
	if s.CaughtUp() {
		return nil // already verified
	}
	known, cluster := s.self.Directory, s.Cluster()
	same, err := s.SameCluster(known.Cluster)
	switch {
	case err != nil:
		return err
	case !same:
		err := fmt.Errorf("%w: the data directory belongs to cluster %s, but the received metadata belongs to cluster %s: "+
			"return the node to its own cluster, or start it in this one with an empty data directory", model.ErrOtherCluster, known.Cluster, cluster)
		s.machine.Stop("other_cluster", s.machine.Applied(), 0, err)
		return err
	case known.Learn == nil || cluster.IsZero() || known.Cluster == cluster:
		return nil
	}
	s.logRecovery(cluster)
	if err = known.Learn(cluster); err != nil && s.gate.lines.Allow("directory") {
		s.log.Error("metastore: cannot record the cluster id in the data directory; waiting", "err", err)
	}
	return err
}

// logRecovery logs, on each node that learns of it, that an operator recovered the cluster.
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
