package catalog

import "github.com/narad-mq/narad/internal/base/model"

// CreateReplicatedTopic (type 40) is CreateLinkedTopic for a topic whose partitions have
// several copies, and places all of them. Refused also with ErrMemberRemoved for a member
// that has no record, and with ErrInvalid for what is no set of copies.
type CreateReplicatedTopic struct {
	CreateLinkedTopic            // without owners
	Copies            [][]string `json:"copies"` // members by partition, the leader first
}

func (c CreateReplicatedTopic) apply(t *txn) error {
	if err := setCopies(&c.Topic, c.Topic.Replicas, c.Topic.MinInSync); err != nil {
		return err
	}
	if len(c.Owners) > 0 || len(c.Copies) != c.Topic.Partitions {
		return refusef(model.ErrInvalid, "%d owners and copies of %d partitions, want 0 and %d", len(c.Owners), len(c.Copies), c.Topic.Partitions)
	}
	sets, err := t.newSets(c.Topic.Name, 0, c.Copies)
	if err != nil {
		return err
	}
	if err := c.create(t); err != nil {
		return err
	}
	return t.putSets(c.Topic.Name, 0, sets)
}

// AlterReplicas (type 41) changes how many copies the partitions of a topic are meant to have,
// and how many have to be in sync. Their sets stay as they are: the controller's planner and
// the partitions' leaders bring them there (RS-13). Refused with ErrTopicNotFound,
// ErrTopicChanged, ErrInvalid and, for a remote child, ErrConflict.
type AlterReplicas struct {
	Name      string            `json:"name"`
	ID        model.Incarnation `json:"id"`
	Replicas  int               `json:"replicas"`
	MinInSync int               `json:"min_in_sync,omitempty"` // 0 = most of Replicas
}

func (c AlterReplicas) apply(t *txn) error {
	rec, err := t.topicOf(c.Name, c.ID)
	if err != nil {
		return err
	}
	if err := t.checkRemoteRules(&rec, nil); err != nil {
		return err
	}
	if err := setCopies(&rec, c.Replicas, c.MinInSync); err != nil {
		return err
	}
	return t.putTopic(rec)
}

// GrowReplicatedTopic (type 42) adds partitions with all their copies. A topic that has not
// First partitions any more is refused with ErrTopicChanged; else it is refused as the
// others are.
type GrowReplicatedTopic struct {
	Name   string            `json:"name"`
	ID     model.Incarnation `json:"id"`
	First  int               `json:"first"`  // number of the first one added
	Copies [][]string        `json:"copies"` // members by added partition, the leader first
}

func (c GrowReplicatedTopic) apply(t *txn) error {
	rec, err := t.topicOf(c.Name, c.ID)
	if err != nil {
		return err
	}
	if err := t.checkRemoteRules(&rec, nil); err != nil {
		return err
	}
	if rec.Partitions != c.First {
		return refuse(model.ErrTopicChanged)
	}
	if n := len(c.Copies); n < 1 || n > partitionsStoredMax-c.First {
		return refusef(model.ErrInvalid, "%d partitions more, want 1 to %d", n, partitionsStoredMax-c.First)
	}
	sets, err := t.newSets(c.Name, c.First, c.Copies)
	if err != nil {
		return err
	}
	rec.Partitions += len(sets)
	if err := t.putTopic(rec); err != nil {
		return err
	}
	return t.putSets(c.Name, c.First, sets)
}

// setCopies changes a record's number of copies; one copy leaves no trace in it.
func setCopies(rec *model.Topic, replicas, minInSync int) error {
	if replicas < 1 || replicas > model.ReplicasMax || minInSync < 0 || minInSync > replicas {
		return refusef(model.ErrInvalid, "replicas %d and min_in_sync %d of %q, want 1 to %d and up to replicas", replicas, minInSync, rec.Name, model.ReplicasMax)
	}
	rec.Replicas, rec.MinInSync = replicas, minInSync
	if replicas == 1 {
		*rec = oneCopy(*rec)
	}
	return nil
}

// oneCopy is the record as the entries leave it that know of no copies.
func oneCopy(rec model.Topic) model.Topic {
	rec.Replicas, rec.MinInSync = 0, 0
	return rec
}

// newSets makes and checks the sets of new partitions. They are empty, so every copy is in
// sync: on the volume that its member has on record now, not when the entry was proposed.
func (t *txn) newSets(topic string, first int, copies [][]string) ([]model.ReplicaSet, error) {
	volumes := map[string]model.Volume{}
	sets := make([]model.ReplicaSet, len(copies))
	for i, ids := range copies {
		set := &sets[i]
		set.Replicas = ids
		for _, id := range ids {
			if _, ok := volumes[id]; !ok {
				m, ok, err := getJSON[model.Member](t.tx, bucketMembers, []byte(id))
				if err != nil {
					return nil, err
				}
				if !ok {
					return nil, refusef(model.ErrMemberRemoved, "%q has no record and cannot hold %s/%d", id, topic, first+i)
				}
				volumes[id] = model.Volume{Node: id, Instance: m.Instance}
			}
			set.InSync = append(set.InSync, volumes[id])
		}
		if len(ids) > 0 {
			set.Leader = ids[0]
		}
		if err := t.checkReplicas(&ReplicaChange{Topic: topic, Partition: first + i, Set: *set}); err != nil {
			return nil, err
		}
	}
	return sets, nil
}

// putSets writes the first sets of partitions first, first+1 and so on.
func (t *txn) putSets(topic string, first int, sets []model.ReplicaSet) error {
	for i := range sets {
		sets[i].Epoch = 1
		if err := t.putPlacement(topic, first+i, placement{Owner: sets[i].Leader, Set: &sets[i]}); err != nil {
			return err
		}
	}
	return nil
}
