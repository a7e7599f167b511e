package replica

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/replicaset"
)

func volume(node string, instance byte) model.Volume {
	return model.Volume{Node: node, Instance: model.ID{instance}}
}

// on is the first volume of each node.
func on(nodes string) (vs []model.Volume) {
	for _, id := range strings.Fields(nodes) {
		vs = append(vs, volume(id, 1))
	}
	return vs
}

// leaderA leads as node a, and was told how far others are.
func leaderA(s model.ReplicaSet, confirmed map[string]int64) *replicaset.Lead {
	s.Leader = "a"
	return &replicaset.Lead{
		Set: &s, Self: volume("a", 1), MinInSync: 2, End: 9, Began: 4, Committed: 5,
		Confirmed: func(v model.Volume) int64 {
			if at, ok := confirmed[v.Node]; ok && v == volume(v.Node, 1) {
				return at
			}
			return -1
		},
		TimedOut: func(v model.Volume) bool { return v != volume(v.Node, 1) },
	}
}

func TestRS2CommitsWhatAllHaveThatCount(t *testing.T) {
	for _, c := range []struct {
		name      string
		inSync    string
		change    func(*replicaset.Lead)
		confirmed map[string]int64
		want      int64
	}{
		{"the slowest", "a b c", nil, map[string]int64{"b": 8, "c": 7}, 7},
		{"no further than the leader", "a b", nil, map[string]int64{"b": 12}, 9},
		{"never back", "a b", nil, map[string]int64{"b": 3}, 5},
		{"one that told nothing", "a b c", nil, map[string]int64{"b": 8}, 5},
		{"one that is being taken in", "a b", func(l *replicaset.Lead) { l.Pending = on("c") }, map[string]int64{"b": 8, "c": 6}, 6},
		{"RS-6 too few", "a", nil, nil, 5},
		{"RS-6 too few with one that is being taken in", "a", func(l *replicaset.Lead) { l.Pending = on("b") }, map[string]int64{"b": 9}, 5},
		{"RS-7a another may lead", "a b", func(l *replicaset.Lead) { l.Set.Eligible = on("c") }, map[string]int64{"b": 9}, 5},
		{"RS-9 handed over", "a b", func(l *replicaset.Lead) { l.Undecided = true }, map[string]int64{"b": 9}, 5},
	} {
		l := leaderA(model.ReplicaSet{Replicas: []string{"a", "b", "c"}, InSync: on(c.inSync)}, c.confirmed)
		if c.change != nil {
			c.change(l)
		}
		if got := l.CommitTo(); got != c.want {
			t.Errorf("%s: commits to %d, want %d", c.name, got, c.want)
		}
	}
}

// From what is to the wish, always by the same steps.
func TestRS5ToRS9WhatTheLeaderWantsNext(t *testing.T) {
	all := map[string]int64{"b": 9, "c": 9}
	for _, c := range []struct {
		name                       string
		replicas, inSync, eligible string
		change                     func(*replicaset.Lead)
		confirmed                  map[string]int64
		want                       string // leader: in sync / eligible; none = nothing
	}{
		{"settled", "a b", "a b", "", nil, all, ""},
		{"take in", "a b c", "a b", "", nil, all, "a: a b c /"},
		{"take in, with what it began with and no less", "a b c", "a b", "", func(l *replicaset.Lead) { l.Began = 8 }, map[string]int64{"c": 7}, ""},
		{"take in, with what is committed and no less", "a b c", "a b", "", nil, map[string]int64{"c": 4}, ""},
		{"not the silent", "a b c", "a b", "", func(l *replicaset.Lead) { l.TimedOut = func(v model.Volume) bool { return v.Node == "c" } }, all, ""},
		{"hand over", "b c", "a b c", "", nil, all, "b: a b c /"},
		{"hand over once all are there", "b c", "a b", "", nil, nil, ""},
		{"take out who is not wished", "a b", "a b c", "", nil, all, "a: a b /"},
		{"take out the silent, first of all", "b c", "a b c", "", func(l *replicaset.Lead) {
			l.TimedOut = func(v model.Volume) bool { return v.Node != "c" }
		}, all, "a: a c /"},
		{"take out the silent, who may lead still", "a b", "a b", "", func(l *replicaset.Lead) {
			l.TimedOut = func(model.Volume) bool { return true }
		}, all, "a: a / b"},
		{"who lost records may not lead", "a b", "a b", "", func(l *replicaset.Lead) { l.Lacking = on("b") }, nil, "a: a /"},
		{"who left and lost records may not lead", "a b c", "a", "b c", func(l *replicaset.Lead) { l.Lacking = on("b") }, nil, "a: a / c"},
		{"the set is back", "a b c", "a b", "c", nil, nil, "a: a b /"},
		{"the set is not back", "a b c", "a", "c", nil, nil, ""},
		{"RS-7a who is not wished and is needed", "a c", "a", "b", nil, map[string]int64{"b": 9}, "a: a b /"},
		{"RS-7a not with less than is committed", "a c", "a", "b", nil, map[string]int64{"b": 4}, ""},
		{"RS-7a not where the wished are enough", "a c", "a", "b", nil, all, "a: a c /"},
		{"RS-7a no more than are needed", "a d", "a", "b c", nil, all, "a: a b /"},
		{"RS-7a it stays until the wished are there", "a c", "a b", "", nil, map[string]int64{"b": 9}, ""},
		{"RS-7a not to be taken out again at once", "a", "a", "b", nil, all, ""},
		{"decide what is under way", "a b c", "a b", "", func(l *replicaset.Lead) { l.Pending = on("c") }, nil, "a: a b /"},
		{"decide who leads, first of all", "b c", "a b", "", func(l *replicaset.Lead) { l.Undecided = true }, all, "a: a b /"},
	} {
		set := model.ReplicaSet{Replicas: strings.Fields(c.replicas), InSync: on(c.inSync), Eligible: on(c.eligible)}
		l := leaderA(set, c.confirmed)
		if c.change != nil {
			c.change(l)
		}
		before := clone(l.Set)
		got, ok := l.Next(on("b c"))
		if text := told(got); ok != (c.want != "") || ok && text != c.want {
			t.Errorf("%s: wants %q, %v; want %q", c.name, text, ok, c.want)
		}
		if !reflect.DeepEqual(*l.Set, before) {
			t.Errorf("%s: the shared record was changed", c.name)
		}
	}
}

func TestRS7WhoTakesOver(t *testing.T) {
	for _, c := range []struct {
		name             string
		replicas         string
		inSync, eligible []model.Volume
		answer           []model.Volume
		want             string
	}{
		{"as preferred", "a c b", on("a b c"), nil, on("b c"), "c: b c /"},
		{"who answers", "a c b", on("a b c"), nil, on("b"), "b: c b /"},
		{"who is not wished any more", "a", on("a b"), nil, on("b"), "b: b / a"},
		{"RS-7a who left", "a b", on("a"), on("b"), on("b"), "b: b / a"},
		{"RS-3b a blank volume does not", "a b", on("a b"), nil, []model.Volume{volume("b", 2)}, ""},
		{"not the leader itself", "a b", on("a"), nil, on("a b"), ""},
		{"an old volume that is back", "a b", append(on("a"), volume("b", 2)), on("b"), on("b"), "b: b / a b'"},
	} {
		set := model.ReplicaSet{Leader: "a", Replicas: strings.Fields(c.replicas), InSync: c.inSync, Eligible: c.eligible}
		before := clone(&set)
		got, ok := replicaset.FailOver(set, 2, func(v model.Volume) bool { return slices.Contains(c.answer, v) })
		if text := told(got); ok != (c.want != "") || ok && text != c.want {
			t.Errorf("%s: %q, %v; want %q", c.name, text, ok, c.want)
		}
		if !reflect.DeepEqual(set, before) {
			t.Errorf("%s: the shared record was changed", c.name)
		}
	}
}

func clone(s *model.ReplicaSet) model.ReplicaSet {
	c := *s
	c.Replicas, c.InSync, c.Eligible = slices.Clone(s.Replicas), slices.Clone(s.InSync), slices.Clone(s.Eligible)
	return c
}

func told(s model.ReplicaSet) string {
	text := s.Leader + ":"
	add := func(vs []model.Volume) {
		for _, v := range vs {
			text += " " + v.Node + strings.Repeat("'", int(v.Instance[0]-1))
		}
	}
	add(s.InSync)
	text += " /"
	add(s.Eligible)
	return text
}
