package conformance

import (
	"fmt"
	"strings"
)

const byKey = `"ordering":"key","visibility_timeout_ms":600000`

// produceKeyed produces each message with its first letter as the key. Those that begin with "_" have no key.
func (p *probe) produceKeyed(s *server, topic, messages string) {
	p.Helper()
	for _, m := range strings.Fields(messages) {
		p.produce(s, topic, strings.TrimSuffix("?key="+m[:1], "?key=_"), m)
	}
}

// takeInOrder wants the next consume to return these messages.
func (p *probe) takeInOrder(s *server, topic string, limit int, want string) []message {
	p.Helper()
	ms := p.takeBatch(s, topic, fmt.Sprint("&max=", limit))
	var got []string
	for _, m := range ms {
		got = append(got, m.text())
	}
	if strings.Join(got, " ") != want {
		p.Fatalf("delivered %q, want %q", got, want)
	}
	return ms
}

var orderChecks = map[string]check{
	"Q-21": func(p *probe) {
		s := p.server()
		p.ask(s, "POST /v1/topics", `{"name":"`+p.name()+`","ordering":"fifo"}`).says(400, "ordering")
		p.ask(s, "PATCH /v1/topics/"+p.newTopic(s), `{"ordering":"key"}`).says(400, "ordering is fixed")
		topic := p.newTopic(s, byKey, `"partitions":1`)
		p.ask(s, "GET /v1/topics/"+topic, "").says(200, `"ordering":"key"`)
		p.ask(s, "PATCH /v1/topics/"+topic, `{"ordering":""}`).says(400, "ordering is fixed")
		p.ask(s, "PATCH /v1/topics/"+topic, `{"ordering":"key"}`).says(200, `"ordering":"key"`)

		p.produceKeyed(s, topic, "a1 b1 a2 a3 a4 _1 _2")
		a := p.takeInOrder(s, topic, 3, "a1 a2 a3")
		p.takeInOrder(s, topic, 2, "b1 _1")
		p.takeInOrder(s, topic, 10, "_2")
		p.settle(s, topic, a[1].Handle, "").is(204, "")
		p.empty(s, topic, "")
		p.settle(s, topic, a[0].Handle, "0").is(204, "")
		p.settle(s, topic, a[2].Handle, "").is(410, "")
		a = p.takeInOrder(s, topic, 2, "a1 a3")
		if a[0].Count != 2 || a[1].Count != 1 {
			p.Fatalf("delivery counts %d and %d, want 2 and 1", a[0].Count, a[1].Count)
		}
		waiting := p.later(s, "GET /v1/topics/"+topic+"/consume?wait=10s", "")
		p.settle(s, topic, a[0].Handle, "").is(204, "")
		p.parked()
		p.settle(s, topic, a[1].Handle, "").is(204, "")
		waiting.woken().says(200, `"a4"`)

		waiting = p.later(s, "GET /v1/topics/"+topic+"/consume?wait=10s", "")
		p.parked()
		p.produceKeyed(s, topic, "a5 c1")
		waiting.woken().says(200, `"c1"`)

		topic, dead := p.withDeadLetters(s, 1, byKey, `"partitions":1`)
		p.produceKeyed(s, topic, "a1 a2")
		p.settle(s, topic, p.takeInOrder(s, topic, 10, "a1 a2")[0].Handle, "0").is(204, "")
		p.takeInOrder(s, topic, 10, "a2")
		p.takeInOrder(s, dead, 10, "a1")
	},
	"Q-22": func(p *probe) {
		s := p.server()
		p.ask(s, "POST /v1/topics", `{"name":"`+p.name()+`","partitions":1}`).is(400, "")
		topic, parent := p.newTopic(s, byKey), p.newTopic(s)
		child := p.newTopic(s, byKey, `"partitions":1,"parent":"`+parent+`"`)
		p.ask(s, "PATCH /v1/topics/"+topic, `{"partitions":100}`).says(400, "partitions is fixed")
		p.ask(s, "PATCH /v1/topics/"+parent, `{"partitions":100}`).says(409, child)
		for _, name := range []string{topic, parent} {
			at := "POST /v1/topics/" + name + "/produce"
			p.ask(s, at+"?key=a&partition=0", "a0").says(400, "partition cannot be combined with a key")
			p.ask(s, at+"/batch", `{"messages":[{"key":"a","payload":"a0","partition":0}]}`).says(400, "partition cannot be combined with a key")
			p.produceKeyed(s, name, "a1 a2")
			p.ask(s, at+"?key=a&idempotency_key=3", "a3").is(202, "")
			p.produceKeyed(s, name, "a4")
		}
		p.takeInOrder(s, topic, 10, "a1 a2 a3 a4")
		p.stored(s, child, 0, 4)
		p.takeInOrder(s, child, 10, "a1 a2 a3 a4")
		p.produce(s, topic, "?partition=2", "1")
	},
}
