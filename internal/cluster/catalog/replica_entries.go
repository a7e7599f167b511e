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
	Epoch     uint64            `json:"epoch,omitempty"` // of the record it was made from; 0 = there was none
	Set       model.ReplicaSet  `json:"set"`             // its epoch is ignored: it becomes the next one
}

// ChangeReplicas (type 39) changes replica sets, each by itself: one whose record has another
// epoch by now, whose partition is gone, or which is no replica set, is passed over. When that is
// all of them the entry is refused, with the first reason.
type ChangeReplicas struct {
	Changes []ReplicaChange `json:"changes"`
}

func (c ChangeReplicas) apply(t *txn) error {
	if len(c.Changes) > ReplicaChangesMax {
		return refusef(model.ErrInvalid, "%d changes of replica sets, at most %d", len(c.Changes), ReplicaChangesMax)
	}
	changed, first := false, refusef(model.ErrInvalid, "no changes of replica sets")
	for i := range c.Changes {
		var refused *refusal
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

// changeReplicas applies one change, or refuses it.
func (t *txn) changeReplicas(c *ReplicaChange) error {
	if err := t.checkReplicas(c); err != nil {
		return err
	}
	rec, ok, err := getJSON[model.Topic](t.tx, bucketTopics, []byte(c.Topic))
	if err != nil {
		return err
	}
	if !ok || rec.ID != c.ID || c.Partition >= rec.Partitions {
		return refusef(model.ErrConflict, "%s/%d of %s is gone", c.Topic, c.Partition, c.ID)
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
		return refusef(model.ErrConflict, "the replica set of %s/%d has epoch %d, not %d", c.Topic, c.Partition, epoch, c.Epoch)
	}
	set := c.Set
	set.Epoch = epoch + 1
	if set.Settled() {
		set.Reason, set.Since = "", 0
	}
	enough := rec.MinCopies()
	if set.MinInSync > 1 && rec.MinInSync == 0 {
		enough = min(enough+1, rec.Copies()) // three that are to be five go on without one of them meanwhile
	}
	if len(set.InSync) >= enough {
		set.MinInSync = 0
	}
	return t.putPlacement(c.Topic, c.Partition, placement{Owner: set.Leader, Set: &set})
}

// checkReplicas refuses what is no replica set: the leader leads a volume in sync, nobody is
// named twice, and nobody who was removed is named.
func (t *txn) checkReplicas(c *ReplicaChange) error {
	s := &c.Set
	if _, ok := model.VolumeOf(s.InSync, s.Leader); !ok || c.Partition < 0 {
		return refusef(model.ErrInvalid, "%s/%d: leader %q is not in sync", c.Topic, c.Partition, s.Leader)
	}
	if n := len(s.Replicas); n < 1 || n > model.ReplicasMax || len(s.InSync)+len(s.Eligible) > replicaVolumesMax {
		return refusef(model.ErrInvalid, "%s/%d: %d replicas, want 1 to %d", c.Topic, c.Partition, n, model.ReplicasMax)
	}
	if twice(s.Replicas, func(id string) string { return id }) || twice(s.InSync, func(v model.Volume) string { return v.Node }) {
		return refusef(model.ErrInvalid, "%s/%d: a member is named twice", c.Topic, c.Partition)
	}
	for _, id := range s.Replicas {
		if id == "" {
			return refusef(model.ErrInvalid, "%s/%d: a replica without a member", c.Topic, c.Partition)
		}
		if err := t.checkOwner(id); err != nil {
			return err
		}
	}
	return nil
}

// replicaVolumesMax bounds the volumes that a record names: those of the old wish and of the
// new, and blank ones that took the place of others.
const replicaVolumesMax = 4 * model.ReplicasMax

func twice[T any](all []T, name func(T) string) bool {
	for i := range all {
		if slices.ContainsFunc(all[:i], func(other T) bool { return name(other) == name(all[i]) }) {
			return true
		}
	}
	return false
}
