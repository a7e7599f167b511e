package broker

import (
	"errors"
	"fmt"
	"path"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/commitlog"
	"github.com/narad-mq/narad/internal/storage/datadir"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// marker returns the incarnation that a topic's directory belongs to, or "" if
// none. A damaged or unreadable marker does not make the partitions unavailable:
// the segments also record the incarnation, and the marker is rewritten from them.
// The caller holds the topic's guard.
func (b *Broker) marker(name, dir string) (model.Incarnation, error) {
	id, err := datadir.ReadMarker(b.opts.FS, dir)
	if err == nil {
		return id, nil
	}
	err = fmt.Errorf("marker of %s: %w", name, err)
	if !errors.Is(err, model.ErrCorrupt) && !disk.IsMediumError(err) {
		return "", err
	}
	if id, lerr := b.incarnationOf(dir); lerr != nil {
		return "", errors.Join(err, lerr)
	} else if id != "" {
		b.logger.Warn("a topic's incarnation marker is unreadable; rewriting it from the segment headers", "topic", name, "topic_id", id, "err", err)
		return id, datadir.WriteMarker(b.opts.FS, dir, id)
	}
	return "", nil
}

// incarnationOf returns the incarnation recorded in the segments under a topic's
// directory, or "" if there are no segments.
func (b *Broker) incarnationOf(dir string) (model.Incarnation, error) {
	infos, err := b.opts.FS.List(dir)
	if err != nil {
		return "", err
	}
	var unknown error
	for _, i := range infos {
		if _, ok := datadir.ParsePartition(i.Name); !ok || !i.IsDir {
			continue
		}
		id, err := commitlog.IncarnationOf(b.opts.FS, path.Join(dir, i.Name))
		if id != "" {
			return id, nil
		}
		unknown = errors.Join(unknown, err)
	}
	return "", unknown
}

// renameStale gives the directory of a deleted topic its stale name. A directory with segments of
// another version stays where it is.
func (b *Broker) renameStale(dir string, id model.Incarnation) (string, error) {
	if err := commitlog.CheckTopicFormat(b.opts.FS, dir); err != nil {
		return "", err
	}
	return datadir.SetAside(b.opts.FS, dir, id, b.opts.Clock.Now())
}
