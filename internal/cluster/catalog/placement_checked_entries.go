package catalog

import "github.com/narad-mq/narad/internal/base/model"

// InsertPlacement (type 29) places partitions First, First+1 and so on of a specific incarnation.
// It skips partitions that already have a leader, and is rejected with ErrConflict if it would
// place none. It can also be rejected with ErrTopicChanged, ErrMemberRemoved or ErrInvalid.
type InsertPlacement struct {
	Topic  string            `json:"topic"`
	ID     model.Incarnation `json:"id"`
	First  int               `json:"first,omitempty"`
	Owners []string          `json:"owners"` // "" skips a partition
}

func (c InsertPlacement) apply(t *txn) error {
	rec, err := t.topicOf(c.Topic, c.ID)
	if err != nil {
		return err
	}
	if c.First < 0 || c.First >= rec.Partitions {
		return rejectf(model.ErrInvalid, "first partition %d of %q, want 0 to %d", c.First, c.Topic, rec.Partitions-1)
	}
	if err := t.checkOwners(c.Owners, rec.Partitions-c.First); err != nil {
		return err
	}
	free := 0
	for i, id := range c.Owners {
		a, err := t.placement(c.Topic, c.First+i)
		if err != nil {
			return err
		}
		if id != "" && a.Owner == "" {
			free++
		}
	}
	if free == 0 {
		return rejectf(model.ErrConflict, "every partition of %q from %d on is already assigned", c.Topic, c.First)
	}
	return t.place(c.Topic, c.First, c.Owners)
}

// PrunePlacement (type 30) deletes an orphaned assignment row: its topic is gone, or its partition
// is past the topic's count. It is rejected with ErrConflict if the partition exists.
type PrunePlacement struct {
	Topic     string `json:"topic"`
	Partition int    `json:"partition"`
}

func (c PrunePlacement) apply(t *txn) error {
	rec, ok, err := getJSON[model.Topic](t.tx, bucketTopics, []byte(c.Topic))
	if err != nil {
		return err
	}
	if ok && c.Partition >= 0 && c.Partition < rec.Partitions {
		return rejectf(model.ErrConflict, "%s/%d is a partition of the topic", c.Topic, c.Partition)
	}
	if err := model.PathElement(c.Topic); err != nil || c.Partition < 0 {
		return rejectf(model.ErrInvalid, "no assignment row can be that of %q/%d", c.Topic, c.Partition)
	}
	return t.remove(bucketAssignments, numbered(c.Topic, c.Partition))
}

// MarkSilent (type 31) marks a member dead. It is rejected with ErrConflict if the member's last
// heartbeat is no longer the one that the decision was based on.
type MarkSilent struct {
	ID          string `json:"id"`
	HeartbeatAt int64  `json:"heartbeat_at"` // Unix milliseconds, from the record that was checked
}

func (c MarkSilent) apply(t *txn) error {
	m, err := t.member(c.ID)
	if err != nil {
		return err
	}
	if m.HeartbeatAt != c.HeartbeatAt {
		return rejectf(model.ErrConflict, "the last heartbeat of member %q is at %d, not %d", c.ID, m.HeartbeatAt, c.HeartbeatAt)
	}
	m.Status = model.MemberDead
	return t.putMember(m)
}
