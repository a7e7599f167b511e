package catalog

import (
	"cmp"
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
)

// CreateTopic (type 1) creates a topic. Rows left under the name by an earlier
// topic are dropped. It is rejected with ErrTopicExists, ErrMemberRemoved or ErrInvalid.
type CreateTopic struct {
	Topic  model.Topic `json:"topic"`            // links and role are ignored
	Owners []string    `json:"owners,omitempty"` // by partition, "" or missing = unassigned
}

func (c CreateTopic) apply(t *txn) error {
	rec := unlinked(unreplicated(c.Topic))
	rec.Children = nil
	if err := t.checkNewTopic(&rec, c.Owners); err != nil {
		return err
	}
	if err := t.clearName(rec.Name); err != nil {
		return err
	}
	if err := t.putTopic(rec); err != nil {
		return err
	}
	return t.place(rec.Name, 0, c.Owners)
}

// checkNewTopic rejects a topic that cannot be created, or is there already.
func (t *txn) checkNewTopic(rec *model.Topic, owners []string) error {
	if err := model.PathElement(rec.Name); err != nil {
		return rejectf(model.ErrInvalid, "%w", err)
	}
	if _, err := model.ParseIncarnation(string(rec.ID)); err != nil {
		return rejectf(model.ErrInvalid, "%w", err)
	}
	if rec.Partitions < 1 || rec.Partitions > partitionsStoredMax {
		return rejectf(model.ErrInvalid, "partitions %d, want 1 to %d", rec.Partitions, partitionsStoredMax)
	}
	if t.tx.Bucket(bucketTopics).Get([]byte(rec.Name)) != nil {
		return reject(model.ErrTopicExists)
	}
	return t.checkOwners(owners, rec.Partitions)
}

// clearName deletes the assignment and schema rows under a name, when a topic is deleted or
// created.
func (t *txn) clearName(name string) error {
	t.touch(name, touchAll)
	if err := t.dropRows(bucketAssignments, name); err != nil {
		return err
	}
	return t.dropSchemas(name)
}

// checkOwners rejects a list with more leaders than partitions, or with a member that may not lead.
func (t *txn) checkOwners(owners []string, partitions int) error {
	if len(owners) > partitions {
		return rejectf(model.ErrInvalid, "%d owners for %d partitions", len(owners), partitions)
	}
	for i, id := range owners {
		if i > 0 && id == owners[i-1] {
			continue
		}
		if err := t.checkOwner(id); err != nil {
			return err
		}
	}
	return nil
}

// place writes the leaders of partitions first, first+1 and so on. It never replaces a leader.
func (t *txn) place(topic string, first int, owners []string) error {
	for i, id := range owners {
		if id == "" {
			continue
		}
		a, err := t.placement(topic, first+i)
		if err != nil {
			return err
		}
		if a.Owner != "" {
			continue
		}
		a.Owner = id
		if err := t.putPlacement(topic, first+i, a); err != nil {
			return err
		}
	}
	return nil
}

// UpdateTopic (type 2) changes the fields that are set. It is rejected with ErrTopicChanged if ID
// is set and names a different incarnation, or if Partitions is set and the current count is not
// PartitionsFrom. The count never shrinks.
type UpdateTopic struct {
	Name           string            `json:"name"`
	ID             model.Incarnation `json:"id,omitempty"`
	RetentionMS    *int64            `json:"retention_ms,omitempty"`
	MaxInFlight    *int              `json:"max_in_flight,omitempty"`
	MaxAckedAhead  *int              `json:"max_acked_ahead,omitempty"`
	Owner          *string           `json:"owner,omitempty"` // username
	Partitions     *int              `json:"partitions,omitempty"`
	PartitionsFrom int               `json:"partitions_from,omitempty"` // count the owners were computed from
	Owners         []string          `json:"owners,omitempty"`          // of the added partitions
}

func (c UpdateTopic) apply(t *txn) error {
	rec, err := t.topicMatching(c.Name, c.ID)
	if err != nil {
		return err
	}
	return t.alter(rec, c)
}

// alter writes a record with the fields that are set in c.
func (t *txn) alter(rec model.Topic, c UpdateTopic) error {
	if err := t.checkRemoteRules(&rec, c.RetentionMS); err != nil {
		return err
	}
	before := rec.Partitions
	if c.Partitions != nil {
		if before != c.PartitionsFrom {
			return reject(model.ErrTopicChanged)
		}
		if *c.Partitions <= before || *c.Partitions > partitionsStoredMax {
			return rejectf(model.ErrInvalid, "partitions %d, want %d to %d", *c.Partitions, before+1, partitionsStoredMax)
		}
		if err := t.checkOwners(c.Owners, *c.Partitions-before); err != nil {
			return err
		}
		rec.Partitions = *c.Partitions
	} else if len(c.Owners) > 0 {
		return rejectf(model.ErrInvalid, "%d owners without new partitions", len(c.Owners))
	}
	setIf(&rec.RetentionMS, c.RetentionMS)
	setIf(&rec.MaxInFlight, c.MaxInFlight)
	setIf(&rec.MaxAckedAhead, c.MaxAckedAhead)
	setIf(&rec.Owner, c.Owner)
	if err := t.putTopic(rec); err != nil {
		return err
	}
	return t.place(c.Name, before, c.Owners)
}

// checkRemoteRules rejects any change of a remote child's stub, and a retention too
// short for the remote children a topic has.
func (t *txn) checkRemoteRules(rec *model.Topic, retention *int64) error {
	if rec.Remote != nil {
		return rejectf(model.ErrConflict, "remote child %q lives on remote %s", rec.Name, rec.Remote.Name)
	}
	if retention == nil {
		return nil
	}
	return t.checkWithTopics(func(topics model.TopicLookup) error { return rec.CheckRemoteRetention(*retention, topics) })
}

// checkWithTopics runs a check that reads other topics, and turns its error into a rejection.
func (t *txn) checkWithTopics(check func(model.TopicLookup) error) error {
	var failed error
	err := check(func(name string) *model.Topic {
		rec, ok, err := getJSON[model.Topic](t.tx, bucketTopics, []byte(name))
		if failed = cmp.Or(failed, err); !ok {
			return nil
		}
		return &rec
	})
	if failed != nil || err == nil {
		return failed
	}
	return reject(err)
}

func setIf[T any](dst *T, src *T) {
	if src != nil {
		*dst = *src
	}
}

// DeleteTopic (type 3) deletes a topic with its assignments and schemas, and unlinks it from its
// parent. Local children become standalone, and remote children are deleted. If ID is set, a
// different incarnation is rejected with ErrTopicChanged.
type DeleteTopic struct {
	Name string            `json:"name"`
	ID   model.Incarnation `json:"id,omitempty"`
}

func (c DeleteTopic) apply(t *txn) error {
	rec, err := t.topicMatching(c.Name, c.ID)
	if err != nil {
		return err
	}
	return t.deleteTopic(rec)
}

// deleteTopic deletes a record and everything under its name, and unlinks it.
func (t *txn) deleteTopic(rec model.Topic) error {
	if rec.Parent != "" {
		if err := t.forgetChild(rec.Parent, rec.Name); err != nil {
			return err
		}
	}
	for _, name := range rec.Children {
		child, ok, err := getJSON[model.Topic](t.tx, bucketTopics, []byte(name))
		if err != nil {
			return err
		}
		if !ok || child.Parent != rec.Name {
			continue
		}
		if child.Remote != nil {
			err = t.drop(name) // a remote child cannot exist without its parent
		} else {
			err = t.putTopic(unlinked(child))
		}
		if err != nil {
			return err
		}
	}
	return t.drop(rec.Name)
}

// drop deletes a record and the rows under its name.
func (t *txn) drop(name string) error {
	if err := t.clearName(name); err != nil {
		return err
	}
	return t.remove(bucketTopics, []byte(name))
}

// forgetChild removes a child from its parent's list. A missing parent is not an error.
func (t *txn) forgetChild(parent, child string) error {
	rec, ok, err := getJSON[model.Topic](t.tx, bucketTopics, []byte(parent))
	if err != nil || !ok {
		return err
	}
	rec.Children = slices.DeleteFunc(rec.Children, func(c string) bool { return c == child })
	return t.putTopic(rec)
}

// unlinked is the record of a child without its link.
func unlinked(rec model.Topic) model.Topic {
	rec.Parent, rec.AttachEpoch, rec.AttachOffsets, rec.FanoutDelayMS, rec.Remote = "", "", nil, 0, nil
	return rec
}
