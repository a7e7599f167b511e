package catalog

import "github.com/narad-mq/narad/internal/base/model"

// assigned reads a partition's placement, and rejects a partition outside the topic's range.
func (t *txn) assigned(topic string, p int) (placement, error) {
	rec, err := t.topic(topic)
	if err != nil {
		return placement{}, err
	}
	if p < 0 || p >= rec.Partitions {
		return placement{}, rejectf(model.ErrInvalid, "partition %d of %q, want 0 to %d", p, topic, rec.Partitions-1)
	}
	return t.placement(topic, p)
}

// AssignPartition (type 8) sets a partition's leader unconditionally. It ends any move to that
// member.
type AssignPartition struct {
	Topic     string `json:"topic"`
	Partition int    `json:"partition"`
	Owner     string `json:"owner"`
}

func (c AssignPartition) apply(t *txn) error {
	a, err := t.assigned(c.Topic, c.Partition)
	if err != nil {
		return err
	}
	if err := t.checkOwner(c.Owner); err != nil {
		return err
	}
	a.Owner = c.Owner
	if a.Target == c.Owner {
		a.Target = ""
	}
	return t.putPlacement(c.Topic, c.Partition, a)
}

// SetTarget (type 9) starts moving a partition to a member. The current leader keeps serving it
// until FlipPartition.
type SetTarget struct {
	Topic     string `json:"topic"`
	Partition int    `json:"partition"`
	Target    string `json:"target"`
}

func (c SetTarget) apply(t *txn) error {
	a, err := t.assigned(c.Topic, c.Partition)
	if err != nil {
		return err
	}
	switch {
	case c.Target == "":
		return rejectf(model.ErrInvalid, "move of %s/%d names no target", c.Topic, c.Partition)
	case a.Owner == "":
		return rejectf(model.ErrConflict, "%s/%d has no owner to move from", c.Topic, c.Partition)
	case a.Owner == c.Target:
		return rejectf(model.ErrConflict, "%s/%d is owned by %q already", c.Topic, c.Partition, c.Target)
	}
	if err := t.checkOwner(c.Target); err != nil {
		return err
	}
	a.Target = c.Target
	return t.putPlacement(c.Topic, c.Partition, a)
}

// ClearTarget (type 10) cancels a move. If Target is set, it cancels only a move to that member.
type ClearTarget struct {
	Topic     string `json:"topic"`
	Partition int    `json:"partition"`
	Target    string `json:"target,omitempty"`
}

func (c ClearTarget) apply(t *txn) error {
	a, err := t.assigned(c.Topic, c.Partition)
	if err != nil {
		return err
	}
	if a.Target == "" || c.Target != "" && c.Target != a.Target {
		return rejectf(model.ErrConflict, "%s/%d moves to %q, not to %q", c.Topic, c.Partition, a.Target, c.Target)
	}
	a.Target = ""
	return t.putPlacement(c.Topic, c.Partition, a)
}

// FlipPartition (type 11) makes the target of a move the partition's leader. It is rejected with
// ErrConflict unless Target is the recorded target.
type FlipPartition struct {
	Topic     string `json:"topic"`
	Partition int    `json:"partition"`
	Target    string `json:"target"`
}

func (c FlipPartition) apply(t *txn) error {
	a, err := t.assigned(c.Topic, c.Partition)
	if err != nil {
		return err
	}
	if c.Target == "" || a.Target != c.Target {
		return rejectf(model.ErrConflict, "%s/%d moves to %q, not to %q", c.Topic, c.Partition, a.Target, c.Target)
	}
	return t.putPlacement(c.Topic, c.Partition, placement{Owner: c.Target})
}

// PlacePartitions (type 22) places partitions First, First+1 and so on, and skips those that
// already have a leader. If ID is set, a different incarnation is rejected with ErrTopicChanged.
type PlacePartitions struct {
	Topic  string            `json:"topic"`
	ID     model.Incarnation `json:"id,omitempty"`
	First  int               `json:"first,omitempty"`
	Owners []string          `json:"owners"`
}

func (c PlacePartitions) apply(t *txn) error {
	rec, err := t.topicMatching(c.Topic, c.ID)
	if err != nil {
		return err
	}
	if c.First < 0 || c.First > rec.Partitions {
		return rejectf(model.ErrInvalid, "first partition %d of %q, want 0 to %d", c.First, c.Topic, rec.Partitions)
	}
	if err := t.checkOwners(c.Owners, rec.Partitions-c.First); err != nil {
		return err
	}
	return t.place(c.Topic, c.First, c.Owners)
}
