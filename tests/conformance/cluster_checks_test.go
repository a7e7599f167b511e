package conformance

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// copies is what a describe adds to a partition that has several.
type copies struct {
	stats
	Replicas []string `json:"replicas"`
	InSync   []string `json:"in_sync"`
	Epoch    uint64   `json:"epoch"`
}

func (p *probe) described(s *server, topic string) []copies {
	p.Helper()
	var d struct {
		Stats []copies `json:"partition_stats"`
	}
	p.ask(s, "GET /v1/topics/"+topic, "").wants(200, &d)
	return d.Stats
}

// clusterChecks need several nodes, all of them well; they ask the bystander.
var clusterChecks = map[string]check{
	"RT-1": func(p *probe) {
		s := p.server()
		topic := p.newTopic(s)
		for i := range 3 {
			p.produce(s, topic, fmt.Sprint("?partition=", i), fmt.Sprint(i))
		}
		for i := range 3 {
			if m := p.take(s, topic, fmt.Sprint("&partition=", i)); string(m.Payload) != fmt.Sprint(i) {
				p.Errorf("partition %d has %s", i, m.Payload)
			}
		}
	},
	"AZ-20": func(p *probe) {
		s := p.secured()
		alice := p.newUser(s, grant("create", "*"))
		leader := reach(s.mates[0]).as(alice.user, alice.password)
		for range 5 { // the bystander may not have heard of it
			topic := p.newTopic(leader)
			p.ask(alice, "PATCH /v1/topics/"+topic, `{"retention_ms":7200000}`).is(200, "")
			child := p.newTopic(leader)
			p.attach(alice, topic, child).is(200, "")
			p.ask(alice, "DELETE /v1/topics/"+child, "").is(204, "")
		}
		for _, line := range []string{"PATCH /v1/topics/missing", "DELETE /v1/topics/missing"} {
			p.ask(alice, line, `{"retention_ms":7200000}`).is(404, "topic not found")
		}
	},
	"BODY-5": func(p *probe) {
		s := p.server()
		topic := p.newTopic(s)
		p.produce(s, topic, "?partition=0", "1")
		m := p.take(s, topic, "&partition=0")
		p.settle(s, topic, m.Handle, "").is(204, "")
		relayed := []*answer{p.settle(s, topic, m.Handle, "").is(410, textGone)}
		corrupt(func(p *probe, s *server, topic string) {
			relayed = append(relayed, p.ask(s, replay(topic, 0), "").is(410, "record is unreadable"))
		})(p)
		for _, a := range relayed {
			a.has("X-Content-Type-Options", "nosniff").has("Content-Type", "application/json")
		}
	},
	"RT-2": func(p *probe) {
		s := p.server()
		topic := p.newTopic(s)
		// What lies there is found; what comes is waited for, at every owner.
		p.produce(s, topic, "?partition=2", "1")
		p.stored(s, topic, 2, 1)
		p.ask(s, "GET /v1/topics/"+topic+"/consume", "").is(200, "")
		for i := range 3 {
			poll := p.later(s, "GET /v1/topics/"+topic+"/consume?wait=10s", "")
			p.parked()
			p.produce(s, topic, fmt.Sprint("?partition=", i), "1")
			poll.wait().is(200, "").within(5 * time.Second)
		}
	},
	"CB-6": func(p *probe) {
		s := p.server()
		topic := p.newTopic(s)
		for i := range 3 {
			for range 3 {
				p.produce(s, topic, fmt.Sprint("?partition=", i), "1")
			}
			p.stored(s, topic, i, 3)
		}
		for _, want := range []int{7, 2} {
			if got := p.takeBatch(s, topic, "&max=7"); len(got) != want {
				p.Errorf("a batch of %d, want %d of the 9 that three owners have", len(got), want)
			}
		}
		p.empty(s, topic, "&max=100")
	},
	"AB-8": func(p *probe) {
		s := p.server()
		topic := p.newTopic(s)
		var handles []string
		for i := range 3 {
			p.produce(s, topic, fmt.Sprint("?partition=", i), "1")
			handles = append(handles, p.take(s, topic, fmt.Sprint("&partition=", i)).Handle)
		}
		for i, r := range p.settleAll(s, topic, "", handles[2], handles[0], "1:0:1", handles[1], handles[0]) {
			if want := []int{204, 204, 410, 204, 410}[i]; r.Status != want {
				p.Errorf("result %d: %+v, want %d", i, r, want)
			}
		}
	},
	"TC-23": func(p *probe) {
		s := p.server()
		topic := p.newTopic(s, `"partitions":6`, `"replicas":3`)
		led := map[string]int{}
		for _, st := range p.described(s, topic) {
			led[st.Owner]++
			if on := slices.Compact(slices.Sorted(slices.Values(st.Replicas))); len(on) != 3 || len(st.Replicas) != 3 {
				p.Errorf("partition %d is on %v, want 3 members", st.Index, st.Replicas)
			}
		}
		if len(led) < 3 {
			p.Errorf("partitions led by member: %v", led)
		}
		p.ask(s, "PATCH /v1/topics/"+topic, `{"partitions":7}`).is(200, "")
		if st := p.described(s, topic); len(st) != 7 || len(st[6].Replicas) != 3 {
			p.Errorf("an added partition: %+v", st)
		}
		p.produce(s, topic, "?partition=6", "1")
		p.take(s, topic, "&partition=6")
		for _, m := range p.members(s) {
			if m.Zone != "zone-"+m.ID {
				p.Errorf("%s is in zone %q", m.ID, m.Zone)
			}
		}
	},
	"TG-9": func(p *probe) {
		s := p.server()
		topic := p.newTopic(s, `"replicas":2`)
		for _, st := range p.described(s, topic) {
			if st.Status != "ok" || st.Epoch < 1 || len(st.Replicas) != 2 || !slices.Contains(st.InSync, st.Owner) {
				p.Errorf("%+v", st)
			}
		}
		plain := p.newTopic(s)
		for _, st := range p.described(s, plain) {
			if st.Replicas != nil || st.InSync != nil || st.Epoch != 0 {
				p.Errorf("of one copy: %+v", st)
			}
		}
	},
	"TA-17": func(p *probe) {
		s := p.server()
		topic := p.newTopic(s)
		for _, c := range []struct{ change, want string }{
			{`{"replicas":3}`, `"replicas":3,"min_in_sync":2`},
			{`{"min_in_sync":1}`, `"replicas":3,"min_in_sync":1`},
			{`{"replicas":2,"min_in_sync":0}`, `"replicas":2,"min_in_sync":2`},
		} {
			if a := p.ask(s, "PATCH /v1/topics/"+topic, c.change).is(200, ""); !strings.Contains(a.body, c.want) {
				p.Errorf("%s: %s, want %s", c.change, a.body, c.want)
			}
		}
		if a := p.ask(s, "PATCH /v1/topics/"+topic, `{"replicas":1}`).is(200, ""); strings.Contains(a.body, "replicas") {
			p.Errorf("of one copy: %s", a.body)
		}
		p.produce(s, topic, "", "1")
		p.take(s, topic, "")
	},
	"FG-4": func(p *probe) {
		s := p.server()
		for _, m := range p.members(s) {
			if !m.Leader {
				p.ask(s, "POST /v1/cluster/members/"+m.ID+"/forget", "").is(409, "…has a member record…")
			}
		}
	},
}
