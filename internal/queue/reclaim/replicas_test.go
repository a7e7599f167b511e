package reclaim

import (
	"context"
	"path"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/datadir"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

// placed is the record of two partitions, as this node's replica has it and as the leader has it.
type placed struct {
	fs     disk.FS
	root   string
	view   *model.TopicView
	leader []*model.ReplicaSet
	mute   bool
	asked  int
}

func (p *placed) Topic(name string) (*model.TopicView, bool) { return p.view, name == p.view.Name }

func (p *placed) Range(f func(*model.TopicView) bool) { f(p.view) }

func (p *placed) Assignment(_ context.Context, topic string, i int) (model.Assignment, error) {
	if p.asked++; p.mute {
		return model.Assignment{}, model.ErrUnavailable
	}
	return model.Assignment{Topic: topic, Partition: i, Set: p.leader[i]}, nil
}

func (p *placed) RetireReplica(topic string, _ model.Incarnation, i int, _ uint64) (string, error) {
	dir := path.Join(p.root, topic, []string{"p00000", "p00001"}[i])
	return datadir.RetireReplica(p.fs, dir, time.Unix(0, 7))
}

func setOf(epoch uint64, nodes ...string) *model.ReplicaSet {
	return &model.ReplicaSet{Epoch: epoch, Leader: nodes[0], Replicas: nodes, InSync: []model.Volume{{Node: nodes[0]}}}
}

// A copy goes when the leader's record does not name this node, and only then.
func TestRS11OnlyCopiesThatTheLeaderDoesNotNameGo(t *testing.T) {
	for name, tc := range map[string]struct {
		here, leader *model.ReplicaSet
		mute, kept   bool
		copies       int
	}{
		"moved away":                      {here: setOf(3, "n2"), leader: setOf(3, "n2")},
		"and on since":                    {here: setOf(3, "n2"), leader: setOf(5, "n3", "n2")},
		"still named here":                {here: setOf(3, "n2", "n1"), leader: setOf(5, "n2"), kept: true},
		"meant to be here again":          {here: setOf(3, "n2"), leader: setOf(4, "n2", "n1"), kept: true},
		"an older record than this one's": {here: setOf(3, "n2"), leader: setOf(2, "n2"), kept: true},
		"too few are in sync":             {here: setOf(3, "n2", "n3"), leader: setOf(3, "n2", "n3"), copies: 2, kept: true},
		"no leader":                       {here: setOf(3, "n2"), mute: true, kept: true},
	} {
		t.Run(name, func(t *testing.T) {
			sim := disktest.NewSim(1)
			p := &placed{
				fs: sim, root: "data/topics", mute: tc.mute, leader: []*model.ReplicaSet{setOf(1, "n1"), tc.leader},
				view: &model.TopicView{Topic: model.Topic{Name: "orders", ID: idOld, Replicas: tc.copies}, Sets: []*model.ReplicaSet{setOf(1, "n1"), tc.here}},
			}
			g := newRig(t, sim, "data", nil, func(o *Options) { o.Topics, o.Copies, o.Node = p, p, "n1" })
			dir := path.Join(g.root, "orders")
			mkTopic(t, sim, dir, string(idOld))
			_, err := g.Sweep(t.Context())
			if (err != nil) != tc.mute {
				t.Error(err)
			}
			if present(t, sim, path.Join(dir, "p00001")) != tc.kept {
				t.Errorf("the copy is kept: %v", !tc.kept)
			}
			if !present(t, sim, path.Join(dir, "p00000")) || !present(t, sim, path.Join(dir, datadir.MarkerName)) {
				t.Error("something else went")
			}
			if entries, err := sim.List(dir); err != nil || len(entries) > 3 {
				t.Errorf("left behind: %v %v", entries, err)
			}
		})
	}
}

// A removal that was cut short is finished without asking again: the leader was asked before the
// directory got its name.
func TestRS11LeftCopyIsRemoved(t *testing.T) {
	sim := disktest.NewSim(1)
	p := &placed{fs: sim, root: "data/topics", view: &model.TopicView{
		Topic: model.Topic{Name: "orders", ID: idOld}, Sets: []*model.ReplicaSet{setOf(1, "n1"), setOf(1, "n1")},
	}}
	g := newRig(t, sim, "data", nil, func(o *Options) { o.Topics, o.Copies, o.Node = p, p, "n1" })
	dir := path.Join(g.root, "orders")
	mkTopic(t, sim, dir, string(idOld))
	left, err := datadir.RetireReplica(sim, path.Join(dir, "p00001"), time.Unix(0, 7))
	must(t, err)
	if _, err := g.Sweep(t.Context()); err != nil || present(t, sim, left) || !present(t, sim, path.Join(dir, "p00000")) || p.asked > 0 {
		t.Errorf("%v; %s is there: %v; the leader was asked %d times", err, left, present(t, sim, left), p.asked)
	}
}
