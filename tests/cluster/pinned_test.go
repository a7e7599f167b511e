package cluster

import (
	"context"
	"net/http"
	"net/http/httptrace"
	"slices"
	"testing"

	"github.com/narad-mq/narad/client"
)

// pollPinned begins a long poll of partition 0 at a node, without the client's retries, and returns once it is
// sent. Its status follows, 0 for none.
func pollPinned(t *testing.T, n *node, topic string) <-chan int {
	t.Helper()
	sent, wrote := context.WithCancel(t.Context())
	ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{WroteRequest: func(httptrace.WroteRequestInfo) { wrote() }})
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, n.url+"/v1/topics/"+topic+"/consume?partition=0&wait=25s", nil)
	if err != nil {
		t.Fatal(err)
	}
	status := make(chan int, 1)
	go func() {
		defer wrote()
		defer close(status)
		if resp, err := (&http.Client{Transport: n.http.Transport}).Do(req); err == nil {
			resp.Body.Close()
			status <- resp.StatusCode
		}
	}()
	<-sent.Done()
	return status
}

// Long polls of one partition wait on at its next leader: when the first one stops, gets the lead back, and is killed.
func TestC28PinnedPollsFollowTheirPartition(t *testing.T) {
	c := form(t, 3, "NARAD_TOPIC_DEFAULT_REPLICAS=3", "NARAD_HTTP_MAX_CONSUME_WAIT=25s", "NARAD_HTTP_SHUTDOWN_GRACE=30s")
	if _, err := c.leader().client().CreateTopic(t.Context(), client.CreateTopic{Name: "orders", Partitions: 3}); err != nil {
		t.Fatal(err)
	}
	c.whole("orders")
	d, err := c.leader().client().DescribeTopic(t.Context(), "orders")
	if err != nil {
		t.Fatal(err)
	}
	at := slices.IndexFunc(c.initial, func(n *node) bool { return n.ID == d.PartitionStats[0].OwnerNode })
	first, others := c.initial[at], slices.Delete(slices.Clone(c.initial), at, at+1)
	across := func(what string, change func()) {
		polls := []<-chan int{pollPinned(t, others[0], "orders"), pollPinned(t, others[1], "orders")}
		change()
		for range polls {
			if _, err := others[0].client().ProduceCommitted(t.Context(), "orders", client.Message{Payload: []byte("{}"), Pin: client.Partition(0)}); err != nil {
				t.Fatal(err)
			}
		}
		for i, poll := range polls {
			if status := <-poll; status != http.StatusOK {
				t.Errorf("%s: the poll at %s was answered %d", what, others[i].ID, status)
			}
		}
	}
	var over func()
	across("its leader stopped", func() { over = c.stop(first) })
	across("its leader came back", func() {
		c.revive(over, first)
		c.whole("orders")
	})
	across("its leader was killed", func() {
		c.kill(first)
		c.ledByOthers("orders", first)
	})
}
