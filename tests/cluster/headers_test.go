package cluster

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// produceTraced sends a message as a traced application does, until it is accepted, and returns its id.
func (n *node) produceTraced(topic string, partition int, payload string) (id string) {
	testutil.Eventually(n.c.t, patience, func() bool {
		url := fmt.Sprintf("%s/v1/topics/%s/produce?partition=%d&idempotency_key=%s", n.url, topic, partition, payload)
		req, _ := http.NewRequest("POST", url, strings.NewReader(payload))
		req.Header.Set("X-Narad-Client", "test")
		req.Header.Set("traceparent", "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01")
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return false
		}
		defer resp.Body.Close()
		id = resp.Header.Get("Narad-Message-Id")
		return resp.StatusCode == http.StatusAccepted
	}, payload+" to be accepted")
	return id
}

func TestQ40IDsAndTracesInAMixedCluster(t *testing.T) {
	const topic, partitions = "traced", 3
	c := newCluster(t, 3)
	released, current := testutil.ReleaseBinary(t, testutil.ReleaseFormat2), testutil.Binary(t)
	n1, n2, n3 := c.nodes[0], c.nodes[1], c.nodes[2]
	n1.Binary, n2.Binary, n3.Binary = current, current, released
	c.start(c.nodes...)
	testutil.Eventually(t, patience, func() bool {
		_, err := n1.client().EnsureTopic(t.Context(), client.CreateTopic{Name: topic, Partitions: partitions})
		return err == nil
	}, "the topic")
	var ids [partitions]string
	for p := range ids {
		ids[p] = n1.produceTraced(topic, p, fmt.Sprint("m", p))
		if again := n2.produceTraced(topic, p, fmt.Sprint("m", p)); again != ids[p] || again == "" {
			t.Errorf("partition %d: id %q, and %q for the duplicate", p, ids[p], again)
		}
	}
	read := func(n *node, partition int, offset int64) (d client.Delivery) {
		testutil.Eventually(t, patience, func() (ok bool) {
			d, ok, _ = n.client().Read(t.Context(), topic, partition, offset)
			return ok
		}, "the message")
		return d
	}
	for _, n := range c.nodes {
		for p, id := range ids {
			if d := read(n, p, 0); d.ID != "" && d.ID != id || d.Headers != nil {
				t.Errorf("%s shows partition %d with id %q and %q, want %q or none", n.ID, p, d.ID, d.Headers, id)
			}
		}
	}
	n1.seesMemberRead(n3, model.DataFormat2)
	for _, m := range []client.Message{{Headers: map[string]string{"a": "b"}}, {TTL: time.Hour}} {
		m.Payload = []byte("new")
		if e, ok := errors.AsType[*client.Error](n1.client().Produce(t.Context(), topic, m)); !ok || e.Code != "old_release" {
			t.Errorf("%+v: %v", m, e)
		}
	}

	n3.switchTo(current)
	n1.seesMemberRead(n3, model.DataFormat3)
	for p, id := range ids {
		if d := read(n2, p, 0); d.ID != id {
			t.Errorf("after the upgrade, partition %d has the id %q, want %q", p, d.ID, id)
		}
	}
	n1.produceTraced(topic, 0, "before")
	if n1.isMarked(model.DataFormat2); read(n2, 0, 1).Headers != nil {
		t.Error("a trace context is stored in data format 2")
	}
	testutil.Eventually(t, patience, func() bool {
		return n1.client().Produce(t.Context(), topic, client.Message{Payload: []byte("raise"), Pin: client.Partition(1), IdempotencyKey: "raise", Headers: map[string]string{"a": "b"}}) == nil
	}, "a message with headers to be accepted")
	n1.produceTraced(topic, 0, "after")
	if d := read(n2, 0, 2); d.Headers["traceparent"] == "" {
		t.Errorf("in data format 3, %s has the headers %q", d.Payload, d.Headers)
	}
}
