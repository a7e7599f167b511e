package ingress

import (
	"errors"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

func TestORG6StreamsAreNotRerouted(t *testing.T) {
	w := newWorld()
	w.create("t", idA, 2)
	m := Message{Content: model.Content{Key: text("k"), Payload: text("m")}, Partition: AnyPartition}
	p := model.KeyPartition(m.Key, 2)
	w.node("n1")
	w.own("t", p, "n1")
	run(t, w, func(t *testing.T, in *Ingress) {
		w.node("n1").set(func(n *node) { n.alive = false })
		began := time.Now()
		err := in.CommitStream(t.Context(), "t", Stream{Origin: "a", Positions: []SourcePosition{{}}}, []Message{m})
		if r, _ := model.RefuseClient(err); !errors.Is(err, model.ErrStreamUnsettled) || r.Code != "origin_unsettled" || time.Since(began) != commitWaitMax {
			t.Errorf("%v after %v", err, time.Since(began))
		}
		after(time.Hour)
		if len(w.node(self).stored("t", 1-p)) > 0 || in.Backlog() > 0 {
			t.Error("the message went elsewhere")
		}
	})
}

func TestORG2ARestoredTopicWantsItsWholeID(t *testing.T) {
	w := newWorld()
	v := w.create("t", idA, 1)
	v.RestoreID = model.NewID()
	run(t, w, func(t *testing.T, in *Ingress) {
		for id, want := range map[string]error{
			string(idA): model.ErrTopicChanged, model.TargetID(idA, model.NewID()): model.ErrTopicChanged, model.TargetID(idA, v.RestoreID): nil, "": nil,
		} {
			s := Stream{Origin: "a", TopicID: id, Positions: []SourcePosition{{}}}
			if err := in.CommitStream(t.Context(), "t", s, []Message{{Content: model.Content{Payload: text("m")}, Partition: AnyPartition}}); !errors.Is(err, want) {
				t.Errorf("%q: %v, want %v", id, err, want)
			}
		}
	})
}
