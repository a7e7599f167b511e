package catalog

import (
	"errors"
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
)

// ReplicaChangesMax bounds the changes of one entry, so that it stays below EntryBytesMax.
const ReplicaChangesMax = 1024

// ReplicaChange is a compare-and-set of one partition's replica set (RS-1).
type ReplicaChange struct {
	Topic     string            `json:"topic"`
	ID        model.Incarnation `json:"id"`
	Partition int               `json:"partition"`
	Epoch     uint64            `json:"epoch,omitempty"` // the expected current epoch; 0 = no replica set yet
	Set       model.ReplicaSet  `json:"set"`             // its epoch is ignored and set to Epoch+1
}

// ChangeReplicas (type 39) changes replica sets independently of each other. It skips a change if
// the epoch is stale, the partition is gone or the set is invalid. If it skips all changes, the
// entry is rejected with the first reason.
type ChangeReplicas struct {
	Changes []ReplicaChange `json:"changes"`
}

func (c ChangeReplicas) apply(t *txn) error {
	if len(c.Changes) > ReplicaChangesMax {
		return rejectf(model.ErrInvalid, "%d changes of replica sets, at most %d", len(c.Changes), ReplicaChangesMax)
	}
	changed, first := false, rejectf(model.ErrInvalid, "no changes of replica sets")
	for i := range c.Changes {
		var refused *rejection
		switch err := t.changeReplicas(&c.Changes[i]); {
		case err == nil:
			changed = true
		case !errors.As(err, &refused):
			return err
		case i == 0:
			first = err
		}
	}
	if changed {
		return nil
	}
	return first
}

// changeReplicas applies one change, or rejects it.
func (t *txn) changeReplicas(c *ReplicaChange) error {
	if err := t.checkReplicas(c); err != nil {
		return err
	}
	rec, ok, err := getJSON[model.Topic](t.tx, bucketTopics, []byte(c.Topic))
	if err != nil {
		return err
	}
	if !ok || rec.ID != c.ID || c.Partition >= rec.Partitions {
		return rejectf(model.ErrConflict, "%s/%d of %s is gone", c.Topic, c.Partition, c.ID)
	}
	a, err := t.placement(c.Topic, c.Partition)
	if err != nil {
		return err
	}
	epoch := uint64(0)
	if a.Set != nil {
		epoch = a.Set.Epoch
	}
	if epoch != c.Epoch {
		return rejectf(model.ErrConflict, "the replica set of %s/%d has epoch %d, not %d", c.Topic, c.Partition, epoch, c.Epoch)
	}
	set := c.Set
	set.Epoch = epoch + 1
	if set.Settled() {
		set.Reason, set.Since = "", 0
	}
	enough := rec.MinCopies()
	if set.MinInSync > 1 && rec.MinInSync == 0 {
		enough = min(enough+1, rec.Copies()) // growing from three to five replicas tolerates one failure meanwhile
	}
	if len(set.InSync) >= enough {
		set.MinInSync = 0
	}
	return t.putPlacement(c.Topic, c.Partition, placement{Owner: set.Leader, Set: &set})
}

// checkReplicas rejects an invalid replica set. The leader must be in sync, no member may appear
// twice, and no replica may be on a removed member.
func (t *txn) checkReplicas(c *ReplicaChange) error {
	s := &c.Set
	if _, ok := model.VolumeOf(s.InSync, s.Leader); !ok || c.Partition < 0 {
		return rejectf(model.ErrInvalid, "%s/%d: leader %q is not in sync", c.Topic, c.Partition, s.Leader)
	}
	if n := len(s.Replicas); n < 1 || n > model.ReplicasMax || len(s.InSync)+len(s.Eligible) > replicaVolumesMax {
		return rejectf(model.ErrInvalid, "%s/%d: %d replicas, want 1 to %d", c.Topic, c.Partition, n, model.ReplicasMax)
	}
	if hasDuplicate(s.Replicas, func(id string) string { return id }) || hasDuplicate(s.InSync, func(v model.Volume) string { return v.Node }) {
		return rejectf(model.ErrInvalid, "%s/%d: a member is named twice", c.Topic, c.Partition)
	}
	for _, id := range s.Replicas {
		if id == "" {
			return rejectf(model.ErrInvalid, "%s/%d: a replica without a member", c.Topic, c.Partition)
		}
		if err := t.checkOwner(id); err != nil {
			return err
		}
	}
	return nil
}

// replicaVolumesMax limits the data directories in a replica set: those of the old and new target
// sets, plus empty ones that replaced others.
const replicaVolumesMax = 4 * model.ReplicasMax

func hasDuplicate[T any](all []T, name func(T) string) bool {
	for i := range all {
		if slices.ContainsFunc(all[:i], func(other T) bool { return name(other) == name(all[i]) }) {
			return true
		}
	}
	return false
}
