package catalog

import "github.com/narad-mq/narad/internal/base/model"

// CreateReplicatedTopic (type 40) is CreateLinkedTopic for a topic with several replicas per
// partition. It also places every replica. In addition to that command's errors, it is rejected
// with ErrMemberRemoved for a member without a record, and with ErrInvalid for an invalid replica
// set.
type CreateReplicatedTopic struct {
	CreateLinkedTopic            // without owners
	Copies            [][]string `json:"copies"` // members by partition, the leader first
}

func (c CreateReplicatedTopic) apply(t *txn) error {
	if err := setReplicas(&c.Topic, c.Topic.Replicas, c.Topic.MinInSync); err != nil {
		return err
	}
	if len(c.Owners) > 0 || len(c.Copies) != c.Topic.Partitions {
		return rejectf(model.ErrInvalid, "%d owners and replica sets of %d partitions, want 0 and %d", len(c.Owners), len(c.Copies), c.Topic.Partitions)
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

// AlterReplicas (type 41) changes a topic's replication factor and its minimum of in-sync replicas.
// It does not change the replica sets; the controller's planner and the partition leaders do that
// afterwards (RS-13). It is rejected with ErrTopicNotFound, ErrTopicChanged, ErrInvalid or, for a
// remote child, ErrConflict.
type AlterReplicas struct {
	Name      string            `json:"name"`
	ID        model.Incarnation `json:"id"`
	Replicas  int               `json:"replicas"`
	MinInSync int               `json:"min_in_sync,omitempty"` // 0 = a majority of Replicas
}

func (c AlterReplicas) apply(t *txn) error {
	rec, err := t.topicOf(c.Name, c.ID)
	if err != nil {
		return err
	}
	if err := t.checkRemoteRules(&rec, nil); err != nil {
		return err
	}
	if err := setReplicas(&rec, c.Replicas, c.MinInSync); err != nil {
		return err
	}
	return t.putTopic(rec)
}

// GrowReplicatedTopic (type 42) adds partitions with all their replicas. It is rejected with
// ErrTopicChanged if the topic no longer has exactly First partitions, and otherwise for the same
// reasons as types 40 and 41.
type GrowReplicatedTopic struct {
	Name   string            `json:"name"`
	ID     model.Incarnation `json:"id"`
	First  int               `json:"first"`  // number of the first added partition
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
		return reject(model.ErrTopicChanged)
	}
	if n := len(c.Copies); n < 1 || n > partitionsStoredMax-c.First {
		return rejectf(model.ErrInvalid, "%d partitions more, want 1 to %d", n, partitionsStoredMax-c.First)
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

// setReplicas sets a topic's replication factor. A factor of one is stored as zero.
func setReplicas(rec *model.Topic, replicas, minInSync int) error {
	if replicas < 1 || replicas > model.ReplicasMax || minInSync < 0 || minInSync > replicas {
		return rejectf(model.ErrInvalid, "replicas %d and min_in_sync %d of %q, want 1 to %d and up to replicas", replicas, minInSync, rec.Name, model.ReplicasMax)
	}
	rec.Replicas, rec.MinInSync = replicas, minInSync
	if replicas == 1 {
		*rec = unreplicated(*rec)
	}
	return nil
}

// unreplicated returns rec without replication settings, as the entry types that predate
// replication store it.
func unreplicated(rec model.Topic) model.Topic {
	rec.Replicas, rec.MinInSync = 0, 0
	return rec
}

// newSets builds and checks the replica sets of new partitions. The partitions are empty, so every
// replica is in sync. Each replica uses the data directory in its member's record now, not the one
// at the time of the proposal.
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
					return nil, rejectf(model.ErrMemberRemoved, "%q has no record and cannot hold %s/%d", id, topic, first+i)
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

// putSets writes the initial replica sets of partitions first, first+1 and so on.
func (t *txn) putSets(topic string, first int, sets []model.ReplicaSet) error {
	for i := range sets {
		sets[i].Epoch = 1
		if err := t.putPlacement(topic, first+i, placement{Owner: sets[i].Leader, Set: &sets[i]}); err != nil {
			return err
		}
	}
	return nil
}
