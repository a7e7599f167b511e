package metastore

import (
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"time"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/narad-mq/narad/internal/cluster/raftnet"
)

// keyVotes is the key of the vote mark, which says whether this node may vote.
//
// Raft relies on a voter remembering every entry that it acknowledged. A node that starts with an empty volume has
// forgotten them, so its vote could elect a leader that lacks entries that a majority had stored. A node therefore
// votes and stands for election only once its volume has the mark. It gets the mark when it bootstraps a cluster
// after finding all other initial members empty, when it has no peers, or once it has caught up with a leader.
//
// The configuration in the log is not enough to allow voting. A node that is receiving the log of a cluster that
// began with one node sees, for a while, a cluster of only that node.
//
// The mark is stored in raft.db, so that removing a node's metadata removes it too. Its value is the creation time of
// that file, so it is invalid in a copy: a restored copy has forgotten what the node acknowledged since. If the
// original file or its content is restored, the start name detects that; see startsSuffix. An image of the whole
// volume cannot be distinguished from the volume.
var keyVotes = []byte("NaradVotes")

// The values of the vote mark that are not a creation time.
const (
	markNo       = 0
	markYes      = 1 // may vote; the file system does not report creation times
	markRestored = 2 // may not vote; older metadata was restored
)

// mark returns the vote mark that allows this volume's node to vote.
func (o Options) mark() uint64 {
	return max(uint64(volume.CreatedAt(filepath.Join(o.Dir, raftName))), markYes)
}

// initVote makes sure that the volume has a vote mark. An empty volume may not vote, and a volume that was in use
// before marks existed keeps its vote.
func initVote(o Options, logs *raftboltdb.BoltStore) error {
	_, err := logs.GetUint64(keyVotes)
	if !errors.Is(err, raftboltdb.ErrKeyNotFound) {
		return err
	}
	last, err := logs.LastIndex()
	if err != nil {
		return err
	}
	if last == 0 {
		return logs.SetUint64(keyVotes, markNo)
	}
	return logs.SetUint64(keyVotes, o.mark())
}

// readVote reads the vote mark and names this start. votes reports whether this node may vote, and back whether it
// lost its vote because older metadata was restored. A node without peers may always vote: no other node can know of
// the cluster, so its own replica is all there is, even if it is old.
func readVote(o Options, rd raftDisk) (votes, back bool, err error) {
	had, err := rd.logs.GetUint64(keyVotes)
	if err != nil {
		return false, false, err
	}
	names, newest, err := rd.starts(o)
	if err != nil {
		return false, false, err
	}
	now, is := o.mark(), had
	if had != markNo && (!newest || had != now && had != markYes && now != markYes) {
		is = markRestored
	}
	if (is == markNo || is == markRestored) && len(o.Peers) == 0 && !o.Join {
		_, conf, err := rd.newest()
		if err != nil {
			return false, false, err
		}
		if len(conf.Servers) == 1 && string(conf.Servers[0].ID) == o.NodeID {
			is = now
		}
	}
	if is == markRestored {
		err = rd.logs.SetUint64(keyPutBack, 1)
	}
	if err == nil && is != had {
		err = rd.logs.SetUint64(keyVotes, is)
	}
	if err == nil {
		err = rd.nameStart(o, names)
	}
	return is != markNo && is != markRestored, is == markRestored, err
}

// keyPutBack records that older metadata was restored. It outlasts markRestored, which the first catch-up clears.
var keyPutBack = []byte("NaradPutBack")

// Restored reports whether older metadata was restored, at this start or an earlier one, and ClearRestored has not
// been called since. The node's messages may then be just as old.
func (s *Store) Restored() bool { return s.putBack.Load() }

// ClearRestored clears the state that Restored reports.
func (s *Store) ClearRestored() error {
	if !s.putBack.Swap(false) {
		return nil
	}
	return s.logs.SetUint64(keyPutBack, 0)
}

// never is the election timeout of a node that may not vote. The transport already blocks the node's vote requests,
// but a node that knows of no other server would need only its own vote.
const never = 10 * 365 * 24 * time.Hour

// electionTimers are Raft's timeouts for a node that may vote.
type electionTimers struct{ heartbeat, election, lease time.Duration }

// allowVote makes the mark durable, then lets this node vote.
func (s *Store) allowVote() error {
	if s.transport.MayVote() {
		return nil
	}
	if err := s.logs.SetUint64(keyVotes, s.self.mark()); err != nil {
		return fmt.Errorf("metastore: record that this node may vote: %w", err)
	}
	s.transport.AllowVotes()
	conf := s.raft.ReloadableConfig()
	conf.HeartbeatTimeout, conf.ElectionTimeout = s.elections.heartbeat, s.elections.election
	return s.raft.ReloadConfig(conf)
}

// ForfeitVote makes this volume start without the right to vote from now on, until it has caught up with a leader. It
// is for a removed node, whose id may rejoin with another volume and acknowledge entries that this one never saw.
func (s *Store) ForfeitVote() error { return s.logs.SetUint64(keyVotes, markNo) }

// KeepVote undoes ForfeitVote for a node that has been allowed to vote throughout.
func (s *Store) KeepVote() error {
	if !s.transport.MayVote() {
		return nil
	}
	return s.logs.SetUint64(keyVotes, s.self.mark())
}

// allowVoteIfComplete lets a current replica vote if it has all committed entries, and reports whether it may vote.
// Under a long-standing leader, a current replica has them all. Under a new leader, it has everything from earlier
// terms only once it has an entry of the new term.
func (s *Store) allowVoteIfComplete() bool {
	if s.transport.MayVote() {
		return true
	}
	stats := s.raft.Stats()
	if stats["last_log_term"] != strconv.FormatUint(s.raft.CurrentTerm(), 10) {
		return false
	}
	if err := s.allowVote(); err != nil {
		s.log.Error("metastore: this node has caught up, but failed to enable voting", "err", err)
		return false
	}
	return true
}

// NotBootstrapped reports whether, as far as this node knows, no cluster exists yet: its log holds at most the bootstrap
// entry that every initial member writes.
func (s *Store) NotBootstrapped() bool { return s.raft.LastIndex() <= 1 }

// LastCaller returns the cluster member that last sent this node a Raft request while this node belonged to no cluster,
// and how long there has been no such request.
func (s *Store) LastCaller() (by *raftnet.Caller, ago time.Duration) { return s.transport.LastCaller() }

// Found lets this node take part in the first election of a new cluster. The caller must have confirmed with every
// other initial member that it has no state either.
func (s *Store) Found() error {
	if !s.NotBootstrapped() {
		return nil
	}
	if s.Blank() {
		if err := s.bootstrapLate(); err != nil {
			return fmt.Errorf("bootstrap raft: %w", err)
		}
	}
	return s.allowVote()
}

// Votes reports whether this node may vote.
func (s *Store) Votes() bool { return s.transport.MayVote() }
