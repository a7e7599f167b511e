package preflight

import (
	"cmp"
	"path"

	"github.com/narad-mq/narad/internal/cluster/metastore"
	"github.com/narad-mq/narad/internal/queue/fanout"
	"github.com/narad-mq/narad/internal/queue/ingress"
	"github.com/narad-mq/narad/internal/storage/commitlog"
	"github.com/narad-mq/narad/internal/storage/datadir"
	"github.com/narad-mq/narad/internal/storage/deliveries"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/storage/identity"
	"github.com/narad-mq/narad/internal/storage/position"
	"github.com/narad-mq/narad/internal/storage/wal"
)

// CheckStart returns an error that matches model.ErrFormatVersion if a node must not start on a
// locked data directory. It writes nothing.
//
// A directory whose identity names a cluster was served in this format, and a newer release would
// have raised the identity's version. So its start reads no partition here: each file is checked
// when it is opened. Any other directory is checked completely, which costs nothing if it is new.
func CheckStart(fsys disk.FS, dir string) error {
	served, err := identity.CheckFormat(fsys, dir)
	switch {
	case err != nil:
		return err
	case served:
		return wal.CheckFormat(fsys, path.Join(dir, datadir.WAL), ingress.CheckFormat)
	}
	return checkFormats(fsys, dir)
}

// checkFormats returns the error for the first file of another version in a data directory.
func checkFormats(fsys disk.FS, dir string) error {
	if _, err := identity.CheckFormat(fsys, dir); err != nil {
		return err
	}
	if err := metastore.CheckFormat(path.Join(dir, datadir.Metastore)); err != nil {
		return err
	}
	if err := wal.CheckFormat(fsys, path.Join(dir, datadir.WAL), ingress.CheckFormat); err != nil {
		return err
	}
	codec, err := commitlog.NewCodec("", "")
	if err != nil {
		return err
	}
	for _, topic := range subdirectories(fsys, datadir.TopicsDir(dir)) {
		for _, p := range subdirectories(fsys, topic) {
			err := cmp.Or(commitlog.CheckFormat(fsys, p, codec), position.CheckFormat(fsys, p), deliveries.CheckFormat(fsys, p), fanout.CheckFormat(fsys, p))
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// subdirectories returns none for a directory that is missing or cannot be read.
func subdirectories(fsys disk.FS, dir string) (paths []string) {
	infos, _ := fsys.List(dir)
	for _, i := range infos {
		if i.IsDir {
			paths = append(paths, path.Join(dir, i.Name))
		}
	}
	return paths
}
