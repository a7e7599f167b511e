package metastore

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"go.etcd.io/bbolt"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/boltfile"
	"github.com/narad-mq/narad/internal/cluster/catalog"
)

// CheckJoiner returns model.ErrOlderRelease for a server that is not in the Raft configuration yet and runs an older
// release than the cluster. That means that it applies fewer entry types than every member on record, including this
// node, or cannot apply the newest type that this replica has applied. entryTypes is the newest type that the joiner
// reported, or 0 if none. Servers without a member record are ignored, because their release is unknown.
func (s *Store) CheckJoiner(id string, entryTypes int) error {
	if slices.ContainsFunc(s.Servers(), func(server Server) bool { return server.ID == id }) {
		return nil
	}
	joiner := reported(model.Member{EntryTypes: entryTypes})
	least := s.gate.newest
	for _, m := range s.Members() {
		if m.ID != s.self.NodeID && m.ID != id {
			least = min(least, reported(m))
		}
	}
	used := s.machine.Newest()
	if joiner >= least && joiner >= used {
		return nil
	}
	if s.gate.lines.Allow("joiner " + id) {
		s.log.Error("cluster join refused: the joiner runs an older release than the cluster", "id", id,
			"joiner_entry_types", int(joiner), "member_entry_types_min", int(least), "cluster_entry_type_used", int(used))
	}
	return fmt.Errorf("%w: %q applies entry types up to %d, every member up to %d at least, the cluster has used %d",
		model.ErrOlderRelease, id, joiner, least, used)
}

// bucketLogs is where Raft's log store keeps its entries.
var bucketLogs = []byte("logs")

// HasState reports whether a metastore directory holds Raft state to resume from: a log entry or a snapshot. A term
// or a vote alone does not count. HasState writes nothing.
func HasState(dir string) (bool, error) {
	snapshots, err := volume.List(filepath.Join(dir, snapshotsName))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	for _, e := range snapshots {
		if e.IsDir && !strings.HasSuffix(e.Name, ".tmp") {
			return true, nil
		}
	}
	path := filepath.Join(dir, raftName)
	if ok, err := boltfile.Exists(path); err != nil || !ok {
		return false, err
	}
	has := false
	err = boltfile.Inspect(path, func(tx *bbolt.Tx) error {
		if b := tx.Bucket(bucketLogs); b != nil {
			first, _ := b.Cursor().First()
			has = first != nil
		}
		return nil
	})
	return has, err
}

// HasReplica reports whether a metastore directory holds metadata, with or without Raft state. It writes nothing.
func HasReplica(dir string) (bool, error) {
	facts, err := catalog.Inspect(filepath.Join(dir, catalog.File), catalog.NewestType)
	return facts.Holds, err
}

// FormerClusters returns the ids that a metastore directory's cluster had before its recoveries. It reads all
// metadata.
func FormerClusters(dir string) (ids []model.ID, err error) {
	facts, err := catalog.Inspect(filepath.Join(dir, catalog.File), catalog.NewestType)
	for _, r := range facts.Past {
		ids = append(ids, r.Former)
	}
	return ids, err
}

// Blank reports whether this node still has no Raft state. It is the negation of HasState for a running node.
func (s *Store) Blank() bool { return s.raft.LastIndex() == 0 }
