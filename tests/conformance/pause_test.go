package conformance

var pauseChecks = map[string]check{
	"Q-14": func(p *probe) {
		s := p.server()
		topic, ms := p.leased(s, 2, `"visibility_timeout_ms":600000`)
		at, child := " /v1/topics/"+topic, p.newTopic(s, `"parent":"`+topic+`"`)
		p.ask(s, "PATCH"+at, `{"paused":"yes"}`).is(400, "")
		p.ask(s, "PATCH"+at, `{"paused":true}`).says(200, `"paused":true`)
		p.settle(s, topic, ms[0].Handle, "").is(204, "")
		p.settle(s, topic, ms[1].Handle, "0").is(204, "")
		p.produce(s, topic, "?partition=1", "1")
		p.take(s, child, "")
		for _, query := range []string{"", "?wait=50ms", "?partition=0", "?partition=1&wait=50ms"} {
			p.ask(s, "GET"+at+"/consume"+query, "").is(204, "").has("X-Narad-Paused", "true")
		}
		p.ask(s, "GET"+at+"/consume?partition=0&offset=0", "").is(200, "")

		pinned := p.later(s, "GET"+at+"/consume?wait=10s&partition=1", "")
		p.parked()
		p.holds(s, topic, 2, 0)
		p.ask(s, "PATCH"+at, `{"paused":false}`).is(200, "").mentions("paused", 0)
		pinned.woken().is(200, "")
		p.take(s, topic, "")
		p.ask(s, "GET"+at+"/consume", "").is(204, "").has("X-Narad-Paused", "")

		topic = p.newTopic(s, `"paused":true`)
		waiting := p.later(s, "GET /v1/topics/"+topic+"/consume?wait=10s", "")
		p.produce(s, topic, "?partition=0", "1")
		p.stored(s, topic, 0, 1)
		p.parked()
		p.holds(s, topic, 1, 0)
		p.ask(s, "PATCH /v1/topics/"+topic, `{"paused":false}`).is(200, "")
		waiting.woken().is(200, "")
	},
}
