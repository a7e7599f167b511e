package reclaim

import (
	"context"
	"errors"
	"fmt"
	"path"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/commitlog"
	"github.com/narad-mq/narad/internal/storage/datadir"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// sweepReplicas removes the replicas of a topic's partitions that this node should no longer hold.
func (r *Reclaimer) sweepReplicas(ctx context.Context, dir string, v *model.TopicView, s *Swept) error {
	entries, err := r.fs.List(dir)
	if err != nil {
		return err
	}
	var failed []error
	for _, e := range entries {
		p, partition := datadir.ParsePartition(e.Name)
		left := path.Join(dir, e.Name)
		switch {
		case !e.IsDir:
			continue
		case datadir.IsRetiredReplica(e.Name): // confirmed when it was renamed
		case !partition || v.SetOf(p) == nil || v.SetOf(p).Names(r.node):
			continue
		default:
			if left, err = r.retireReplica(ctx, v, p); err != nil || left == "" {
				failed = append(failed, err)
				continue
			}
		}
		if err := r.removeReplica(ctx, left, v.Name); err != nil {
			failed = append(failed, err)
			continue
		}
		s.Removed++
	}
	return errors.Join(failed...)
}

// retireReplica takes a replica out of service if the Raft leader confirms that it does not belong on this
// node. It returns the renamed directory, or "" if the replica stays.
func (r *Reclaimer) retireReplica(ctx context.Context, v *model.TopicView, p int) (left string, err error) {
	a, err := r.copies.Assignment(ctx, v.Name, p)
	if err != nil {
		return "", fmt.Errorf("%w, %w: %s/%d: %w", ErrKept, ErrUnconfirmed, v.Name, p, err)
	}
	if set := v.SetOf(p); a.Set == nil || a.Set.Epoch < set.Epoch || a.Set.Names(r.node) {
		return "", nil // another incarnation, or the replica belongs here again
	}
	if len(a.Set.InSync) < v.MinCopiesOf(a.Set) {
		return "", nil // this may still be the best remaining replica (RS-15)
	}
	return r.copies.RetireReplica(v.Name, v.ID, p, a.Set.Epoch)
}

func (r *Reclaimer) removeReplica(ctx context.Context, dir, topic string) error {
	if err := commitlog.CheckSegments(r.fs, dir); err != nil {
		return r.keepOtherFormat(dir, err)
	}
	bytes, err := r.removeEntries(ctx, dir, 1)
	if err == nil {
		err = errors.Join(r.fs.Remove(dir), disk.SyncDir(r.fs, path.Dir(dir)))
	}
	if err != nil {
		return fmt.Errorf("remove %s: %w", dir, err)
	}
	r.log.Info("reclaim: removed a replica that is no longer assigned to this node", "topic", topic, "dir", dir, "bytes", bytes,
		"confirmation", "by the raft leader, after a barrier")
	return nil
}
