package conformance

import (
	"fmt"
	"maps"
	"strings"
)

// deadLetterSettings is what a topic's description says about the rules of this file.
type deadLetterSettings struct {
	Partitions    int
	Owner         string
	RetentionMS   int64  `json:"retention_ms"`
	MaxDeliveries int    `json:"max_deliveries"`
	Target        string `json:"dead_letter_topic"`
}

func (p *probe) deadLetterSettings(s *server, topic string) (d deadLetterSettings) {
	p.Helper()
	p.ask(s, "GET /v1/topics/"+topic, "").wants(200, &d)
	return d
}

// withDeadLetters makes a topic with a dead-letter topic of the default name.
func (p *probe) withDeadLetters(s *server, deliveries int, fields ...string) (topic, dead string) {
	p.Helper()
	topic = p.name()
	p.dropAtEnd(topic + ".dead") // after its source
	body := strings.Join(append(fields, fmt.Sprintf(`"name":%q,"max_deliveries":%d`, topic, deliveries)), ",")
	p.ask(s, "POST /v1/topics", "{"+body+"}").says(201, `"dead_letter_topic":"`+topic+`.dead"`)
	p.dropAtEnd(topic)
	return topic, topic + ".dead"
}

var deadLetterChecks = map[string]check{
	"Q-5": func(p *probe) {
		movingDeadLetters(p)
		deadLetterTopicSettings(p)
		deadLetterGrants(p)
	},
	"Q-6": deadLetterContent,
	"Q-7": deadLetterTopicInUse,
	"Q-42": func(p *probe) {
		p.ourFiles()
		s := p.undisturbed() // the series of many topics are merged (MET-7)
		topic, _ := p.withDeadLetters(s, 1)
		p.produce(s, topic, "?partition=0", "1")
		p.settle(s, topic, p.take(s, topic, "").Handle, "0").is(204, "")
		p.produce(s, topic, "?partition=0", "2")
		p.ask(s, "POST /v1/topics/"+topic+"/nack?dead=true&reason=free+text&receipt_handle="+p.take(s, topic, "").Handle, "").is(204, "")
		p.produce(s, topic, "?partition=0&ttl=1ms", "3")
		p.stored(s, topic, 0, 3)
		p.parked()
		p.empty(s, topic, "") // finds that it has expired
		leader := reach(p.owner(s, topic, 0)).as(s.user, s.password)
		for cause, n := range map[string]int{"max_deliveries": 1, "rejected": 1, "expired": 1} {
			line := fmt.Sprintf("narad_dead_letters_total{cause=%q,topic=%q} %d\n", cause, topic, n)
			p.eventually(func() bool { return strings.Contains(p.ask(leader, "GET /metrics", "").body, line) }, line)
		}
	},
}

func movingDeadLetters(p *probe) {
	s := p.server()
	topic, dead := p.withDeadLetters(s, 2, `"visibility_timeout_ms":600000`)
	p.produce(s, topic, "?partition=0", "1")
	for round := range 2 { // the seek brings the message back, and it dies again
		for count := 1; count <= 2; count++ {
			m := p.take(s, topic, "")
			if m.Count != count {
				p.Fatalf("%+v, want delivery %d", m, count)
			}
			p.settle(s, topic, m.Handle, "0").is(204, "")
		}
		if m := p.take(s, dead, ""); string(m.Payload) != "1" || m.Count != 1 || m.Offset != int64(round) {
			p.Fatalf("dead letter %d: %+v", round, m)
		}
		p.empty(s, topic, "")
		p.ask(s, "POST /v1/topics/"+topic+"/seek", `{"to":"oldest"}`).is(200, "")
	}
	p.ask(s, "PATCH /v1/topics/"+topic, `{"max_deliveries":1,"visibility_timeout_ms":1}`).is(200, "")
	p.take(s, topic, "") // the lease expires
	p.stored(s, dead, 0, 3)
	p.empty(s, topic, "")
}

func deadLetterTopicSettings(p *probe) {
	s := p.server()
	topic, dead := p.withDeadLetters(s, 1000, `"partitions":4,"retention_ms":3600000`)
	if got := p.deadLetterSettings(s, dead); got.Partitions != 4 || got.RetentionMS != 14*24*3_600_000 || got.Target != "" {
		p.Errorf("the created dead-letter topic: %+v", got)
	}
	alter := "PATCH /v1/topics/" + topic
	for body, text := range map[string]string{
		`{"max_deliveries":1001}`:                "max_deliveries 1001, want 0 (no limit) or 1 to 1000",
		`{"max_deliveries":-1}`:                  "max_deliveries -1",
		`{"dead_letter_topic":"a/b"}`:            "dead_letter_topic",
		`{"dead_letter_topic":"` + topic + `"}`:  "must differ from the topic",
		`{"dead_letter_topic":"nowhere.at.all"}`: "does not exist",
	} {
		p.ask(s, alter, body).says(400, text)
	}
	for _, step := range []struct {
		body   string
		limit  int
		target string
	}{
		{`{"dead_letter_topic":""}`, 1000, dead},
		{`{"max_deliveries":0}`, 0, dead},
		{`{"dead_letter_topic":""}`, 0, ""},
		{`{"max_deliveries":3}`, 3, dead},
	} {
		p.ask(s, alter, step.body).is(200, "")
		if got := p.deadLetterSettings(s, topic); got.MaxDeliveries != step.limit || got.Target != step.target {
			p.Errorf("after %s: %+v", step.body, got)
		}
	}
}

func deadLetterGrants(p *probe) {
	root := p.secured()
	name, theirs := p.name(), p.newTopic(root)
	create := func(s *server, suffix, fields string) *answer {
		p.dropAtEnd(name + suffix)
		return p.ask(s, "POST /v1/topics", fmt.Sprintf(`{"name":%q,%s}`, name+suffix, fields))
	}
	p.dropAtEnd(name + ".dead")
	create(p.newUser(root, grant("create", name)), "", `"max_deliveries":1`).says(403, name+".dead")
	user := p.newUser(root, grant("create", name+"*"))
	create(user, "", `"dead_letter_topic":"`+theirs+`"`).says(403, "produce grant")
	create(user, "", `"max_deliveries":1`).is(201, "")
	if got := p.deadLetterSettings(user, name+".dead"); got.Owner != user.user {
		p.Errorf("the dead-letter topic belongs to %q, want %q", got.Owner, user.user)
	}
	create(p.newUser(root, grant("create", name+"*"), grant("produce", theirs)), "-2", `"dead_letter_topic":"`+theirs+`"`).is(201, "")
	create(user, "-3.dead", `"partitions":3`).is(201, "")
	create(root, "-3", `"max_deliveries":1`).says(409, "another owner")
}

func deadLetterContent(p *probe) {
	s := p.server()
	topic, dead := p.withDeadLetters(s, 1)
	type letter struct {
		message
		ID      string
		Headers map[string]string
	}
	var sent, got letter
	p.ask(s, "POST /v1/topics/"+topic+"/produce?key=k&ttl=1h", `{"to":"größer"}`, "Narad-Header-Tenant: acme").is(202, "")
	p.ask(s, "GET /v1/topics/"+topic+"/consume?wait=10s", "").wants(200, &sent)
	p.ask(s, "POST /v1/topics/"+topic+"/nack?reason=smtp+down&receipt_handle="+sent.Handle, "").is(204, "")
	p.ask(s, "GET /v1/topics/"+dead+"/consume?wait=10s", "").wants(200, &got)
	if got.ID == "" || got.ID != sent.ID || *got.Key != "k" || string(got.Payload) != string(sent.Payload) || got.Headers["narad-died-at"] == "" {
		p.Errorf("%+v is no dead letter of %+v", got, sent)
	}
	want := map[string]string{
		"narad-source-topic": topic, "narad-source-partition": fmt.Sprint(sent.Partition), "narad-source-offset": "0",
		"narad-deliveries": "1", "narad-reason": "smtp down", "narad-died-at": got.Headers["narad-died-at"],
	}
	maps.Copy(want, sent.Headers)
	if len(sent.Headers) != 1 || !maps.Equal(got.Headers, want) {
		p.Errorf("headers %v, want %v", got.Headers, want)
	}
	p.ask(s, "GET /v1/topics/"+dead+"/messages?state=leased", "").says(200, `"narad-reason":"smtp down"`)
}

func deadLetterTopicInUse(p *probe) {
	s := p.server()
	topic, dead := p.withDeadLetters(s, 1, `"visibility_timeout_ms":600000`)
	second := p.newTopic(s, `"dead_letter_topic":"`+dead+`"`)
	p.ask(s, "DELETE /v1/topics/"+dead, "").says(409, topic+", "+second)
	p.ask(s, "PATCH /v1/topics/"+dead, `{"dead_letter_topic":"`+topic+`"}`).says(409, "cycle")
	p.ask(s, "POST /v1/topics/"+dead+"/children", `{"child":"`+topic+`"}`).says(409, "cycle")
	p.ask(s, "POST /v1/topics", fmt.Sprintf(`{"name":%q,"parent":%q,"dead_letter_topic":%q}`, p.name(), dead, topic)).says(409, "cycle")
	parent := p.newTopic(s)
	p.ask(s, "POST /v1/topics/"+parent+"/children", `{"child":"`+dead+`","delay_ms":1000}`).says(409, "delay child")
	delayed := p.newTopic(s, `"parent":"`+parent+`","fanout_delay_ms":1000`)
	p.ask(s, "PATCH /v1/topics/"+topic, `{"dead_letter_topic":"`+delayed+`"}`).says(409, "delay child")

	p.produce(s, topic, "?partition=0", "1")
	m := p.take(s, topic, "")
	p.ask(s, "DELETE /v1/topics/"+dead+"?force=true", "").is(204, "")
	p.settle(s, topic, m.Handle, "0").is(204, "")
	if m = p.take(s, topic, ""); m.Count != 2 {
		p.Errorf("without its dead-letter topic: %+v", m)
	}
	p.ask(s, "POST /v1/topics", `{"name":"`+dead+`","schema":{"type":"string"}}`).is(201, "")
	p.settle(s, topic, m.Handle, "0").is(204, "")
	p.eventually(func() bool { // the source's leader learns of the new topic in the background
		if a := p.ask(s, "GET /v1/topics/"+topic+"/consume", ""); a.status == 200 {
			a.wants(200, &m)
			p.settle(s, topic, m.Handle, "0").is(204, "")
		}
		return p.ask(s, "GET /v1/topics/"+dead+"/consume", "").status == 200
	}, "the message to reach the new dead-letter topic")
}
