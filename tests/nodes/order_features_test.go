package nodes

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/ingress"
)

// produceKey produces a message with the key k.
func (w *world) produceKey(topic, payload string, attrs model.Attributes) {
	w.t.Helper()
	m := ingress.Message{Content: model.Content{Key: []byte("k"), Payload: []byte(payload), Attrs: attrs}, Partition: ingress.AnyPartition}
	must(w.t, w.nodes[2].in.Accept(w.t.Context(), topic, m))
}

// handleKey consumes the key k until nothing comes for a minute, nacks "bad" and acks the rest.
func (w *world) handleKey(topic string, batch int) (seen []string) {
	w.t.Helper()
	v, _ := w.Topic(topic)
	p := model.KeyPartition([]byte("k"), v.Partitions)
	for b := w.node(v.OwnerOf(p)).running(); ; {
		ds, err := b.Consume(w.t.Context(), model.ConsumeRequest{Topic: topic, Partition: p, Max: batch, Wait: time.Minute})
		if must(w.t, err); len(ds) == 0 {
			return seen
		}
		for _, d := range ds {
			if seen = append(seen, string(d.Payload)); string(d.Payload) == "bad" {
				must(w.t, b.Settle(w.t.Context(), topic, model.Settlement{Handle: d.Handle, Op: model.Nack}))
				break
			}
			must(w.t, b.Settle(w.t.Context(), topic, model.Settlement{Handle: d.Handle}))
		}
	}
}

func TestQ21OrderWithDelaysExpiryAndDeadLetters(t *testing.T) {
	for _, batch := range []int{1, 10} {
		for _, crash := range []bool{false, true} {
			t.Run(fmt.Sprint(batch, " ", crash), func(t *testing.T) {
				bubble(t, 3, func(t *testing.T, w *world) {
					w.create("t", "n0")
					w.create("dead", "n1")
					w.changeTopic("t", func(v *model.TopicView) { v.Ordering, v.DelayMS = model.OrderingKey, 5000 })
					w.sendDeadLetters("t", "dead", 2)
					var none model.Attributes
					w.produceKey("t", "own", none.WithDueAt(time.Now().Add(50*time.Second).UnixMilli()))
					w.produceKey("t", "expired1", none.WithTTL(1000))
					w.produceKey("t", "a", none)
					w.produceKey("t", "expired2", none.WithTTL(1000))
					w.produceKey("t", "bad", none)
					w.changeTopic("t", func(v *model.TopicView) { v.DelayMS = 0 })
					w.produceKey("t", "b", none.WithTTL(3_600_000))
					if crash {
						w.nodes[0].kill(1)
						w.nodes[0].start()
						w.nodes[0].hear()
					}
					pass(10 * time.Second)
					w.produceKey("t", "c", none)
					if got, want := w.handleKey("t", batch), []string{"a", "bad", "bad", "b", "c", "own"}; !slices.Equal(got, want) {
						t.Errorf("handled %q, want %q", got, want)
					}
					w.hasEach("dead", []string{"expired1", "expired2", "bad"}, 1)
					w.isSettled("t", 0)
				})
			})
		}
	}
}

func TestQ22AnOrderedChildKeepsTheOrderWhenItsParentsDelayIsLowered(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.create("parent", "n0")
		w.create("t", "n1")
		w.changeTopic("t", func(v *model.TopicView) { v.Ordering = model.OrderingKey })
		w.attach("parent", "t", 0)
		w.changeTopic("parent", func(v *model.TopicView) { v.DelayMS = 20_000 })
		w.produceKey("parent", "a", nil)
		w.changeTopic("parent", func(v *model.TopicView) { v.DelayMS = 0 })
		w.produceKey("parent", "b", nil)
		if got := w.handleKey("t", 1); !slices.Equal(got, []string{"a", "b"}) {
			t.Errorf("handled %q", got)
		}
	})
}
