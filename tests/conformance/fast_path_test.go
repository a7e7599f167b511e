package conformance

import (
	"maps"
	"testing"

	"github.com/narad-mq/narad/internal/testing/testutil"
)

const fastPathOff = "NARAD_HTTP_FAST_PATH=false"

// runWithoutFastPath repeats the checks of the hot routes and of the request pipeline on one node that serves
// everything by net/http. The other routes take that path on every node.
func runWithoutFastPath(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	hot := map[string]check{}
	for _, part := range []map[string]check{
		messageChecks, pipelineChecks, commonChecks, limitChecks, produceChecks, batchProduceChecks,
		consumeChecks, batchConsumeChecks, replayChecks, ackChecks, retryChecks,
	} {
		maps.Copy(hot, part)
	}
	s := newSuite(t)
	s.env = []string{fastPathOff}
	s.run(t, hot)
}

// fastPath shows PIPE-12: one connection carries hot and other requests, with the fast path on and off.
func fastPath(p *probe) {
	const (
		produce = "POST /v1/topics/t/produce"
		consume = "GET /v1/topics/t/consume?wait=20s"
		length  = "Content-Length: 2"
		client  = "X-Narad-Client: conformance"
	)
	for setting, want := range map[string]float64{"NARAD_HTTP_FAST_PATH=true": 4, fastPathOff: 0} {
		n := p.own(setting)
		n.Start()
		s := reach(n)
		p.ask(s, "POST /v1/topics", `{"name":"t"}`).is(201, "")
		c := p.dial(s)
		for range 2 {
			c.write(produce, "{}", length, client)
			c.read(produce).is(202, "")
			c.write(consume, "")
			c.read(consume).is(200, "")
			c.write("GET /v1/topics/t", "")
			c.read("GET /v1/topics/t").is(200, "")
		}
		if got, ok := n.Metric(`narad_http_path_requests_total{path="fast"}`); !ok || got != want {
			p.Errorf("with %s, the fast path served %v requests, want %v", setting, got, want)
		}
	}
}
