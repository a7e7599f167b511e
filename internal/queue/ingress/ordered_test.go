package ingress

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

func keyed(key, payload string) Message {
	return Message{Content: model.Content{Key: []byte(key), Payload: []byte(payload)}, Partition: AnyPartition}
}

// orderedWorlds has the two kinds of topic "t" that keep the order of each key. Each has two partitions.
func orderedWorlds(t *testing.T, f func(*testing.T, *world)) {
	t.Run("ordered", func(t *testing.T) {
		w := newWorld()
		w.create("t", idA, 2)
		view, _ := w.Topic("t")
		view.Ordering = model.OrderingKey
		f(t, w)
	})
	t.Run("parent", func(t *testing.T) {
		w := newWorld()
		w.create("t", idA, 2)
		w.create("child", idB, 1)
		parent, _ := w.Topic("t")
		child, _ := w.Topic("child")
		parent.Children, child.Parent, child.Ordering = []string{"child"}, "t", model.OrderingKey
		f(t, w)
	})
}

func TestQ22BatchIsCommittedInOrderBeforeItIsAccepted(t *testing.T) {
	orderedWorlds(t, func(t *testing.T, w *world) {
		run(t, w, func(t *testing.T, in *Ingress) {
			var ms []Message
			var want []string
			for i := range 7 {
				ms, want = append(ms, keyed("k", fmt.Sprint(i))), append(want, fmt.Sprint(i))
				if i%3 == 1 {
					ms[i].IdempotencyKey = fmt.Sprint("id", i)
				}
			}
			if err := errors.Join(in.AcceptMany(t.Context(), "t", ms[:6]), in.Accept(t.Context(), "t", ms[6])); err != nil {
				t.Fatal(err)
			}
			if got := w.node(self).stored("t", model.KeyPartition([]byte("k"), 2)); !slices.Equal(got, want) {
				t.Errorf("stored %q", got)
			}
		})
	})
}

func TestQ22PartitionBesideAKeyIsRejected(t *testing.T) {
	orderedWorlds(t, func(t *testing.T, w *world) {
		run(t, w, func(t *testing.T, in *Ingress) {
			m := keyed("k", "m")
			m.Partition = 1
			if err := in.Accept(t.Context(), "t", m); !errors.Is(err, model.ErrInvalid) {
				t.Errorf("with a key: %v", err)
			}
			m.Key = nil
			if err := in.Accept(t.Context(), "t", m); err != nil {
				t.Errorf("without a key: %v", err)
			}
		})
	})
}

func TestQ22NothingIsRerouted(t *testing.T) {
	for want, fault := range map[error]func(*node){
		model.ErrCommitUnknown: func(n *node) { n.silent = true },
		model.ErrOwnerDown:     func(n *node) { n.alive = false },
	} {
		orderedWorlds(t, func(t *testing.T, w *world) {
			p := model.KeyPartition([]byte("k"), 2)
			w.node("n1")
			w.own("t", p, "n1")
			run(t, w, func(t *testing.T, in *Ingress) {
				w.node("n1").set(fault)
				if err := in.Accept(t.Context(), "t", keyed("k", "m")); !errors.Is(err, want) {
					t.Errorf("got %v, want %v", err, want)
				}
				after(time.Minute)
				if n := len(w.node(self).stored("t", 1-p)); n > 0 {
					t.Error("another partition has the message")
				}
				for i := 0; i < 4 && want == model.ErrOwnerDown; i++ {
					if err := in.Accept(t.Context(), "t", keyed("", "m")); err != nil {
						t.Errorf("a message without a key: %v", err)
					}
				}
			})
		})
	}
}
