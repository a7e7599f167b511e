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

// A vote vouches for everything its node ever acknowledged. A node that starts with an empty
// volume has forgotten what that was: its vote could elect a leader without entries that a
// majority had stored. So a node votes, and stands for election, only once its volume has
// the mark below. It gets the mark when the cluster begins, as one of those that found all
// others empty too; as a node without peers; or once it holds all that a leader of the cluster has.
//
// What the log says of the servers is no reason to have a vote. A node that is being sent the log
// of a cluster that one node began sees, for a while, a cluster of that node alone.
//
// The mark lies in raft.db, so that whoever removes a node's metadata removes it as well. It
// is the time at which that file was created, so that it says nothing in a copy of the file: one
// that is put back has forgotten what its node acknowledged since. Where the file itself is back,
// or what is in it, the name of the start tells; see startsSuffix. An image of the whole volume
// cannot be told from the volume.
var keyVotes = []byte("NaradVotes")

// The marks that are no time.
const (
	markNo   = 0
	markYes  = 1 // the file system does not say when a file was created
	markBack = 2 // no vote: this is older metadata that was put back
)

// mark is the one that lets a volume's node vote.
func (o Options) mark() uint64 {
	return max(uint64(volume.Born(filepath.Join(o.Dir, raftName))), markYes)
}

// initVote sees to it that a volume has a mark: an empty one has no vote, and one that was in use
// before there were marks keeps its own.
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

// readVote reads the mark, and names this start: whether this node may vote, or could before
// older metadata was put back. One without peers may always: nobody else can know of a cluster, and
// its own replica is all there is to go by, an older one too.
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
		is = markBack
	}
	if (is == markNo || is == markBack) && len(o.Peers) == 0 && !o.Join {
		_, conf, err := rd.newest()
		if err != nil {
			return false, false, err
		}
		if len(conf.Servers) == 1 && string(conf.Servers[0].ID) == o.NodeID {
			is = now
		}
	}
	if is == markBack {
		err = rd.logs.SetUint64(keyPutBack, 1)
	}
	if err == nil && is != had {
		err = rd.logs.SetUint64(keyVotes, is)
	}
	if err == nil {
		err = rd.nameStart(o, names)
	}
	return is != markNo && is != markBack, is == markBack, err
}

// keyPutBack outlasts markBack, which goes with the first catching up.
var keyPutBack = []byte("NaradPutBack")

// PutBack reports whether older metadata was put back, at this start or an earlier one, and MessagesChecked was
// not called since: the node's messages may be as old.
func (s *Store) PutBack() bool { return s.putBack.Load() }

// MessagesChecked ends PutBack.
func (s *Store) MessagesChecked() error {
	if !s.putBack.Swap(false) {
		return nil
	}
	return s.logs.SetUint64(keyPutBack, 0)
}

// never is how long a node without vote waits for its leader before it stands for election.
// The transport keeps its requests for votes back, but where it is the only server that it knows
// of, it needs none but its own.
const never = 10 * 365 * 24 * time.Hour

// electionTimers are Raft's, of a node that votes.
type electionTimers struct{ heartbeat, election, lease time.Duration }

// allowVote makes the mark durable, then lets this node vote.
func (s *Store) allowVote() error {
	if s.transport.MayVote() {
		return nil
	}
	if err := s.logs.SetUint64(keyVotes, s.self.mark()); err != nil {
		return fmt.Errorf("metastore: note that this node may vote: %w", err)
	}
	s.transport.AllowVotes()
	conf := s.raft.ReloadableConfig()
	conf.HeartbeatTimeout, conf.ElectionTimeout = s.elections.heartbeat, s.elections.election
	return s.raft.ReloadConfig(conf)
}

// ForfeitVote has this volume start without a vote from now on, until it has caught up with a leader. It is for one
// that was removed: its id may come back with another volume, and agree to what this one never saw.
func (s *Store) ForfeitVote() error { return s.logs.SetUint64(keyVotes, markNo) }

// KeepVote undoes that for a node that has voted all the time.
func (s *Store) KeepVote() error {
	if !s.transport.MayVote() {
		return nil
	}
	return s.logs.SetUint64(keyVotes, s.self.mark())
}

// complete reports whether a replica that is current may vote, and lets it. Of a leader that
// led all the time it has whatever was committed; of a new one whatever came before its
// term, once it has an entry of that term.
func (s *Store) complete() bool {
	if s.transport.MayVote() {
		return true
	}
	stats := s.raft.Stats()
	if stats["last_log_term"] != strconv.FormatUint(s.raft.CurrentTerm(), 10) {
		return false
	}
	if err := s.allowVote(); err != nil {
		s.log.Error("metastore: this node is current, but may not vote", "err", err)
		return false
	}
	return true
}

// Unfounded reports whether this node holds nothing but, at most, the entry that every
// initial member begins with: as far as it knows, there is no cluster yet.
func (s *Store) Unfounded() bool { return s.raft.LastIndex() <= 1 }

// Called is which member of a cluster last sent this node's Raft a request, while it was of none, and for how
// long there was no such request.
func (s *Store) Called() (by *raftnet.Caller, ago time.Duration) { return s.transport.Called() }

// Found lets this node take part in the first election of a new cluster. The caller knows
// from every other initial member that it holds nothing either.
func (s *Store) Found() error {
	if !s.Unfounded() {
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
