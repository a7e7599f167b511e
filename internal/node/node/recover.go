package node

import (
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/config"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/metastore"
	"github.com/narad-mq/narad/internal/storage/datadir"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/storage/identity"
)

// Recover turns the metadata of a stopped node into a single-node cluster. It first calls confirm with what would be
// lost, and continues only if that returns nil. by names the operator for the audit record.
func Recover(cfg *config.Config, by string, log *slog.Logger, confirm func(catalog.Recovery) error) (catalog.Recovery, error) {
	if _, err := (disk.OS{}).List(filepath.Join(cfg.Storage.DataDir, datadir.Metastore)); err != nil {
		return catalog.Recovery{}, fmt.Errorf("data directory: %w", err)
	}
	err := Lock(cfg.Storage.DataDir)
	if errors.Is(err, disk.ErrLocked) {
		err = fmt.Errorf("%w: stop the node first", err)
	}
	if err == nil {
		_, err = identity.Open(disk.OS{}, filepath.ToSlash(cfg.Storage.DataDir), cfg.Cluster.NodeID)
	}
	if err != nil {
		return catalog.Recovery{}, err
	}
	o := metastoreOptions(cfg)
	o.Logger = log
	return metastore.Recover(o, catalog.Recovery{By: by, At: clock.Real().Now().UnixMilli()}, confirm)
}
