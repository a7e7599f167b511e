package catalog

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
)

// replicated creates a topic with a partition for each of copies.
func replicated(name string, id model.Incarnation, copies ...[]string) CreateReplicatedTopic {
	c := CreateReplicatedTopic{CreateLinkedTopic: CreateLinkedTopic{Topic: topicOf(name, id, len(copies))}, Copies: copies}
	c.Topic.Replicas = 2
	return c
}

// copiesScripts scripts types 39 to 42.
func copiesScripts() map[string][]step {
	ab, ba := []string{"a", "b"}, []string{"b", "a"}
	with := func(edit func(*CreateReplicatedTopic)) CreateReplicatedTopic {
		c := replicated("t", idA, ab, ba)
		edit(&c)
		return c
	}
	grow := func(id model.Incarnation, first int, copies ...[]string) GrowReplicatedTopic {
		return GrowReplicatedTopic{Name: "t", ID: id, First: first, Copies: copies}
	}
	change := func(id model.Incarnation, p int, epoch uint64, leader string, replicas ...string) ChangeReplicas {
		return ChangeReplicas{Changes: []ReplicaChange{{Topic: "t", ID: id, Partition: p, Epoch: epoch, Set: model.ReplicaSet{
			Leader: leader, Replicas: replicas, InSync: []model.Volume{{Node: "a"}, {Node: "b"}},
		}}}}
	}
	return map[string][]step{
		"40 create topic with copies": {
			register("a"), register("b"), register("gone"), {RemoveMember{ID: "gone"}, nil},
			{with(func(c *CreateReplicatedTopic) { c.Topic.Replicas = 0 }), model.ErrInvalid},
			{with(func(c *CreateReplicatedTopic) { c.Topic.Replicas = model.ReplicasMax + 1 }), model.ErrInvalid},
			{with(func(c *CreateReplicatedTopic) { c.Topic.MinInSync = 3 }), model.ErrInvalid},
			{with(func(c *CreateReplicatedTopic) { c.Topic.MinInSync = -1 }), model.ErrInvalid},
			{with(func(c *CreateReplicatedTopic) { c.Owners = ab }), model.ErrInvalid},
			{with(func(c *CreateReplicatedTopic) { c.Copies = c.Copies[1:] }), model.ErrInvalid},
			{with(func(c *CreateReplicatedTopic) { c.Copies = [][]string{ab, nil} }), model.ErrInvalid},
			{with(func(c *CreateReplicatedTopic) { c.Copies = [][]string{ab, {"a", "a"}} }), model.ErrInvalid},
			{with(func(c *CreateReplicatedTopic) { c.Copies = [][]string{ab, {"a", "stranger"}} }), model.ErrMemberRemoved},
			{with(func(c *CreateReplicatedTopic) { c.Copies = [][]string{ab, {"a", "gone"}} }), model.ErrMemberRemoved},
			{with(func(c *CreateReplicatedTopic) { c.Parent = &ParentLink{Name: "nope", ID: idA} }), model.ErrTopicNotFound},
			{replicated("t", idA, ab, ba), nil},
			{replicated("t", idA, ab, ba), model.ErrTopicExists},
			{replicated("T", idA, ab, ba), model.ErrNameTaken},
		},
		"41 change number of copies": {
			newTopic("t", idA),
			{AlterReplicas{Name: "nope", ID: idA, Replicas: 2}, model.ErrTopicNotFound},
			{AlterReplicas{Name: "t", ID: idB, Replicas: 2}, model.ErrTopicChanged},
			{AlterReplicas{Name: "t", ID: idA}, model.ErrInvalid},
			{AlterReplicas{Name: "t", ID: idA, Replicas: model.ReplicasMax + 1}, model.ErrInvalid},
			{AlterReplicas{Name: "t", ID: idA, Replicas: 2, MinInSync: 3}, model.ErrInvalid},
			{AlterReplicas{Name: "t", ID: idA, Replicas: model.ReplicasMax, MinInSync: model.ReplicasMax}, nil},
		},
		"42 add partitions with copies": {
			register("a"), register("b"), {replicated("t", idA, ab, ba), nil},
			{grow(idB, 2, ab), model.ErrTopicChanged},
			{grow(idA, 1, ab), model.ErrTopicChanged},
			{grow(idA, 2), model.ErrInvalid},
			{grow(idA, 2, ab, []string{"stranger"}), model.ErrMemberRemoved},
			{grow(idA, 2, ab, ba), nil},
			{grow(idA, 2, ab, ba), model.ErrTopicChanged},
		},
		"39 replica sets": {
			register("a"), register("b"), {replicated("t", idA, ab, ba), nil},
			{change(idB, 0, 1, "a", "a"), model.ErrConflict},
			{change(idA, 2, 1, "a", "a"), model.ErrConflict},
			{change(idA, 0, 0, "a", "a"), model.ErrConflict},
			{change(idA, 0, 1, "c", "a"), model.ErrInvalid},
			{change(idA, 0, 1, "a"), model.ErrInvalid},
			{change(idA, 0, 1, "b", "b", "a"), nil},
			{change(idA, 0, 1, "b", "b", "a"), model.ErrConflict}, // of the epoch before
		},
	}
}

// copiesMakers draws commands of types 39 to 42 for script.
func copiesMakers(r *rand.Rand) []func() Command {
	name := func() string { return fmt.Sprintf("t%d", r.IntN(6)) }
	id := func() model.Incarnation { return []model.Incarnation{idA, idB}[r.IntN(2)] }
	members := func() (ids []string) {
		for _, n := range r.Perm(4)[:1+r.IntN(3)] {
			ids = append(ids, fmt.Sprintf("m%d", n))
		}
		return ids
	}
	return []func() Command{
		func() Command { return replicated(name(), id(), members(), members()) },
		func() Command {
			return AlterReplicas{Name: name(), ID: id(), Replicas: 1 + r.IntN(3), MinInSync: r.IntN(3)}
		},
		func() Command {
			return GrowReplicatedTopic{Name: name(), ID: id(), First: 1 + r.IntN(3), Copies: [][]string{members()}}
		},
		func() Command {
			ids := members()
			set := model.ReplicaSet{Leader: ids[0], Replicas: members(), InSync: []model.Volume{{Node: ids[0], Instance: model.ID{byte(r.IntN(2))}}}}
			return ChangeReplicas{Changes: []ReplicaChange{{Topic: name(), ID: id(), Partition: r.IntN(3), Epoch: uint64(r.IntN(3)), Set: set}}}
		},
	}
}

// New partitions are empty, so each of their copies is in sync: on the volume that its
// member has when the entry is applied.
func TestNewCopiesAreInSync(t *testing.T) {
	m := newMachine(t, t.TempDir())
	beat := func(id string, volume byte) RegisterMember {
		return RegisterMember{ID: id, Instance: model.ID{volume}, Zone: "z" + id}
	}
	on := func(id string, volume byte) model.Volume { return model.Volume{Node: id, Instance: model.ID{volume}} }
	m.ok(beat("a", 1), beat("b", 2), replicated("t", idA, []string{"a", "b"}, []string{"b", "a"}))
	m.ok(beat("b", 3), GrowReplicatedTopic{Name: "t", ID: idA, First: 2, Copies: [][]string{{"b"}}})
	v, _ := m.Topic("t")
	want := []*model.ReplicaSet{
		{Epoch: 1, Leader: "a", Replicas: []string{"a", "b"}, InSync: []model.Volume{on("a", 1), on("b", 2)}},
		{Epoch: 1, Leader: "b", Replicas: []string{"b", "a"}, InSync: []model.Volume{on("b", 2), on("a", 1)}},
		{Epoch: 1, Leader: "b", Replicas: []string{"b"}, InSync: []model.Volume{on("b", 3)}},
	}
	if !reflect.DeepEqual(v.Sets, want) || !reflect.DeepEqual(v.Owners, []string{"a", "b", "b"}) || v.Partitions != 3 {
		t.Errorf("%+v, owners %v", v.Sets, v.Owners)
	}
	if v.Copies() != 2 || v.MinCopies() != 2 || m.HeldCopies("a") != 2 || m.HeldCopies("b") != 3 {
		t.Errorf("%+v: a holds %d copies, b %d", v.Topic, m.HeldCopies("a"), m.HeldCopies("b"))
	}
	if got := m.Members()[0].Zone; got != "za" {
		t.Errorf("a is in zone %q", got)
	}
}

// A topic of one copy has the same record whichever entry made it so, and the older entries
// know of no more copies, whatever they carry.
func TestOneCopyLeavesNoTrace(t *testing.T) {
	rec := topicOf("t", idA, 3)
	many := rec
	many.Replicas, many.MinInSync = 3, 2
	var rows []string
	for _, cs := range [][]Command{
		{CreateTopic{Topic: rec}},
		{CreateTopic{Topic: many}},
		{CreateLinkedTopic{Topic: many}},
		{CreateTopic{Topic: rec}, AlterReplicas{Name: "t", ID: idA, Replicas: 3, MinInSync: 2}, AlterReplicas{Name: "t", ID: idA, Replicas: 1, MinInSync: 1}},
	} {
		m := newMachine(t, t.TempDir())
		m.ok(cs...)
		rows = append(rows, m.hash())
	}
	for i := range rows {
		if rows[i] != rows[0] {
			t.Errorf("way %d leaves another database", i)
		}
	}
}
