package reclaim

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/datadir"
)

// Purge removes the data of one deleted incarnation from this node, for the handler of a delete or for a
// peer. It waits up to 5 s for the local metadata to show the deletion.
//
// It returns nil if nothing of the incarnation is left here, model.ErrPurgeDeferred if the metadata still
// shows it, and ErrKept if the Raft leader did not confirm the deletion. Any other error means that a step
// failed; the data is then intact, or a sweep will find it.
//
// A peer of an older release sends an empty id. Purge then uses the incarnation in the directory's marker,
// and keeps a directory that has no marker.
func (r *Reclaimer) Purge(ctx context.Context, name string, id model.Incarnation) error {
	if err := model.PathElement(name); err != nil {
		return fmt.Errorf("%w: %w", model.ErrInvalid, err)
	}
	if id == "" {
		marker, err := datadir.ReadMarker(r.fs, path.Join(r.root, name))
		if errors.Is(err, fs.ErrNotExist) || err == nil && marker == "" {
			return nil
		}
		if err != nil {
			return fmt.Errorf("marker of %s: %w", name, err)
		}
		id = marker
	}
	if _, err := model.ParseIncarnation(string(id)); err != nil {
		return fmt.Errorf("%w: purge of %q: %w", model.ErrInvalid, name, err)
	}
	if err := r.awaitMetadata(ctx, name, id); err != nil {
		return err
	}
	return r.purgeNow(ctx, name, id)
}

// awaitMetadata waits until the local metadata shows no topic with that name and incarnation.
func (r *Reclaimer) awaitMetadata(ctx context.Context, name string, id model.Incarnation) error {
	if !r.shows(name, id) {
		return nil
	}
	limit := r.clock.NewTimer(purgeWait)
	defer limit.Stop()
	poll := r.clock.NewTimer(metadataPoll)
	defer poll.Stop()
	for {
		select {
		case <-poll.C():
			if !r.shows(name, id) {
				return nil
			}
			poll.Reset(metadataPoll)
		case <-limit.C():
			r.log.Warn("purge deferred: the local metastore still shows the topic incarnation; its data stays until a later purge or sweep",
				"topic", name, "purged_incarnation", id, "waited", purgeWait)
			return fmt.Errorf("%w: %q, incarnation %s", model.ErrPurgeDeferred, name, id)
		case <-ctx.Done():
			return fmt.Errorf("%w: %q, incarnation %s: %w", model.ErrPurgeDeferred, name, id, ctx.Err())
		}
	}
}

func (r *Reclaimer) shows(name string, id model.Incarnation) bool {
	v, ok := r.topics.Topic(name)
	return ok && !id.Differs(v.ID)
}

// purgeNow is Purge without the wait.
func (r *Reclaimer) purgeNow(ctx context.Context, name string, id model.Incarnation) error {
	if err := r.acquire(ctx); err != nil {
		return err
	}
	defer r.release()
	_, err := r.purge(ctx, name, id, "topic deleted")
	return err
}
