package topics

import (
	"context"
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
)

// beat registers members that run this release.
func (g *rig) beat(t testing.TB, ids ...string) {
	t.Helper()
	for i, id := range ids {
		g.propose(t, catalog.RegisterMember{ID: id, Addr: id + ":7942", At: 1, EntryTypes: int(catalog.NewestType), Instance: model.ID{byte(i + 1)}})
	}
}

// copiesOf checks that every partition of a topic is on so many members, its owner first, all
// in sync.
func (g *rig) copiesOf(t testing.TB, topic string, partitions, want int) {
	t.Helper()
	v, ok := g.store.Topic(topic)
	if !ok || v.Partitions != partitions || len(v.Sets) != partitions {
		t.Fatalf("%+v", v)
	}
	for p, set := range v.Sets {
		if set == nil || set.Epoch != 1 || set.Leader != v.Owners[p] || len(set.Replicas) != want || !set.Settled() {
			t.Errorf("partition %d: %+v, owner %s", p, set, v.Owners[p])
		}
	}
}

// TC-23: one entry makes the topic and places every copy; a child and added partitions get
// theirs likewise.
func TestTC23CopiesArePlacedByTheCreate(t *testing.T) {
	g := newRig(t)
	ctx := context.Background()
	g.beat(t, "narad-1", "narad-2")
	v, err := g.Create(ctx, CreateRequest{Name: "t", TopicSettings: settings{Replicas: ptr(3), MinInSync: ptr(1)}})
	must(t, err)
	if v.Replicas != 3 || v.MinInSync != 1 || len(v.Owners) != 3 || v.Owners[0] == "" {
		t.Errorf("%+v", v)
	}
	g.copiesOf(t, "t", 3, 3)
	g.Tails = ends{at: []int64{0, 0, 0}}
	_, err = g.Create(ctx, CreateRequest{Name: "c", Parent: "t", TopicSettings: settings{Replicas: ptr(2)}})
	must(t, err)
	g.copiesOf(t, "c", 3, 2)
	_, err = g.Alter(ctx, "t", AlterRequest{Partitions: 5})
	must(t, err)
	g.copiesOf(t, "t", 5, 3)
}

// A create that says nothing gets the default, and is refused like one that says it where
// there are too few members (TC-22): a topic never has fewer copies than it was to have.
func TestTC22TooFewMembersForTheCopies(t *testing.T) {
	g := newRig(t)
	ctx := context.Background()
	g.beat(t, "narad-1")
	g.Defaults.DefaultReplicas = 3
	for _, r := range []CreateRequest{{Name: "t"}, {Name: "t", TopicSettings: settings{Replicas: ptr(3)}}} {
		if _, err := g.Create(ctx, r); !errors.Is(err, model.ErrConflict) {
			t.Errorf("%+v: %v", r, err)
		}
	}
	if _, ok := g.store.Topic("t"); ok {
		t.Error("written all the same")
	}
	g.beat(t, "narad-1", "narad-2")
	_, err := g.Create(ctx, CreateRequest{Name: "t"})
	must(t, err)
	g.copiesOf(t, "t", 3, 3)
	_, err = g.Create(ctx, CreateRequest{Name: "one", TopicSettings: settings{Replicas: ptr(1), MinInSync: ptr(1)}})
	must(t, err)
	if v, _ := g.store.Topic("one"); v.Sets != nil || v.Replicas != 0 || v.MinInSync != 0 {
		t.Errorf("one copy left a trace: %+v", v)
	}
	g.propose(t, catalog.MarkDead{ID: "narad-2"})
	if _, err := g.Alter(ctx, "t", AlterRequest{Partitions: 5}); !errors.Is(err, model.ErrConflict) {
		t.Errorf("partitions of 3 copies over 2 members: %v", err)
	}
}

// TA-17, TA-18: an alter changes the record and no set; only more copies need more members.
func TestAlterReplicas(t *testing.T) {
	g := newRig(t)
	ctx := context.Background()
	g.beat(t, "narad-1", "narad-2")
	_, err := g.Create(ctx, CreateRequest{Name: "t"})
	must(t, err)
	before, _ := g.store.Topic("t")
	for _, c := range []struct {
		name           string
		do             AlterRequest
		want           error
		replicas, sync int // on record afterwards
	}{
		{"the same", AlterRequest{TopicSettings: settings{Replicas: ptr(1), MinInSync: ptr(1)}}, nil, 0, 0},
		{"more in sync than copies", AlterRequest{TopicSettings: settings{MinInSync: ptr(2)}}, model.ErrInvalid, 0, 0},
		{"more than members", AlterRequest{TopicSettings: settings{Replicas: ptr(4)}}, model.ErrConflict, 0, 0},
		{"more than there may be", AlterRequest{TopicSettings: settings{Replicas: ptr(6)}}, model.ErrInvalid, 0, 0},
		{"less than one", AlterRequest{TopicSettings: settings{Replicas: ptr(-1)}}, model.ErrInvalid, 0, 0},
		{"up", AlterRequest{TopicSettings: settings{Replicas: ptr(3)}}, nil, 3, 0},
		{"in sync alone", AlterRequest{TopicSettings: settings{MinInSync: ptr(3)}}, nil, 3, 3},
		{"fewer copies than have to be in sync", AlterRequest{TopicSettings: settings{Replicas: ptr(2)}}, model.ErrInvalid, 3, 3},
		{"most of them again", AlterRequest{TopicSettings: settings{MinInSync: ptr(0)}}, nil, 3, 0},
		{"down", AlterRequest{TopicSettings: settings{Replicas: ptr(2), MinInSync: ptr(1)}}, nil, 2, 1},
		{"the default", AlterRequest{TopicSettings: settings{Replicas: ptr(0)}}, nil, 0, 0},
	} {
		_, err := g.Alter(ctx, "t", c.do)
		if !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", c.name, err, c.want)
		}
		v, _ := g.store.Topic("t")
		if v.Replicas != c.replicas || v.MinInSync != c.sync {
			t.Errorf("%s: replicas %d, min_in_sync %d on record, want %d and %d", c.name, v.Replicas, v.MinInSync, c.replicas, c.sync)
		}
		if v.Sets != nil || !reflect.DeepEqual(v.Owners, before.Owners) {
			t.Errorf("%s changed the placement: %+v, %v", c.name, v.Sets, v.Owners)
		}
	}
	_, err = g.Alter(ctx, "t", AlterRequest{TopicSettings: settings{Replicas: ptr(3)}})
	must(t, err)
	g.propose(t, catalog.MarkDead{ID: "narad-1"})
	g.propose(t, catalog.MarkDead{ID: "narad-2"})
	for _, n := range []int{3, 2} { // said again, and fewer
		if _, err := g.Alter(ctx, "t", AlterRequest{TopicSettings: settings{Replicas: &n}}); err != nil {
			t.Errorf("replicas %d while one member is alive: %v", n, err)
		}
	}
}

// While a member runs an older release copies are refused, and the client is told who it is.
func TestCopiesWaitForAnUpgrade(t *testing.T) {
	g := newRig(t)
	ctx := context.Background()
	_, err := g.Create(ctx, CreateRequest{Name: "t"})
	must(t, err)
	g.propose(t, catalog.RegisterMember{ID: "old", Addr: "old:7942", At: 1, EntryTypes: 37})
	_, created := g.Create(ctx, CreateRequest{Name: "u", TopicSettings: settings{Replicas: ptr(2)}})
	_, altered := g.Alter(ctx, "t", AlterRequest{TopicSettings: settings{Replicas: ptr(2)}})
	for _, err := range []error{created, altered} {
		if r, ok := model.RefuseClient(err); !ok || r.Status != 409 || !strings.Contains(r.Text, `member "old"`) {
			t.Errorf("%v: a client is answered %+v", err, r)
		}
	}
}
