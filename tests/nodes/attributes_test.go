package nodes

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/ingress"
	"github.com/narad-mq/narad/internal/storage/commitlog"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// produceAttributed accepts count messages. Every other one repeats its payload in an attribute.
func (n *node) produceAttributed(topic string, count int) {
	for i := range count {
		m := ingress.Message{Content: model.Content{Payload: []byte("plain")}, Partition: ingress.AnyPartition}
		if i%2 == 0 {
			m.Payload = []byte(text("m%03d", i))
			m.Attrs = testutil.HeaderAttributes("of", string(m.Payload))
		}
		must(n.w.t, n.in.Accept(n.w.t.Context(), topic, m))
	}
}

// holdsAttributed checks that the only partition of a topic holds what produceAttributed accepted.
func (w *world) holdsAttributed(topic string, count int) {
	w.t.Helper()
	v, _ := w.Topic(topic)
	s, err := w.node(v.OwnerOf(0)).running().Slab(topic, v.ID, 0, nil, 0, commitlog.SlabLimit{MaxRecords: 1000, MaxBytes: 1 << 20})
	if err != nil || len(s.Records) != count {
		w.t.Fatalf("%s holds %d records, want %d: %v", topic, len(s.Records), count, err)
	}
	for _, r := range s.Records {
		if plain := string(r.Payload) == "plain"; plain != (r.Attrs == nil) || !plain && string(r.Attrs) != string(testutil.HeaderAttributes("of", string(r.Payload))) {
			w.t.Errorf("%s: %s has the attributes %q", topic, r.Payload, r.Attrs)
		}
	}
}

func TestFMT29AttributesSurviveTheWALAndFanOut(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		n0, n1 := w.nodes[0], w.nodes[1]
		w.create("orders", "n1")
		for child, delay := range map[string]time.Duration{"now": 0, "later": time.Minute} {
			w.create(child, "n2")
			w.attach("orders", child, delay)
		}
		n1.stop()
		w.setDead("n1", true)
		n0.produceAttributed("orders", 20)
		n0.kill(1)
		n0.start() // reads them from its WAL
		pass(5 * time.Second)
		n0.draining.Store(true) // and forwards them to the WAL of n2
		pass(10 * time.Second)
		n0.stop()
		n1.start()
		w.setDead("n1", false)
		pass(30 * time.Second)
		n1.kill(2)
		n1.start() // the delay child reads them from disk
		pass(2 * time.Minute)
		for _, topic := range []string{"orders", "now", "later"} {
			w.holdsAttributed(topic, 20)
		}
	})
}

func TestFMT29AttributesSurviveAFailover(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.late = rand.New(rand.NewPCG(1, 1))
		w.createCopied("orders", 1)
		go w.watch(t.Context(), func(n *node) bool { return n.running() == nil })
		pass(time.Second)
		w.nodes[2].produceAttributed("orders", 20)
		w.nodes[0].kill(1)
		pass(30 * time.Second)
		w.holdsAttributed("orders", 20)
	})
}
