package reclaim

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/commitlog"
	"github.com/narad-mq/narad/internal/storage/datadir"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// depthMax limits the recursion below a topic's directory. Narad itself creates only one level, the
// partitions.
const depthMax = 8

// removeStale removes a quarantined directory if its location, name and marker all match the incarnation
// that was just confirmed deleted. It reports whether it removed a directory.
func (r *Reclaimer) removeStale(ctx context.Context, dir, name string, id model.Incarnation, reason string) (bool, error) {
	topic, staleID, ok := datadir.ParseStale(path.Base(dir))
	if path.Clean(path.Dir(dir)) != path.Clean(r.root) || !ok || topic != name || staleID != id {
		return false, fmt.Errorf("%w: %s is not the stale directory of %q, incarnation %s", ErrKept, dir, name, id)
	}
	info, err := r.fs.Stat(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	if !info.IsDir {
		return false, fmt.Errorf("%w: %s is not a directory", ErrKept, dir)
	}
	if err := r.checkMarker(dir, id); err != nil {
		return false, err
	}
	if err := commitlog.CheckTopicFormat(r.fs, dir); err != nil {
		return false, r.keepOtherFormat(dir, err)
	}
	bytes, err := r.removeTree(ctx, dir)
	if err != nil {
		return false, fmt.Errorf("remove %s: %w", dir, err)
	}
	if err := disk.SyncDir(r.fs, r.root); err != nil {
		return false, err
	}
	r.log.Info("reclaim: removed the data of a deleted topic", "topic", name, "topic_id", id, "dir", dir,
		"bytes", bytes, "reason", reason, "confirmation", "deletion confirmed by the raft leader, after a barrier")
	return true, nil
}

// keepOtherFormat reports a directory that stays because another release wrote it: the metadata of
// this release says nothing about its messages.
func (r *Reclaimer) keepOtherFormat(dir string, cause error) error {
	r.limiter.Warn(r.log, "format/"+dir, "reclaim: a directory of another data format is kept", "dir", dir, "err", cause)
	return fmt.Errorf("%w: %w", ErrKept, cause)
}

// checkMarker fails unless the directory's marker names the incarnation. It also accepts an empty
// directory without a marker, which is left by a removal that crashed before its last step.
func (r *Reclaimer) checkMarker(dir string, id model.Incarnation) error {
	marker, err := datadir.ReadMarker(r.fs, dir)
	if err != nil || marker == id {
		return err
	}
	if marker == "" {
		if entries, err := r.fs.List(dir); err != nil || len(entries) == 0 {
			return err
		}
	}
	return fmt.Errorf("%w: the marker of %s is %q, not %s", ErrKept, dir, marker, id)
}

// removeTree removes a topic directory: everything but the marker, a sync, then the
// marker and the directory itself. Links are removed, never followed.
func (r *Reclaimer) removeTree(ctx context.Context, dir string) (bytes int64, err error) {
	bytes, err = r.removeEntries(ctx, dir, 0)
	if err != nil {
		return bytes, err
	}
	if err := disk.SyncDir(r.fs, dir); err != nil {
		return bytes, err
	}
	err = r.fs.Remove(path.Join(dir, datadir.MarkerName))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return bytes, err
	}
	return bytes, r.fs.Remove(dir)
}

// removeEntries empties a directory, except for the marker at depth 0. It checks ctx between files.
func (r *Reclaimer) removeEntries(ctx context.Context, dir string, depth int) (bytes int64, err error) {
	if depth > depthMax {
		return 0, fmt.Errorf("%w: %s is more than %d directories deep", ErrKept, dir, depthMax)
	}
	entries, err := r.fs.List(dir)
	if err != nil {
		return 0, err
	}
	for _, e := range entries {
		if err := ctx.Err(); err != nil {
			return bytes, err
		}
		name := path.Join(dir, e.Name)
		switch {
		case depth == 0 && e.Name == datadir.MarkerName:
			continue
		case e.IsDir:
			n, err := r.removeEntries(ctx, name, depth+1)
			bytes += n
			if err != nil {
				return bytes, err
			}
		default:
			bytes += e.Size
		}
		if err := disk.RemoveIfExists(r.fs, name); err != nil {
			return bytes, err
		}
	}
	return bytes, nil
}

// treeSize sums the sizes of the files below a directory, and skips what cannot be read.
func (r *Reclaimer) treeSize(dir string, depth int) (bytes int64) {
	entries, err := r.fs.List(dir)
	if err != nil || depth > depthMax {
		return 0
	}
	for _, e := range entries {
		if e.IsDir {
			bytes += r.treeSize(path.Join(dir, e.Name), depth+1)
		} else {
			bytes += e.Size
		}
	}
	return bytes
}
