package metastore

import (
	"path/filepath"
	"strings"

	"go.etcd.io/bbolt"

	"github.com/narad-mq/narad/internal/cluster/boltfile"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// File names in the metastore directory, in addition to the catalog's; see the package comment.
const (
	raftName       = "raft.db"
	raftCreateName = "raft.db.create"
	snapshotsName  = "snapshots"
)

// volume is the metastore's file system. It is always the real one, because bbolt needs real files.
var volume = disk.OS{}

// inspectLog reads all of raft.db without writing a byte to it.
func inspectLog(path string) error {
	return boltfile.Inspect(path, func(tx *bbolt.Tx) error {
		return tx.ForEach(func(_ []byte, b *bbolt.Bucket) error {
			return b.ForEach(func(_, _ []byte) error { return nil })
		})
	})
}

// removeLeftovers deletes the transient files of an earlier process: database copies, half-installed images and
// unfinished snapshots. They hold nothing that is not also in fsm.db, the log or a finished snapshot.
func removeLeftovers(dir string) error {
	if err := removeUnfinished(filepath.Join(dir, snapshotsName)); err != nil {
		return err
	}
	entries, err := volume.List(dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if e.IsDir {
			continue
		}
		if e.Name == raftCreateName || catalog.Transient(e.Name) {
			if err := volume.Remove(filepath.Join(dir, e.Name)); err != nil {
				return err
			}
		}
	}
	return nil
}

// removeUnfinished deletes the snapshots that a crash left half-written. Raft gives their directories the suffix .tmp
// until they are complete, and never cleans them up.
func removeUnfinished(dir string) error {
	entries, err := volume.List(dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if !e.IsDir || !strings.HasSuffix(e.Name, ".tmp") {
			continue
		}
		unfinished := filepath.Join(dir, e.Name)
		files, err := volume.List(unfinished)
		if err != nil {
			return err
		}
		for _, f := range files {
			if err := volume.Remove(filepath.Join(unfinished, f.Name)); err != nil {
				return err
			}
		}
		if err := volume.Remove(unfinished); err != nil {
			return err
		}
	}
	return nil
}
