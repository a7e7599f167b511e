package nodes

import (
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

// forget deletes a topic with copies; nothing is purged yet.
func (w *world) forget(name string) {
	w.change(func(views map[string]*model.TopicView) {
		delete(views, name)
		for _, n := range w.nodes {
			delete(n.known, name)
		}
	})
	for _, n := range w.nodes {
		n.running().TopicChanged(name, nil)
	}
}

func (n *node) removeAll(dir string) {
	infos, err := n.fs.List(dir)
	must(n.w.t, err)
	for _, i := range infos {
		if i.IsDir {
			n.removeAll(dir + "/" + i.Name)
		} else {
			must(n.w.t, n.fs.Remove(dir+"/"+i.Name))
		}
	}
	must(n.w.t, n.fs.Remove(dir))
}

// A round of the maintenance falls between a delete and its purge. A copy that stayed open could write to the next life.
func TestDEL1LatePurgeClosesACopy(t *testing.T) {
	bubble(t, 2, func(t *testing.T, w *world) {
		w.copies()
		n1 := w.nodes[1]
		v, _ := w.Topic("t")
		before, _ := n1.fs.Space("data")
		_, err := w.nodes[0].running().Commit(t.Context(), "t", 0, []model.Record{{Content: model.Content{Payload: make([]byte, 500_000)}, Incarnation: v.ID, AcceptedAt: 1}})
		must(t, err)
		pass(3 * time.Second)
		w.forget("t")
		pass(time.Minute)
		stale, err := n1.running().Retire("t", v.ID)
		must(t, err)
		n1.removeAll(stale)
		after, _ := n1.fs.Space("data")
		if held := int64(before.Available) - int64(after.Available); held > 100_000 {
			t.Errorf("%d bytes of a purged topic are held by an open file", held)
		}
	})
}

func TestTopicMadeAgainBeforeItsPurgeGetsItsCopies(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.copies()
		n0 := w.nodes[0]
		must(t, n0.store(1))
		pass(3 * time.Second)
		old, _ := w.Topic("t")
		w.forget("t")
		v := *w.create("t", "n0")
		v.Replicas = 3
		v.Sets = []*model.ReplicaSet{{Epoch: 1, Leader: "n0", Replicas: []string{"n0", "n1", "n2"}, InSync: []model.Volume{n0.volume()}}}
		w.change(func(views map[string]*model.TopicView) { views["t"] = &v })
		for _, n := range w.nodes {
			n.hear()
		}
		for _, n := range w.nodes {
			_, err := n.running().Retire("t", old.ID)
			must(t, err)
		}
		if pass(time.Minute); w.inSync("t") != 3 {
			t.Errorf("%d of 3 copies are in sync after a minute", w.inSync("t"))
		}
	})
}
