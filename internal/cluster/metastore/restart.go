package metastore

import (
	"errors"
	"fmt"
)

// restartFacts is what a node finds on its disk before Raft starts.
type restartFacts struct {
	holds         bool   // fsm.db holds anything
	index         uint64 // fsm.db's applied index
	trusted       bool   // index still describes the file's contents
	snapshotIndex uint64 // of the newest snapshot, 0 = none
	logFirst      uint64 // 0 = empty log
	logLast       uint64
	joins         bool // the node may join a running cluster, which sends what is missing
}

// raftState reports whether Raft has anything to resume from. A term or a vote alone does not count, because a joiner
// gets one before its first entry.
func (f restartFacts) raftState() bool { return f.logLast > 0 || f.snapshotIndex > 0 }

// baseless reports whether there is a gap before the log's first entry: the snapshots are missing, or older than the
// point where the log was compacted.
func (f restartFacts) baseless() bool { return f.logFirst > f.snapshotIndex+1 }

// restartAction is what to do with fsm.db.
type restartAction uint8

const (
	// resume: fsm.db is kept, the snapshot is not restored, the replay skips what
	// fsm.db holds. A fresh node resumes from nothing.
	resume restartAction = iota
	// restoreSnapshot: the newest snapshot replaces fsm.db, then its tail is applied.
	restoreSnapshot
	// rebuild: fsm.db is set aside and built again from the log, or by the cluster.
	rebuild
	// resumeOnBase: like resume, but the snapshot that the log continues from is missing, so one is first created
	// from fsm.db.
	resumeOnBase
	// replayOnto: fsm.db is kept as it is and the log is replayed onto it, because there is nothing to rebuild it
	// from. This is logged as an error.
	replayOnto
)

// Reasons to reject a start (RST-1, RST-2). fsm.db is left untouched.
var (
	errNoRaftState  = errors.New("holds metadata, but there is no raft state")
	errRaftStateOld = errors.New("raft state is older than fsm.db")
	errLogGap       = errors.New("raft entries are missing before the log")
)

// decideRestart chooses the restart action by rules RST-1 to RST-7.
func decideRestart(f restartFacts) (restartAction, error) {
	switch {
	case !f.raftState() && !f.holds: // a fresh node
		return resume, nil
	case !f.raftState() && f.joins:
		return rebuild, nil
	case !f.raftState():
		return 0, fmt.Errorf("fsm.db %w", errNoRaftState)
	case f.trusted && f.index > max(f.logLast, f.snapshotIndex):
		return decideOlderRaft(f)
	case f.baseless():
		return decideBaseless(f)
	case f.trusted && f.index >= f.snapshotIndex:
		return resume, nil
	case f.snapshotIndex > 0: // behind the snapshot, or not trusted
		return restoreSnapshot, nil
	case f.holds: // not trusted, and the log has every entry
		return rebuild, nil
	}
	return resume, nil
}

// decideOlderRaft handles Raft state that ends before fsm.db, as when raft.db and the snapshots were restored from a
// backup without fsm.db. The node starts only if the cluster can bring it up to date and the Raft state has no gap.
func decideOlderRaft(f restartFacts) (restartAction, error) {
	switch {
	case f.joins && f.snapshotIndex > 0 && !f.baseless():
		return restoreSnapshot, nil
	case f.joins && f.logFirst == 1:
		return rebuild, nil
	}
	return 0, f.refusal(errRaftStateOld)
}

// decideBaseless handles a compacted log whose snapshot is missing. A trusted fsm.db replaces the snapshot. An
// untrusted one is used if there is nothing else. If entries are certainly missing, the node does not start, because
// it would diverge from the others.
func decideBaseless(f restartFacts) (restartAction, error) {
	switch {
	case f.trusted && f.logFirst <= f.index+1:
		return resumeOnBase, nil
	case !f.trusted && f.holds && f.snapshotIndex == 0:
		return replayOnto, nil
	}
	return 0, f.refusal(errLogGap)
}

func (f restartFacts) refusal(why error) error {
	return fmt.Errorf("%w: fsm.db has applied index %d, the log holds %d to %d, the newest snapshot is at %d",
		why, f.index, f.logFirst, f.logLast, f.snapshotIndex)
}
