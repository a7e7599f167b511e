package nodes

import (
	"errors"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/ingress"
)

func underKey(key, payload string, asFirst bool) ingress.Message {
	return ingress.Message{Content: model.Content{Payload: []byte(payload)}, IdempotencyKey: key, AsFirst: asFirst, ID: new(model.MessageID)}
}

// wantOffset produces a message to partition 0 of t.
func (n *node) wantOffset(m ingress.Message, want int64) {
	n.w.t.Helper()
	if at, err := n.in.Commit(n.w.t.Context(), "t", m); err != nil || at.Offset != want {
		n.w.t.Fatalf("%s through %s: offset %d, %v; want %d", m.Payload, n.id, at.Offset, err, want)
	}
}

func TestQ20AnotherMessageGetsTheResponseOfTheFirst(t *testing.T) {
	for _, ordering := range []string{"", model.OrderingKey} {
		bubble(t, 2, func(t *testing.T, w *world) {
			w.create("t", "n0")
			w.change(func(views map[string]*model.TopicView) {
				v := *views["t"]
				v.Ordering, views["t"] = ordering, &v
			})
			keyed := func(key, payload string, asFirst bool) ingress.Message {
				m := underKey(key, payload, asFirst)
				m.Key, m.Partition = []byte("group"), ingress.AnyPartition
				return m
			}
			first := keyed("k", "first", true)
			w.nodes[0].wantOffset(first, 0)
			for _, n := range w.nodes {
				other := keyed("k", "other", true)
				if n.wantOffset(other, 0); *other.ID != *first.ID || first.ID.IsZero() {
					t.Errorf("id %v, want %v", other.ID, first.ID)
				}
				if _, err := n.in.Commit(t.Context(), "t", keyed("k", "other", false)); !errors.Is(err, model.ErrKeyReused) {
					t.Errorf("a produce that did not ask for it: %v", err)
				}
			}
			batch := []ingress.Message{keyed("l", "a", true), keyed("k", "b", true), keyed("l", "c", true)}
			at, err := w.nodes[1].in.CommitMany(t.Context(), "t", batch)
			if err != nil || at[0].Offset != 1 || at[1].Offset != 0 || at[2] != at[0] || *batch[2].ID != *batch[0].ID || *batch[1].ID != *first.ID {
				t.Errorf("a batch: %v, %v", at, err)
			}
			if stored := w.stored("t", 0); len(stored) != 2 {
				t.Errorf("stored: %q", stored)
			}
		})
	}
}

func TestQ20PurgedKeysStayClearedAfterAFailover(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.copies()
		w.nodes[0].wantOffset(underKey("before", "m", false), 0)
		_, err := w.nodes[0].b.Purge(t.Context(), w.queue(), model.PurgeRequest{Settle: true, Keys: true})
		must(t, err)
		w.nodes[0].wantOffset(underKey("after", "m", false), 1)
		w.nodes[0].kill(1)
		w.nodes[1].succeed()
		pass(10 * time.Second)
		w.nodes[1].wantOffset(underKey("after", "m", false), 1)
		w.nodes[1].wantOffset(underKey("before", "m", false), 2)
	})
}

func TestQ20WindowOutlastsAShorterRetention(t *testing.T) {
	bubble(t, 1, func(t *testing.T, w *world) {
		w.create("t", "n0")
		w.change(func(views map[string]*model.TopicView) {
			v := *views["t"]
			v.RetentionMS, v.DedupWindowMS, views["t"] = model.RetentionMSMin, 3*model.RetentionMSMin, &v
		})
		n := w.nodes[0]
		n.wantOffset(underKey("k", "m", false), 0)
		pass(150 * time.Minute)
		n.kill(1)
		n.start()
		n.hear()
		n.wantOffset(underKey("k", "m", false), 0)
		pass(31 * time.Minute)
		n.wantOffset(underKey("k", "m", false), 1)
	})
}
