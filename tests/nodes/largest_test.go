package nodes

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/ingress"
)

// largestMessage has the most headers, which with the payload fill the size limit, and a long key. The
// payload does not compress.
func largestMessage(t *testing.T, valueBytes int) ingress.Message {
	hs := make([]model.Header, model.HeadersMax)
	for i := range hs {
		hs[i] = model.Header{Name: fmt.Appendf(nil, "%0*d", model.HeaderNameMax, i), Value: make([]byte, valueBytes)}
	}
	headers, err := model.EncodeHeaders(hs)
	must(t, err)
	m := ingress.Message{Partition: ingress.AnyPartition}
	m.Key, m.Payload = bytes.Repeat([]byte("k"), 60<<10), make([]byte, model.PayloadBytesMax-headers.Size())
	_, _ = rand.NewChaCha8([32]byte{}).Read(m.Payload) // it cannot fail
	m.Attrs = m.Attrs.With(model.TagHeaders, headers).WithTTL(time.Hour.Milliseconds())
	return m
}

// Each step adds attributes to a message that is at the limit already, and sends it to another node.
func TestQ33LargestMessageIsScheduledDeadLetteredAndRedriven(t *testing.T) {
	for _, copies := range []int{1, 3} {
		for name, valueBytes := range map[string]int{"payload": 0, "headers": model.PayloadBytesMax/model.HeadersMax - model.HeaderNameMax - 1} {
			t.Run(fmt.Sprint(copies, " copies, mostly ", name), func(t *testing.T) {
				bubble(t, 3, func(t *testing.T, w *world) { largestRoundTrip(w, copies, largestMessage(t, valueBytes)) })
			})
		}
	}
}

func largestRoundTrip(w *world, copies int, m ingress.Message) {
	t, reason := w.t, strings.Repeat("r", model.ReasonBytesMax)
	if w.late = rand.New(rand.NewPCG(1, 1)); copies == 1 {
		w.create("t", "n0")
		w.create("dead", "n1")
	} else {
		w.createCopied("t", 1)
		w.createCopied("dead", 1)
	}
	w.sendDeadLetters("t", "dead", 1)
	w.changeTopic("t", func(v *model.TopicView) { v.DelayMS = time.Minute.Milliseconds() }) // also for the redriven message
	leader := func(topic string) *node { v, _ := w.Topic(topic); return w.node(v.OwnerOf(0)) }
	take := func(topic string) model.Delivery {
		t.Helper()
		ds := leader(topic).takeAll(topic)
		if len(ds) != 1 || !bytes.Equal(ds[0].Key, m.Key) || !bytes.Equal(ds[0].Payload, m.Payload) ||
			!bytes.Equal(ds[0].Attrs.Get(model.TagHeaders), m.Attrs.Get(model.TagHeaders)) {
			t.Fatalf("%s delivers %d messages, want the one that was produced", topic, len(ds))
		}
		return ds[0]
	}

	must(t, w.nodes[2].in.Accept(t.Context(), "t", m))
	if pass(time.Second); len(w.nodes[0].takeAll("t")) > 0 {
		t.Fatal("the message is early")
	}
	if w.nodes[0].kill(1); copies > 1 { // from here on, a follower's copy is used
		w.nodes[1].succeed()
	} else {
		w.nodes[0].restart(func() {})
	}
	ctx, stop := context.WithCancel(t.Context())
	var all sync.WaitGroup
	defer all.Wait()
	defer stop()
	all.Go(func() { w.watch(ctx, func(n *node) bool { return n.running() == nil }) })
	pass(time.Minute)
	first := take("t")
	must(t, leader("t").running().Settle(ctx, "t", model.Settlement{Handle: first.Handle, Op: model.Nack, Reason: reason}))
	pass(time.Second)
	d := take("dead")
	if letter, _ := d.Attrs.DeadLetter(); letter.Reason != reason {
		t.Errorf("dead letter: %+v", letter)
	}
	must(t, leader("dead").running().Settle(ctx, "dead", model.Settlement{Handle: d.Handle, Op: model.Nack, Reason: reason}))
	r := w.redriveUntil(ctx, &all, model.Redrive{}, 1)
	pass(70 * time.Second)
	r.want(model.RedriveCompleted, 1, 0)
	if back := take("t"); back.ID != first.ID || d.ID != first.ID {
		t.Errorf("the ids are %s, %s and %s", first.ID, d.ID, back.ID)
	}
}
