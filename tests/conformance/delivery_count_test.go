package conformance

// deliveryCountChecks show what needs no fault. TestQ1 in tests/crash and tests/nodes shows the rest.
var deliveryCountChecks = map[string]check{
	"Q-1": func(p *probe) {
		s := p.server()
		topic, ms := p.leased(s, 1, `"visibility_timeout_ms":600000`)
		at, m := " /v1/topics/"+topic, ms[0]
		for _, want := range []int{2, 3} {
			p.settle(s, topic, m.Handle, "0").is(204, "")
			p.ask(s, "GET"+at+"/consume?partition=0&offset=0", "").is(200, "") // a replay is no delivery
			if m = p.take(s, topic, "&partition=0"); m.Count != want {
				p.Errorf("delivery_count %d, want %d", m.Count, want)
			}
		}
		p.ask(s, "POST"+at+"/seek", `{"to":"oldest"}`).is(200, "")
		if m = p.take(s, topic, "&partition=0"); m.Count != 1 {
			p.Errorf("delivery_count %d after a seek, want 1", m.Count)
		}
	},
}
