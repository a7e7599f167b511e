package conformance

import (
	"fmt"
	"strings"
)

func replayBatch(topic, query string) string {
	return "GET /v1/topics/" + topic + "/replay?" + query
}

// replayingBatches is R-9.
func replayingBatches(p *probe) {
	s := p.secured()
	topic := p.newTopic(s)
	p.ask(s, replayBatch(topic, "partition=0&offset=0"), "").is(204, "")
	half := `"` + strings.Repeat("x", 1<<19-2) + `"`
	payloads := []string{"0", "1", "2", half, half, "5"}
	for _, payload := range payloads {
		p.produce(s, topic, "?partition=0", payload)
	}
	p.stored(s, topic, 0, 6)
	p.settle(s, topic, p.take(s, topic, "").Handle, "").is(204, "")
	p.take(s, topic, "")

	reader := p.newUser(s, grant("read", topic))
	for query, want := range map[string]string{
		"offset=0": "[0 1 2 3]", "offset=1&max=2": "[1 2]", "offset=3": "[3 4]", "offset=4&max=1000": "[4 5]",
	} {
		var b struct{ Messages []message }
		a := p.ask(reader, replayBatch(topic, "partition=0&"+query), "").wants(200, &b)
		var got []int64
		for _, m := range b.Messages {
			if got = append(got, m.Offset); string(m.Payload) != payloads[m.Offset] || m.Handle != "" {
				a.fatalf("want offset %d whole, and no handle", m.Offset)
			}
		}
		if fmt.Sprint(got) != want {
			p.Errorf("%s: offsets %v, want %s", query, got, want)
		}
	}
	p.holds(s, topic, 4, 1)
	p.ask(reader, replayBatch(topic, "partition=0&offset=6"), "").is(204, "")
	for _, query := range []string{"offset=0", "partition=0", "partition=0&offset=-1", "partition=99&offset=0", "partition=0&offset=0&max=0", "partition=0&offset=0&max=1001"} {
		p.ask(reader, replayBatch(topic, query), "").is(400, "")
	}
	p.ask(p.newUser(s, grant("produce", topic)), replayBatch(topic, "partition=0&offset=0"), "").is(403, "")
}
