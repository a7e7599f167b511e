package conformance

import (
	"fmt"
	"slices"
	"time"
)

type redriveTask struct {
	ID, State, To, Error       string
	Total, Moved, Left, Failed int
	LastFailure                string `json:"last_failure"`
	Earlier                    []redriveTask
}

// redriven runs a redrive to its end.
func (p *probe) redriven(s *server, topic, body string) redriveTask {
	p.Helper()
	var started redriveTask
	p.ask(s, "POST /v1/topics/"+topic+"/redrive", body).wants(202, &started)
	task := p.redriveEnd(s, topic)
	if task.ID != started.ID || len(task.ID) != 32 {
		p.Fatalf("started %+v, ended %+v", started, task)
	}
	return task
}

func (p *probe) redriveNow(s *server, topic string) (task redriveTask) {
	p.Helper()
	p.ask(s, "GET /v1/topics/"+topic+"/redrive", "").wants(200, &task)
	return task
}

func (p *probe) redriveEnd(s *server, topic string) (task redriveTask) {
	p.Helper()
	p.eventually(func() bool {
		task = p.redriveNow(s, topic)
		return task.State != "running" && task.State != "cancelling"
	}, "the redrive to end")
	return task
}

func (p *probe) wantRedrive(task redriveTask, state string, moved, left, failed int) {
	p.Helper()
	if task.State != state || task.Moved != moved || task.Left != left || task.Failed != failed {
		p.Errorf("%+v, want %s with %d moved, %d left and %d failed", task, state, moved, left, failed)
	}
}

// filled makes a topic with the payloads in partition 0.
func (p *probe) filled(s *server, payloads ...string) string {
	p.Helper()
	topic := p.newTopic(s, `"visibility_timeout_ms":600000`)
	for _, payload := range payloads {
		p.produce(s, topic, "?partition=0&key=k", payload)
	}
	p.stored(s, topic, 0, int64(len(payloads)))
	return topic
}

var redriveChecks = map[string]check{
	"Q-8": func(p *probe) {
		s := p.server()
		from, to := p.filled(s, "1", "2", "3"), p.newTopic(s)
		at, body := " /v1/topics/"+from+"/redrive", fmt.Sprintf(`{"to":%q}`, to)
		p.ask(s, "GET"+at, "").says(404, `"code":"redrive_not_found"`)
		for _, bad := range []string{`{"limit":-1}`, `{"max_per_second":-1}`, `{"max_per_second":1000001}`, `{"rate":1}`, `{"as_new":true}`, `{"to":1}`, `{"to":"` + from + `"}`} {
			p.ask(s, "POST"+at, bad).is(400, "")
		}
		p.ask(s, "POST"+at+"?to="+to, "").is(400, "")
		p.ask(s, "POST"+at, padded(`{}`, 1<<20+1)).is(413, "")
		p.ask(s, "POST"+at, `{"to":"missing"}`).says(404, "the destination")
		p.ask(s, "POST"+at, fmt.Sprintf(`{"to":%q}`, p.newTopic(s, `"parent":"`+to+`"`, `"fanout_delay_ms":1000`))).says(409, "delayed_child")
		p.wantRedrive(p.redriven(s, from, ""), "completed", 0, 0, 3) // they are no dead letters

		p.settle(s, from, p.take(s, from, "").Handle, "0").is(204, "")
		task := p.redriven(s, from, body)
		p.wantRedrive(task, "completed", 3, 0, 0)
		if task.Total != 3 || task.To != to || len(task.Earlier) != 1 || task.Earlier[0].LastFailure == "" {
			p.Errorf("%+v", task)
		}
		p.holds(s, from, 0, 0)
		for _, want := range []string{"1", "2", "3"} {
			if m := p.take(s, to, ""); string(m.Payload) != want || m.keyText() != "k" || m.Count != 1 {
				p.Errorf("%+v, want the first delivery of %s", m, want)
			}
		}
		p.ask(s, "GET /v1/topics/"+from, "").is(200, "").mentions("redrives", 0)
		redriveToSources(p)
		redriveInOrder(p)
	},
	"Q-8a": func(p *probe) {
		s := p.server()
		from, to := p.filled(s, "1", "2", "3"), p.newTopic(s)
		at, body := " /v1/topics/"+from+"/redrive", fmt.Sprintf(`{"to":%q}`, to)
		acked, nacked := p.take(s, from, ""), p.take(s, from, "")
		p.ask(s, "POST"+at, body).says(202, `"state":"running"`, `"total":3`)
		p.ask(s, "POST"+at, body).says(409, `"code":"redrive_running"`)
		p.produce(s, from, "?partition=0", "4")
		p.stored(s, from, 0, 4)
		p.eventually(func() bool { return p.redriveNow(s, from).Moved == 1 }, "the message that nobody has")
		p.wantRedrive(p.redriveNow(s, from), "running", 1, 2, 0)
		p.settle(s, from, acked.Handle, "").is(204, "")
		p.settle(s, from, nacked.Handle, "0").is(204, "")
		p.wantRedrive(p.redriveEnd(s, from), "completed", 2, 0, 0)
		p.holds(s, from, 1, 0)
		p.holds(s, to, 2, 0)
	},
	"Q-8b": func(p *probe) {
		s := p.server()
		from, to := p.filled(s, "1", "2", "3"), p.newTopic(s)
		for partition := 1; partition < 3; partition++ {
			p.produce(s, from, fmt.Sprint("?partition=", partition), "4")
			p.stored(s, from, partition, 1)
		}
		began := time.Now()
		p.wantRedrive(p.redriven(s, from, fmt.Sprintf(`{"to":%q,"limit":4,"max_per_second":7}`, to)), "completed", 4, 0, 0)
		if took := time.Since(began); took < 3*time.Second/7-2*time.Millisecond {
			p.Errorf("4 messages at 7 a second took %s", took)
		}
		p.holds(s, from, 1, 0)
		p.holds(s, to, 4, 0)
		p.redriven(s, from, fmt.Sprintf(`{"to":%q}`, to))
	},
	"Q-8c": func(p *probe) {
		s := p.server()
		from, strict := p.filled(s, `"text"`, "2"), p.newTopic(s, `"schema":{"type":"integer"}`)
		task := p.redriven(s, from, fmt.Sprintf(`{"to":%q}`, strict))
		p.wantRedrive(task, "completed", 1, 0, 1)
		if m := p.take(s, from, ""); m.Offset != 0 || m.Count != 1 || task.LastFailure == "" {
			p.Errorf("%+v stays after %+v", m, task)
		}
		p.ask(s, "POST /v1/topics/"+from+"/redrive", fmt.Sprintf(`{"to":%q}`, strict)).is(202, "") // waits for the lease
		p.ask(s, "DELETE /v1/topics/"+strict, "").is(204, "")
		if task = p.redriveEnd(s, from); task.State != "failed" || task.Error == "" {
			p.Errorf("without its destination: %+v", task)
		}
		p.ask(s, "POST /v1/topics/"+from+"/redrive", fmt.Sprintf(`{"to":%q}`, p.newTopic(s))).is(202, "")
		p.ask(s, "GET /v1/topics/"+from+"/redrive", "").says(200, `"state":"failed"`)
	},
	"Q-8d": func(p *probe) {
		s := p.server()
		from, to := p.filled(s, "1"), p.newTopic(s)
		at := " /v1/topics/" + from + "/redrive"
		p.ask(s, "DELETE"+at, "").says(404, `"code":"redrive_not_found"`)
		p.take(s, from, "") // keeps each task running
		var ids []string
		for range 11 {
			var task redriveTask
			p.ask(s, "POST"+at, fmt.Sprintf(`{"to":%q}`, to)).wants(202, &task)
			if ids = slices.Insert(ids, 0, task.ID); len(ids) > 1 {
				p.ask(s, "DELETE"+at+"?id="+ids[1], "").is(404, "")
			}
			p.ask(s, "DELETE"+at+"?id="+task.ID, "").is(204, "")
		}
		p.ask(s, "DELETE"+at, "").is(404, "")
		p.ask(s, "DELETE"+at+"?id=", "").is(400, "")
		task := p.redriveNow(s, from)
		p.wantRedrive(task, "cancelled", 0, 1, 0)
		if task.ID != ids[0] || len(task.Earlier) != 9 || task.Earlier[8].ID != ids[9] {
			p.Errorf("%+v, want the last 10 of %v", task, ids)
		}
	},
	"Q-8e": func(p *probe) {
		s := p.secured()
		from, to := p.filled(s, "1"), p.newTopic(s)
		at, body := " /v1/topics/"+from+"/redrive", fmt.Sprintf(`{"to":%q}`, to)
		reader, mover := p.newUser(s, grant("read", from), grant("produce", to)), p.newUser(s, grant("consume", from), grant("produce", to))
		p.ask(reader, "POST"+at, body).is(403, textConsume)
		p.ask(p.newUser(s, grant("consume", from)), "POST"+at, body).is(403, "produce not allowed…")
		held := p.take(s, from, "")
		p.ask(mover, "POST"+at, body).is(202, "")
		p.ask(reader, "DELETE"+at, "").is(403, textConsume)
		p.ask(s, "PUT /v1/users/"+mover.user+"/grants", `{"grants":[`+grant("consume", from)+`]}`).is(200, "")
		p.settle(s, from, held.Handle, "0").is(204, "")
		p.wantRedrive(p.redriveEnd(reader, from), "failed", 0, 1, 0)
		p.holds(s, to, 0, 0)

		source, former := p.dying(s, to), p.dying(s, to)
		at = " /v1/topics/" + to + "/redrive"
		mover = p.newUser(s, grant("consume", to), grant("produce", source))
		p.eventually(func() bool { return p.redriveDepth(s, to) == 2 }, "two dead letters")
		p.ask(mover, "POST"+at, "").is(403, "produce not allowed…")
		p.ask(s, "PATCH /v1/topics/"+former, `{"max_deliveries":0,"dead_letter_topic":""}`).is(200, "")
		p.wantRedrive(p.redriven(mover, to, ""), "completed", 1, 0, 1)
		p.holds(s, former, 0, 0)
	},
}

// dying makes a topic whose only message goes to the topic dead.
func (p *probe) dying(s *server, dead string) string {
	p.Helper()
	topic := p.newTopic(s, `"max_deliveries":1`, `"dead_letter_topic":"`+dead+`"`, `"visibility_timeout_ms":600000`)
	p.produce(s, topic, "?key=k", "1")
	p.settle(s, topic, p.take(s, topic, "").Handle, "0").is(204, "")
	p.eventually(func() bool { return p.redriveDepth(s, topic) == 0 }, "the message to leave")
	return topic
}

func (p *probe) redriveDepth(s *server, topic string) int {
	p.Helper()
	var d struct{ Messages depth }
	p.ask(s, "GET /v1/topics/"+topic, "").wants(200, &d)
	return d.Messages.Ready + d.Messages.Leased
}

// redriveToSources: each letter of a shared dead-letter topic goes to its own source, if that still exists.
func redriveToSources(p *probe) {
	s := p.server()
	dead := p.newTopic(s)
	first, second, gone := p.dying(s, dead), p.dying(s, dead), p.dying(s, dead)
	p.eventually(func() bool { return p.redriveDepth(s, dead) == 3 }, "three dead letters")
	p.ask(s, "DELETE /v1/topics/"+gone, "").is(204, "")
	p.ask(s, "POST /v1/topics", `{"name":"`+gone+`"}`).is(201, "")
	p.wantRedrive(p.redriven(s, dead, `{"to":"","max_per_second":0,"limit":0}`), "completed", 2, 0, 1)
	p.holds(s, dead, 1, 0)
	p.holds(s, gone, 0, 0)
	for _, source := range []string{first, second} {
		p.ask(s, "GET /v1/topics/"+source+"/consume", "").mentions("narad-", 0).says(200, `"delivery_count":1`, `"key":"k"`)
	}
}

// redriveInOrder: a key keeps its order between ordered topics, and is free in the source afterwards.
func redriveInOrder(p *probe) {
	s := p.server()
	from, to := p.newTopic(s, `"ordering":"key"`), p.newTopic(s, `"ordering":"key"`)
	for _, payload := range []string{"1", "2", "3"} {
		p.produce(s, from, "?key=k", payload)
	}
	p.settle(s, from, p.take(s, from, "").Handle, "0").is(204, "")
	p.wantRedrive(p.redriven(s, from, fmt.Sprintf(`{"to":%q,"limit":2}`, to)), "completed", 2, 0, 0)
	for i, topic := range []string{to, to, from} {
		m := p.take(s, topic, "")
		if string(m.Payload) != fmt.Sprint(i+1) {
			p.Errorf("%+v, want message %d", m, i+1)
		}
		p.settle(s, topic, m.Handle, "").is(204, "")
	}
}
