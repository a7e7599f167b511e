package catalog

import (
	"errors"
	"reflect"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
)

// A record of copies changes from the epoch it was read at, and from no other; each change of an
// entry stands for itself.
func TestRS1ChangesAreComparedAndSet(t *testing.T) {
	m := newMachine(t, t.TempDir())
	m.ok(CreateTopic{Topic: topicOf("t", idA, 3), Owners: []string{"a", "a", "a"}},
		RegisterMember{ID: "gone", Addr: "h:1"}, RemoveMember{ID: "gone"})
	vol := func(id string) model.Volume { return model.Volume{Node: id, Instance: model.ID{1}} }
	set := model.ReplicaSet{Leader: "a", Replicas: []string{"a", "b"}, InSync: []model.Volume{vol("a")}}
	change := func(p int, epoch uint64, edit func(*ReplicaChange)) ReplicaChange {
		c := ReplicaChange{Topic: "t", ID: idA, Partition: p, Epoch: epoch, Set: set}
		if edit != nil {
			edit(&c)
		}
		return c
	}
	for name, tc := range map[string]struct {
		edit func(*ReplicaChange)
		want error
	}{
		"another epoch":        {func(c *ReplicaChange) { c.Epoch = 1 }, model.ErrConflict},
		"another life":         {func(c *ReplicaChange) { c.ID = idB }, model.ErrConflict},
		"no such topic":        {func(c *ReplicaChange) { c.Topic = "u" }, model.ErrConflict},
		"no such partition":    {func(c *ReplicaChange) { c.Partition = 3 }, model.ErrConflict},
		"below the first":      {func(c *ReplicaChange) { c.Partition = -1 }, model.ErrInvalid},
		"a leader not in sync": {func(c *ReplicaChange) { c.Set.Leader = "b" }, model.ErrInvalid},
		"nobody wished":        {func(c *ReplicaChange) { c.Set.Replicas = nil }, model.ErrInvalid},
		"too many":             {func(c *ReplicaChange) { c.Set.Replicas = []string{"a", "b", "c", "d", "e", "f"} }, model.ErrInvalid},
		"one twice":            {func(c *ReplicaChange) { c.Set.Replicas = []string{"a", "b", "a"} }, model.ErrInvalid},
		"two volumes of one": {func(c *ReplicaChange) {
			c.Set.InSync = []model.Volume{vol("a"), {Node: "a", Instance: model.ID{2}}}
		}, model.ErrInvalid},
		"a removed member": {func(c *ReplicaChange) { c.Set.Replicas = []string{"a", "gone"} }, model.ErrMemberRemoved},
	} {
		if err := m.do(ChangeReplicas{Changes: []ReplicaChange{change(0, 0, tc.edit)}}); !errors.Is(err, tc.want) {
			t.Errorf("%s: %v, want %v", name, err, tc.want)
		}
	}
	if v, _ := m.Topic("t"); v.Sets != nil {
		t.Fatalf("refused changes left %+v", v.Sets)
	}
	m.ok(ChangeReplicas{Changes: []ReplicaChange{change(0, 7, nil), change(1, 0, nil), change(2, 0, func(c *ReplicaChange) {
		c.Set.Leader, c.Set.InSync = "b", []model.Volume{vol("b")}
	})}})
	m.ok(ChangeReplicas{Changes: []ReplicaChange{change(1, 1, nil)}})
	v, _ := m.Topic("t")
	want := set
	want.Epoch = 2
	if v.SetOf(0) != nil || !reflect.DeepEqual(*v.SetOf(1), want) || v.SetOf(2).Epoch != 1 || v.OwnerOf(2) != "b" || v.OwnerOf(1) != "a" {
		t.Errorf("owners %v, sets %+v", v.Owners, v.Sets)
	}
	m.sameViews()
	if err := m.do(ChangeReplicas{Changes: make([]ReplicaChange, ReplicaChangesMax+1)}); !errors.Is(err, model.ErrInvalid) {
		t.Errorf("too many changes: %v", err)
	}
}
