package metastore

import (
	"errors"
	"path/filepath"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
)

// CheckFormat returns an error that matches model.ErrFormatVersion if fsm.db or a snapshot in the
// metastore directory has another version. It writes nothing, and leaves damage to Open.
func CheckFormat(dir string) error {
	files := []string{filepath.Join(dir, catalog.File)}
	snapshots, _ := volume.List(filepath.Join(dir, snapshotsName)) // there may be none
	for _, s := range snapshots {
		files = append(files, filepath.Join(dir, snapshotsName, s.Name, snapshotImage))
	}
	for _, file := range files {
		if _, err := catalog.Inspect(file, catalog.NewestType); errors.Is(err, model.ErrFormatVersion) {
			return err
		}
	}
	return nil
}
