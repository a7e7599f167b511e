package nodes

import (
	"errors"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/catalog"
	"github.com/narad-mq/narad/internal/peer"
)

func TestBAK3AnswersNameTheHistoryOfTheirLog(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.copies()
		w.create("one", "n0")
		n := w.nodes[0]
		v, _ := w.Topic("t")
		set := *v.Sets[0]
		set.InSync, set.Recovered = set.InSync[:1], set.Epoch+1
		w.changeReplicas([]catalog.ReplicaChange{{Topic: "t", ID: v.ID, Epoch: set.Epoch, Set: set}})
		w.settled(time.Minute)
		for topic, want := range map[string]peer.History{"one": {Volume: n.volume()}, "t": {Recovered: set.Recovered}} {
			v, _ := w.Topic(topic)
			r := peer.LogRange{Topic: topic, Incarnation: v.ID, Until: 1}
			empty, err := n.b.Extent(t.Context(), r)
			must(t, errors.Join(err, n.storeIn(t.Context(), topic)))
			x, err := n.b.Extent(t.Context(), r)
			must(t, err)
			if f, err := n.b.Frames(t.Context(), r); err != nil || empty.History != want || x.History != want || f.History != want {
				t.Errorf("%s: %+v, %+v, %+v, %v; want %+v", topic, empty.History, x.History, f.History, err, want)
			}
		}
	})
}
