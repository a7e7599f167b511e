package catalog

import (
	"bytes"
	"errors"
	"fmt"

	"go.etcd.io/bbolt"

	"github.com/narad-mq/narad/internal/base/model"
)

// changes reads back what the transaction touched.
func (t *txn) changes() (changes, error) {
	ch := changes{schemaBytes: t.before.schemaBytes.Load() + t.schemaBytes, moved: t.moved, cluster: t.cluster}
	if len(t.touched) > 0 {
		ch.topics = make(topicMap, len(t.touched))
	}
	for name, what := range t.touched {
		v, err := t.readView(name, what)
		if err != nil {
			return changes{}, err
		}
		ch.topics[name] = v
		ch.moved[DomainTopics] = true
		ch.moved[DomainAssignments] = ch.moved[DomainAssignments] || what&touchPlacement != 0
		ch.moved[DomainSchemas] = ch.moved[DomainSchemas] || what&touchSchema != 0
	}
	if t.moved[DomainMembers] {
		var err error
		if ch.members, err = readJSON[model.Member](t.tx, bucketMembers, ""); err != nil {
			return changes{}, err
		}
	}
	return ch, nil
}

// readView builds the view of one topic, nil when it does not exist.
func (t *txn) readView(name string, what touch) (*model.TopicView, error) {
	rec, ok, err := getJSON[model.Topic](t.tx, bucketTopics, []byte(name))
	if err != nil || !ok {
		return nil, err
	}
	v := newView(rec)
	v.SchemaVersion = latestSchema(t.tx, name)
	old, _ := t.before.Topic(name)
	v.SchemaCounter = t.before.schemaCounter(old, what)
	err = rows(t.tx, bucketAssignments, name, func(p int, key, value []byte) error {
		return setPlacement(v, p, key, value, t.before.intern)
	})
	return v, err
}

// schemaCounter returns the SchemaCounter for a view that replaces old. A new value is the domain's
// version at the time the view is published, so a later incarnation of the name never repeats one.
func (vs *views) schemaCounter(old *model.TopicView, what touch) uint64 {
	if old != nil && what&touchSchema == 0 {
		return old.SchemaCounter
	}
	return vs.domains[DomainSchemas].Load() + 1
}

func newView(rec model.Topic) *model.TopicView {
	rec.Role = rec.LinkRole()
	return &model.TopicView{Topic: rec, Owners: make([]string, rec.Partitions)}
}

// setPlacement adds one assignment row to a view. It skips a row past the partition count (TG-8).
func setPlacement(v *model.TopicView, p int, key, value []byte, intern func(string) string) error {
	a, err := decodeJSON[placement](bucketAssignments, key, value)
	if err != nil {
		return err
	}
	if p >= len(v.Owners) {
		return nil
	}
	v.Owners[p] = intern(a.Owner)
	if a.Target != "" {
		if v.Targets == nil {
			v.Targets = make([]string, len(v.Owners))
		}
		v.Targets[p] = intern(a.Target)
	}
	if a.Set != nil {
		if v.Sets == nil {
			v.Sets = make([]*model.ReplicaSet, len(v.Owners))
		}
		v.Sets[p] = a.Set
	}
	return nil
}

// readAll builds every view in one merged pass over three cursors. Topics, assignments and schemas
// sort in the same order, because 0x00 sorts below every byte of a name.
func readAll(tx *bbolt.Tx, vs *views) (changes, error) {
	ch := changes{topics: topicMap{}}
	for d := range ch.moved {
		ch.moved[d] = true
	}
	var err error
	if ch.members, err = readJSON[model.Member](tx, bucketMembers, ""); err != nil {
		return changes{}, err
	}
	placements, schemas := newRowCursor(tx, bucketAssignments), newRowCursor(tx, bucketSchemas)
	err = tx.Bucket(bucketTopics).ForEach(func(k, v []byte) error {
		view, err := loadView(k, v)
		if err != nil {
			return err
		}
		view.SchemaCounter = vs.schemaCounter(nil, touchAll)
		ch.topics[view.Name] = view
		if err := placements.forTopic(k, func(p int, key, value []byte) error {
			return setPlacement(view, p, key, value, vs.intern)
		}); err != nil {
			return err
		}
		return schemas.forTopic(k, func(n int, _, _ []byte) error {
			view.SchemaVersion = n
			return nil
		})
	})
	if err != nil {
		return changes{}, err
	}
	// Orphaned rows count too. They are deleted and subtracted when their name is reused.
	err = tx.Bucket(bucketSchemas).ForEach(func(_, doc []byte) error {
		ch.schemaBytes += int64(len(doc))
		return nil
	})
	return ch, err
}

// rowCursor iterates over the numbered rows of topics, which must be requested in ascending order.
type rowCursor struct {
	cursor     *bbolt.Cursor
	key, value []byte
}

func newRowCursor(tx *bbolt.Tx, bucket []byte) *rowCursor {
	r := &rowCursor{cursor: tx.Bucket(bucket).Cursor()}
	r.key, r.value = r.cursor.First()
	return r
}

// forTopic calls f with every row of a topic in ascending order, and skips orphaned rows.
func (r *rowCursor) forTopic(topic []byte, f func(n int, key, value []byte) error) error {
	for ; r.key != nil; r.key, r.value = r.cursor.Next() {
		name, n, ok := splitNumbered(r.key)
		switch order := bytes.Compare(name, topic); {
		case !ok || order < 0:
			continue
		case order > 0:
			return nil
		}
		if err := f(n, r.key, r.value); err != nil {
			return err
		}
	}
	return nil
}

// loadView decodes one stored topic and checks that the record is what its key says.
func loadView(k, v []byte) (*model.TopicView, error) {
	var rec model.Topic
	if err := decodeStrict(v, &rec); errors.Is(err, model.ErrFormatVersion) {
		return nil, fmt.Errorf("fsm.db: topic %q: %w", k, err) // the next write would drop the unknown setting
	} else if err != nil {
		return nil, fmt.Errorf("fsm.db: topics %q: %w: %w", k, model.ErrCorrupt, err)
	}
	if rec.Name != string(k) || rec.Partitions < 0 || rec.Partitions > partitionsStoredMax {
		return nil, fmt.Errorf("fsm.db: topic %q holds the record of %q with %d partitions: %w", k, rec.Name, rec.Partitions, model.ErrCorrupt)
	}
	return newView(rec), nil
}
