package conformance

import (
	"fmt"
	"time"
)

// expiry shows Q-13 as far as a client can: max_age_ms is a minute or more, so the broker's tests show its effect.
func expiry(p *probe) {
	s := p.server()
	for _, settings := range [][]string{{`"max_age_ms":60000`}, {`"max_deliveries":5`}} {
		topic := p.newTopic(s, settings...)
		line := "POST /v1/topics/" + topic + "/produce"
		id := p.ask(s, line+"?partition=0&committed=true&ttl=1ms", "1").is(200, "").header.Get("Narad-Message-Id")
		p.ask(s, line+"/batch?committed=true", batch(`{"payload":2,"partition":0,"ttl_ms":1},{"payload":3,"partition":0,"ttl_ms":31536000000}`)).is(200, "")
		over := time.Now().Add(5 * time.Millisecond)
		p.eventually(func() bool { return time.Now().After(over) }, "the time to live to pass")
		if m := p.take(s, topic, ""); string(m.Payload) != "3" {
			p.Errorf("%s: got %s, want the message that has not expired", settings, m.Payload)
		}
		p.empty(s, topic, "")
		if settings[0] == `"max_deliveries":5` {
			expiredLetters(p, s, topic, id)
		}
	}
	topic := p.newTopic(s)
	line := "POST /v1/topics/" + topic + "/produce"
	for _, ttl := range []string{"-1s", "8760h1ms"} {
		p.ask(s, line+"?ttl="+ttl, "1").is(400, "invalid argument: a ttl of …")
	}
	p.ask(s, line+"?ttl=60", "1").is(400, `invalid argument: ttl "60": want a duration with a unit…`)
	p.ask(s, line+"/batch?ttl=1m", batch(`{"payload":1}`)).is(400, "…ttl_ms in each message of a batch")
	p.ask(s, line+"/batch", batch(`{"payload":1,"ttl_ms":-1}`)).is(400, "message 0: invalid argument: a ttl of -1 ms…")
	p.ask(s, line+"?ttl=1us", "1").is(400, `invalid argument: ttl "1us"…`)
	p.produce(s, topic, "?ttl=0", "1")
	p.take(s, topic, "")
	p.ask(s, "PATCH /v1/topics/"+topic, `{"max_age_ms":59999}`).is(400, "invalid argument: max_age_ms 59999…")
	for _, want := range []int64{60_000, 0} {
		var got struct {
			MaxAge int64 `json:"max_age_ms"`
		}
		if a := p.ask(s, "PATCH /v1/topics/"+topic, fmt.Sprintf(`{"max_age_ms":%d}`, want)).wants(200, &got); got.MaxAge != want {
			a.fatalf("want max_age_ms %d", want)
		}
	}
}

// expiredLetters wants the two expired messages of a topic in its dead-letter topic, one of them with the id.
func expiredLetters(p *probe, s *server, topic, id string) {
	found := false
	for range 2 {
		var m labelled
		a := p.ask(s, "GET /v1/topics/"+topic+".dead/consume?wait=10s", "").wants(200, &m)
		if m.Headers["narad-reason"] != "expired" || m.Headers["narad-deliveries"] != "0" {
			a.fatalf("want the reason expired, and no deliveries")
		}
		found = found || m.ID == id
	}
	if !found {
		p.Errorf("no dead letter has the id %s", id)
	}
	p.ask(s, "DELETE /v1/topics/"+topic+".dead?force=true", "").is(204, "")
}
