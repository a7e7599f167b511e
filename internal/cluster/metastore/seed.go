package metastore

import (
	"cmp"
	"errors"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/narad-mq/narad/internal/cluster/boltfile"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/raftnet"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// seedIndex is the Raft index of a seed. No log contains that entry, so a node that lacks it is sent a snapshot. It
// is not 1, because Raft assumes that the first entry is the same on every node that has one.
const seedIndex = 2

// Seed creates the metadata of an initial member of a cluster that has never run: a snapshot of the seed and the
// initial servers, and an empty log. Seeds with different contents must have different cluster ids.
func Seed(o Options, seed *catalog.Seed) (err error) {
	conf, err := initialConfiguration(o, cmp.Or(o.Advertise, o.BindAddr))
	if err != nil {
		return err
	}
	if err := disk.MkdirDurable(volume, filepath.Join(o.Dir, snapshotsName)); err != nil {
		return err
	}
	if err := seed.Write(o.Dir, seedIndex); err != nil {
		return err
	}
	var rd raftDisk
	if rd.snaps, err = raft.NewFileSnapshotStoreWithLogger(o.Dir, snapshotsKept, raftnet.NewLogger(o.Logger)); err != nil {
		return err
	}
	if err := rd.snapshot(o, seedIndex, 1, conf, 1); err != nil {
		return err
	}
	path := filepath.Join(o.Dir, raftName)
	if err := boltfile.Create(path, filepath.Join(o.Dir, raftCreateName)); err != nil {
		return err
	}
	if rd.logs, err = openLog(path); err != nil {
		return err
	}
	return errors.Join(rd.logs.SetUint64(keyTerm, 1), rd.logs.SetUint64(keyVotes, o.mark()), rd.logs.Close())
}
