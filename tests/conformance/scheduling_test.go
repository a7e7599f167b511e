package conformance

import (
	"fmt"
	"time"
)

var schedulingChecks = map[string]check{
	"Q-10": func(p *probe) {
		s := p.server()
		topic := p.newTopic(s)
		at, child := "POST /v1/topics/"+topic+"/produce", p.newTopic(s, `"parent":"`+topic+`"`)
		for _, query := range []string{"delay=5", "delay=-1s", "delay=8785h", "delay=", "deliver_at=soon", "deliver_at=2999-01-01", "delay=1s&deliver_at=2020-01-01", "delay_seconds=5"} {
			p.ask(s, at+"?"+query, "x").is(400, "")
		}
		for _, fields := range []string{`"delay_ms":-1`, `"delay_ms":31622400001`, `"deliver_at_ms":1900000000`, `"delay_ms":1,"deliver_at_ms":0`, `"delay_ms":"1s"`} {
			p.ask(s, at+"/batch", batch(`{"payload":1},{"payload":1,`+fields+`}`)).is(400, "")
		}
		p.ask(s, at+"/batch?delay=1s", batch(`{"payload":1}`)).is(400, "…delay_ms…")
		p.ask(s, at+"?committed=true&delay=8784h", "0").is(200, "")
		p.ask(s, at+"/batch?committed=true", batch(fmt.Sprintf(`{"payload":0,"delay_ms":31622400000},{"payload":0,"deliver_at_ms":%d}`, time.Now().Add(time.Hour).UnixMilli()))).is(200, "")
		p.empty(s, topic, "")

		due := time.Now().Add(300 * time.Millisecond).Truncate(time.Millisecond)
		id := p.ask(s, fmt.Sprintf("%s?key=k&deliver_at=%d", at, due.UnixMilli()), "1", "Narad-Header-A: b").is(202, "").header.Get("Narad-Message-Id")
		got := p.ask(s, "GET /v1/topics/"+topic+"/consume?wait=10s", "")
		got.says(200, `"id":"`+id+`"`)
		got.says(200, `"headers":{"a":"b"}`)
		if time.Now().Before(due) {
			p.Fatalf("early: %+v", got)
		}
		p.ask(s, at+"?deliver_at=2020-01-01T00:00:00Z", "2").is(202, "")
		if m := p.take(s, topic, ""); string(m.Payload) != "2" {
			p.Fatalf("%+v", m)
		}
		if a, b := string(p.take(s, child, "").Payload), string(p.take(s, child, "").Payload); a+b != "12" && a+b != "21" {
			p.Fatalf("the child got %s and %s", a, b)
		}
		p.empty(s, child, "")
	},
	"Q-10a": func(p *probe) {
		s := p.server()
		parent := p.newTopic(s)
		topic := p.newTopic(s, `"delay_ms":3600000`, `"parent":"`+parent+`"`)
		at := " /v1/topics/" + topic
		p.ask(s, "GET"+at, "").says(200, `"delay_ms":3600000`)
		p.ask(s, "PATCH"+at, `{"delay_ms":31622400001}`).is(400, "")
		p.ask(s, "POST /v1/topics/"+parent+"/produce?key=k&delay=1ms", "0").is(202, "")
		p.ask(s, "POST"+at+"/produce?committed=true", "0").is(200, "")
		p.ask(s, "POST"+at+"/produce?delay=0", "1").is(202, "")
		if m := p.take(s, topic, ""); string(m.Payload) != "1" {
			p.Fatalf("%+v", m)
		}
		p.take(s, parent, "")
		p.ask(s, "GET"+at+"/consume?wait=100ms", "").is(204, "")

		topic = p.newTopic(s, `"delay_ms":300`, `"ordering":"key"`)
		p.produce(s, topic, "?key=k", "1")
		p.ask(s, "PATCH /v1/topics/"+topic, `{"delay_ms":0}`).is(200, "").mentions("delay_ms", 0)
		p.produce(s, topic, "?key=k", "2")
		for _, want := range []string{"1", "2"} {
			m := p.take(s, topic, "")
			if p.settle(s, topic, m.Handle, "").is(204, ""); string(m.Payload) != want {
				p.Fatalf("%+v, want %s", m, want)
			}
		}
	},
	"Q-10b": func(p *probe) {
		s := p.server()
		topic := p.newTopic(s)
		hidden := `{"payload":0,"partition":0,"delay_ms":3600000}`
		p.ask(s, "POST /v1/topics/"+topic+"/produce/batch?committed=true", batch(hidden+`,{"payload":1,"partition":0},`+hidden)).is(200, "")
		p.ask(s, replay(topic, 0), "").says(200, `"offset":1`)
		p.ask(s, replay(topic, 2), "").is(204, "")
		p.ask(s, "GET /v1/topics/"+topic+"/replay?partition=0&offset=0", "").is(200, "").mentions(`"offset"`, 1)
		p.ask(s, "GET /v1/topics/"+topic+"/replay?partition=0&offset=2", "").is(204, "")
	},
	"Q-12": func(p *probe) {
		s := p.server()
		topic := p.newTopic(s)
		produce, cancel := "POST /v1/topics/"+topic+"/produce?idempotency_key=", "DELETE /v1/topics/"+topic+"/messages?idempotency_key="
		p.ask(s, cancel, "").is(400, "")
		p.ask(s, cancel+"a&partition=0", "").is(400, "")
		p.ask(s, cancel+"a", "").says(404, `"message_not_found"`)
		for i, query := range []string{"&delay=1h", "&delay=1h&partition=0", "&delay=1h&partition=1", ""} {
			id := fmt.Sprint(i)
			p.ask(s, produce+id+"&key=k"+query, "0").is(202, "")
			p.ask(s, cancel+id, "").is(404, "")
			p.ask(s, cancel+id+"&key=k", "").is(204, "")
			p.ask(s, cancel+id+"&key=k", "").is(204, "")
			p.ask(s, produce+id+"&key=k"+query, "0").says(409, `"cancelled"`)
		}
		p.holds(s, topic, 0, 0)
		p.ask(s, produce+"a&delay=1ms", "1").is(202, "")
		m := p.take(s, topic, "")
		p.ask(s, cancel+"a", "").says(409, `"already_delivered"`)
		p.settle(s, topic, m.Handle, "").is(204, "")
		p.ask(s, cancel+"a", "").says(409, `"already_delivered"`)
		p.ask(s, produce+"a&delay=1ms", "1").is(202, "")
		p.empty(s, topic, "")
	},
	"Q-11": func(p *probe) {
		s := p.server()
		topic := p.newTopic(s, `"max_in_flight_per_partition":1`, `"max_acked_ahead_per_partition":2`)
		for range 5 {
			p.ask(s, "POST /v1/topics/"+topic+"/produce/batch?committed=true", batch(`{"payload":0,"partition":0,"delay_ms":3600000},{"payload":1,"partition":0}`)).is(200, "")
		}
		p.holds(s, topic, 5, 0)
		for range 5 {
			p.settle(s, topic, p.take(s, topic, "").Handle, "").is(204, "")
		}
		p.holds(s, topic, 0, 0)
	},
}
