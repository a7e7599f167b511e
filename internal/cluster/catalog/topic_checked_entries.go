package catalog

import (
	"cmp"
	"encoding/json"

	"github.com/narad-mq/narad/internal/base/model"
)

// ParentLink is the fan-out link a topic is created with.
type ParentLink struct {
	Name    string            `json:"name"`
	ID      model.Incarnation `json:"id"`    // the incarnation that the proposer checked
	Epoch   string            `json:"epoch"` // 16 hex, made by the proposer
	DelayMS int64             `json:"delay_ms,omitempty"`
	Offsets []int64           `json:"offsets,omitempty"` // start offset per parent partition
}

// CreateLinkedTopic (type 23) atomically creates a topic, its first schema version and its link to
// a parent. A topic without its own schema adopts its parent's history. It is rejected with the
// errors of CreateTopic, with ErrNameTaken for a name that differs from another only in letter
// case, and with ErrTopicNotFound, ErrTopicChanged or ErrConflict if the parent cannot be linked.
type CreateLinkedTopic struct {
	Topic  model.Topic     `json:"topic"`            // links and role are ignored
	Owners []string        `json:"owners,omitempty"` // by partition, "" or missing = unassigned
	Schema json.RawMessage `json:"schema,omitempty"` // version 1; none when empty
	Parent *ParentLink     `json:"parent,omitempty"`
}

func (c CreateLinkedTopic) apply(t *txn) error {
	c.Topic = unreplicated(c.Topic)
	return c.create(t)
}

// create implements apply for a topic whose replication factor is already validated.
func (c CreateLinkedTopic) create(t *txn) error {
	rec := unlinked(c.Topic)
	rec.Children = nil
	if err := t.checkNewTopic(&rec, c.Owners); err != nil {
		return err
	}
	if t.tx.Bucket(bucketUsers).Get([]byte(rec.Owner)) == nil {
		rec.Owner = "" // the user was deleted meanwhile; act as if that happened after the create
	}
	if twin, taken := t.caseTwin(rec.Name); taken {
		return rejectf(model.ErrNameTaken, "%q exists", twin)
	}
	if err := t.checkWithTopics(rec.CheckRelated); err != nil {
		return err
	}
	var history [][]byte
	if len(c.Schema) > 0 {
		history = [][]byte{c.Schema}
	}
	var parent model.Topic
	if c.Parent != nil {
		var err error
		if parent, err = t.topicOf(c.Parent.Name, c.Parent.ID); err != nil {
			return err
		}
		if err := linkable(&parent, &rec); err != nil {
			return err
		}
		adopted, err := t.adopt(parent.Name, rec.Name, history, sameJSON)
		if err != nil {
			return err
		}
		history = append(history, adopted...)
	}
	if err := t.checkBudgetsOfNew(rec.Name, history); err != nil {
		return err
	}
	return t.createLinked(rec, c, parent, history)
}

// createLinked writes what apply has checked.
func (t *txn) createLinked(rec model.Topic, c CreateLinkedTopic, parent model.Topic, history [][]byte) error {
	if err := t.clearName(rec.Name); err != nil {
		return err
	}
	if p := c.Parent; p != nil {
		rec.Parent, rec.AttachEpoch, rec.FanoutDelayMS, rec.AttachOffsets = p.Name, p.Epoch, p.DelayMS, p.Offsets
		parent.Children = append(parent.Children, rec.Name)
		if err := t.putTopic(parent); err != nil {
			return err
		}
	}
	if err := t.putTopic(rec); err != nil {
		return err
	}
	if err := t.adoptHistory(rec.Name, history); err != nil {
		return err
	}
	return t.place(rec.Name, 0, c.Owners)
}

// checkBudgetsOfNew is checkBudgets for a topic whose versions are all new.
func (t *txn) checkBudgetsOfNew(topic string, history [][]byte) error {
	var add int64
	for _, doc := range history {
		add += int64(len(doc))
	}
	if err := checkSchemaBudget("topic "+topic, 0, add, SchemaTopicBytesMax); err != nil {
		return err
	}
	return checkSchemaBudget("the cluster", t.before.schemaBytes.Load()+t.schemaBytes, add, SchemaClusterBytesMax)
}

// caseTwin finds a topic whose name differs from name only by letter case.
func (t *txn) caseTwin(name string) (twin string, found bool) {
	key := foldName(name)
	consider := func(other string) {
		if other == name || foldName(other) != key || t.tx.Bucket(bucketTopics).Get([]byte(other)) == nil {
			return
		}
		if !found || other < twin {
			twin, found = other, true
		}
	}
	for _, other := range t.before.foldsOf(key) {
		consider(other)
	}
	for other := range t.touched {
		consider(other)
	}
	return twin, found
}

// AlterTopic (type 24) changes the fields that are set, for a specific incarnation. The partition
// count never shrinks. The owner, creation time, visibility timeout and links are unchanged. It is
// rejected with ErrTopicChanged or ErrInvalid, or with ErrConflict if remote children forbid the
// change.
type AlterTopic struct {
	Name           string            `json:"name"`
	ID             model.Incarnation `json:"id"`
	RetentionMS    *int64            `json:"retention_ms,omitempty"`
	MaxInFlight    *int              `json:"max_in_flight,omitempty"`
	MaxAckedAhead  *int              `json:"max_acked_ahead,omitempty"`
	Partitions     *int              `json:"partitions,omitempty"`
	PartitionsFrom int               `json:"partitions_from,omitempty"` // count the owners were computed from
	Owners         []string          `json:"owners,omitempty"`          // of the added partitions
}

func (c AlterTopic) apply(t *txn) error {
	rec, err := t.topicOf(c.Name, c.ID)
	if err != nil {
		return err
	}
	return t.alter(rec, c.update())
}

// update returns the equivalent command that every release applies.
func (c AlterTopic) update() UpdateTopic {
	return UpdateTopic{
		Name: c.Name, ID: c.ID, RetentionMS: c.RetentionMS, MaxInFlight: c.MaxInFlight, MaxAckedAhead: c.MaxAckedAhead,
		Partitions: c.Partitions, PartitionsFrom: c.PartitionsFrom, Owners: c.Owners,
	}
}

// AlterVisibility (type 43) changes a topic's visibility timeout. It is not a field of AlterTopic,
// because an older release would silently ignore that field. It is rejected with the same errors as
// AlterReplicas.
type AlterVisibility struct {
	Name      string            `json:"name"`
	ID        model.Incarnation `json:"id"`
	TimeoutMS int64             `json:"timeout_ms"`
}

func (c AlterVisibility) apply(t *txn) error {
	rec, err := t.topicOf(c.Name, c.ID)
	if err != nil {
		return err
	}
	if err := t.checkRemoteRules(&rec, nil); err != nil {
		return err
	}
	if c.TimeoutMS < 1 || c.TimeoutMS > model.VisibilityMSMax {
		return rejectf(model.ErrInvalid, "visibility timeout of %d ms, want 1 to %d", c.TimeoutMS, model.VisibilityMSMax)
	}
	rec.VisibilityTimeoutMS = c.TimeoutMS
	return t.putTopic(rec)
}

// AlterSettings (type 45) changes any of a topic's settings and labels, all or none. The proposer has replaced
// zeros with its defaults. It is rejected with ErrTopicNotFound, ErrTopicChanged, ErrInvalid or
// ErrConflict. A new setting needs no new entry type: the proposer first raises the cluster's format
// to the one that the setting needs, as it does before a create.
type AlterSettings struct {
	Name     string              `json:"name"`
	ID       model.Incarnation   `json:"id"`
	Settings model.TopicSettings `json:"settings"`
	Labels   model.LabelChange   `json:"labels,omitempty"`
}

func (c AlterSettings) apply(t *txn) error {
	rec, err := t.topicOf(c.Name, c.ID)
	if err != nil {
		return err
	}
	if err := t.checkRemoteRules(&rec, nil); err != nil {
		return err
	}
	if err := t.checkWithTopics(func(topics model.TopicLookup) (err error) {
		rec, err = rec.Altered(c.Settings, topics)
		rec.Labels = rec.Labels.With(c.Labels)
		return cmp.Or(err, rec.Labels.Check())
	}); err != nil {
		return err
	}
	return t.putTopic(rec)
}

// RemoveTopic (type 25) is DeleteTopic for a specific incarnation.
type RemoveTopic struct {
	Name string            `json:"name"`
	ID   model.Incarnation `json:"id"`
}

func (c RemoveTopic) apply(t *txn) error {
	rec, err := t.topicOf(c.Name, c.ID)
	if err != nil {
		return err
	}
	return t.deleteTopic(rec)
}
