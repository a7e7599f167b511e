package cluster

import (
	"bufio"
	"context"
	"encoding/json"
	"net/http"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// The window of a stream opens for acks through other nodes, and follows its leases to their next leader.
func TestC31AWindowOpensThroughAnyNode(t *testing.T) {
	streamAcrossNodes(t, form(t, 3, streamEnv...))
}

func TestC31AWindowOpensAtLeadersOfTheRelease(t *testing.T) {
	c := newCluster(t, 3, streamEnv...)
	c.copied = true
	for _, n := range c.initial {
		n.Binary = testutil.ReleaseBinary(t, testutil.ReleaseFormat2)
		n.released.Store(true)
	}
	c.start(c.initial...)
	upgraded := c.initial[0]
	c.stop(upgraded)
	upgraded.Binary = testutil.Binary(t)
	upgraded.released.Store(false)
	c.start(upgraded)
	streamAcrossNodes(t, c)
}

// No lease expires during a test, so only acks open the window.
var streamEnv = []string{"NARAD_TOPIC_DEFAULT_REPLICAS=3", "NARAD_TOPIC_DEFAULT_VISIBILITY_TIMEOUT_MS=3600000"}

// streamAcrossNodes streams through the first node and acks through the second, while the third stops.
func streamAcrossNodes(t *testing.T, c *cluster) {
	if _, err := c.leader().client().CreateTopic(t.Context(), client.CreateTopic{Name: "orders", Partitions: 3}); err != nil {
		t.Fatal(err)
	}
	c.whole("orders")
	streaming, acking, stopping := c.initial[0], c.initial[1], c.initial[2]
	const window, total = 6, 24
	for i := range total {
		if _, err := streaming.client().ProduceCommitted(t.Context(), "orders", client.Message{Payload: []byte("{}"), Pin: client.Partition(i % 3)}); err != nil {
			t.Fatal(err)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	send := func(n *node, method, target string) *http.Response {
		req, _ := http.NewRequestWithContext(ctx, method, n.url+"/v1/topics/orders/"+target, nil)
		req.Header.Set("X-Narad-Client", "test")
		resp, err := (&http.Client{Transport: n.http.Transport}).Do(req)
		if err != nil {
			t.Fatal(err)
		}
		return resp
	}
	resp := send(streaming, "GET", "consume?stream=true&window=6")
	defer resp.Body.Close()
	lines := bufio.NewScanner(resp.Body)
	var held []string
	for got := 0; got < total; {
		if !lines.Scan() {
			t.Fatalf("the stream ended after %d messages: %v", got, lines.Err())
		}
		var m struct {
			Handle string `json:"receipt_handle"`
		}
		if len(lines.Bytes()) == 0 {
			continue
		}
		if err := json.Unmarshal(lines.Bytes(), &m); err != nil || m.Handle == "" {
			t.Fatalf("%s: %v", lines.Bytes(), err)
		}
		if got, held = got+1, append(held, m.Handle); got == total/2 {
			c.stop(stopping)
		}
		if len(held) == window {
			testutil.Eventually(t, time.Minute, func() bool {
				ack := send(acking, "POST", "ack?receipt_handle="+held[0])
				defer ack.Body.Close()
				return ack.StatusCode == http.StatusNoContent || ack.StatusCode == http.StatusGone // a failover ends the leases
			}, "the ack")
			held = held[1:]
		}
	}
}
