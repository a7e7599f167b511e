package conformance

import (
	"fmt"
	"slices"
	"strings"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// mirror is a topic, one of the same name in the cluster that is the remote "west", and a name for a
// remote child between them.
type mirror struct {
	*probe
	source, target *server
	topic, child   string
}

const twoDays = `"retention_ms":172800000`

// mirror makes the topics; fields are further ones of the target's.
func (p *probe) mirror(fields ...string) *mirror {
	p.Helper()
	m := &mirror{probe: p, child: p.name()}
	m.source, m.target = p.twoClusters()
	m.addRemote("west")
	m.topic = p.newTopic(m.source, twoDays, `"partitions":3`)
	m.createTarget(fields...)
	return m
}

// addRemote names the target's cluster, unless another check has.
func (m *mirror) addRemote(name string) {
	m.source.exclusive.Lock()
	defer m.source.exclusive.Unlock()
	if m.ask(m.source, "GET /v1/remotes/"+name+"?nodes=false", "").status == 404 {
		m.ask(m.target, "POST /v1/users", fmt.Sprintf(`{"username":%q,"password":%q,"grants":[%s]}`, name, remotePassword, grant("produce", "conformance-rc-*"))).is(201, "")
		m.ask(m.source, "POST /v1/remotes", remoteBody(name, m.target, "")).is(201, "")
	}
}

func (m *mirror) createTarget(fields ...string) {
	m.ask(m.target, "POST /v1/topics", "{"+strings.Join(append(fields, fmt.Sprintf(`"name":%q`, m.topic)), ",")+"}").is(201, "")
}

func (m *mirror) link(fields ...string) *answer {
	m.Helper()
	return m.attach(m.source, m.topic, m.child, append([]string{`"remote":"west"`}, fields...)...)
}

func (m *mirror) change(verb, body string) *answer {
	m.Helper()
	return m.ask(m.source, childrenLine("POST", m.topic)+"/"+m.child+"/"+verb, body)
}

// commit stores payloads in partition 0 of the source.
func (m *mirror) commit(payloads ...string) {
	for _, payload := range payloads {
		m.ask(m.source, "POST /v1/topics/"+m.topic+"/produce?partition=0&committed=true", payload).is(200, "…")
	}
}

// behind leaves a paused child with one message that its target lacks.
func (m *mirror) behind() *mirror {
	m.link().is(201, "")
	m.change("pause", `{"reason":"on purpose"}`).is(200, "…")
	m.commit("1")
	return m
}

// status waits until the child is in a state, and all its partitions report.
func (m *mirror) status(as *server, state string) (c client.ChildStatus) {
	m.Helper()
	m.eventually(func() bool {
		var list client.Children
		m.ask(as, childrenLine("GET", m.topic)+"?partitions=true", "").wants(200, &list)
		c = list.Children[0]
		return c.State == state && c.LagComplete
	}, "the child is "+state)
	return c
}

// says holds an answer to a status and to parts of its body.
func (a *answer) says(status int, parts ...string) {
	a.p.Helper()
	a.line1()
	if a.status != status || slices.ContainsFunc(parts, func(s string) bool { return !strings.Contains(a.body, s) }) {
		a.fatalf("want %d with %q", status, parts)
	}
}

var remoteChildChecks = map[string]check{
	"RC-1": func(p *probe) {
		m := p.mirror()
		m.link(`"dry_run":true`).says(200, `"attach_offsets":[0,0,0]`, `"result":"pass"`, `"origins":true`)
		p.ask(m.source, "GET /v1/topics/"+m.child, "").is(404, "")
		other := p.newTopic(m.target)
		m.link(`"lanes":8`, `"remote_topic":"`+other+`"`).says(201, `"partitions":0`, `"role":"child"`, `"lanes":8`, "48 hours")
		m.commit("1")
		p.caughtUp(m.source, m.topic, m.child)
		p.take(m.target, other, "")
	},
	"RC-2": func(p *probe) {
		m := p.mirror()
		for _, field := range []string{`"remote":"nowhere"`, `"from":"now"`, `"lanes":9`, `"lanes":-1`, `"remote_topic":"a/b"`, `"child":"a/b"`} {
			m.link(field).is(400, "")
		}
		for _, field := range []string{`"remote_topic":"t"`, `"from":"attach"`, `"lanes":1`, `"dry_run":true`} {
			p.attach(m.source, m.topic, m.child, field).says(400, "need remote")
		}
	},
	"RC-3": func(p *probe) {
		m := p.mirror()
		m.commit("1", "2", "3")
		p.settle(m.source, m.topic, p.take(m.source, m.topic, "").Handle, "").is(204, "")
		for from, offset := range map[string]int{"earliest": 0, "unconsumed": 1, "attach": 3} {
			m.link(`"dry_run":true`, `"from":"`+from+`"`).says(200, fmt.Sprintf(`"attach_offsets":[%d,0,0]`, offset))
		}
	},
	"RC-4": func(p *probe) {
		m := p.mirror()
		owner := *m
		owner.source = p.newUser(m.source, grant("create", "conformance-*"))
		m.topic = p.newTopic(owner.source, twoDays)
		owner.topic = m.topic
		m.createTarget()
		owner.link().is(403, "")
		m.link().is(201, "")
		for _, verb := range []string{"pause", "resume", "skip"} {
			owner.change(verb, "").is(403, "")
		}
		p.ask(p.newUser(m.source), "DELETE /v1/topics/"+m.child+"?force=true", "").is(403, "")
		p.ask(owner.source, "DELETE /v1/topics/"+m.child, "").is(204, "")
		p.attach(p.open(), p.newTopic(p.open()), m.child, `"remote":"west"`).is(403, "remotes require security")
	},
	"RC-5": func(p *probe) {
		m := p.mirror()
		m.link().is(201, "")
		m.addRemote("alias")
		for _, dry := range []string{`"dry_run":true`, `"dry_run":false`} {
			m.link(dry).says(409, "topic_exists")
			p.attach(m.source, m.topic, p.name(), `"remote":"west"`, dry).says(409, "already")
			p.attach(m.source, m.topic, p.name(), `"remote":"alias"`, dry).says(409, "already")
			p.attach(m.source, m.child, p.name(), `"remote":"west"`, dry).says(409, `"conflict"`)
			p.attach(m.source, p.newTopic(m.source, `"retention_ms":86399999`), p.name(), `"remote":"west"`, dry).says(409, "retention")
		}
		p.ask(m.source, "PATCH /v1/topics/"+m.topic, `{"retention_ms":86399999}`).is(409, "")
	},
	"RC-6": func(p *probe) {
		m := p.mirror()
		_, delayed := p.pair(m.target, `"delay_ms":1000`)
		for topic, class := range map[string]string{p.name(): "target_missing", delayed: "target_is_delay_child"} {
			m.link(`"remote_topic":"`+topic+`"`).says(409, `"code":"remote_check_failed"`, `"class":"`+class+`"`, `"checks":[{`)
		}
	},
	"RC-7": func(p *probe) {
		m := p.mirror()
		m.link().is(201, "")
		for line, body := range map[string]string{
			"POST %s/produce": "x", "POST %s/produce/batch": batch(`{"payload":1}`), "GET %s/consume": "", "GET %s/consume?partition=0&offset=0": "",
			"POST %s/ack": handles(`"0:0:1"`, 1), "POST %s/ack?receipt_handle=0:0:1": "", "PATCH %s": `{"partitions":4}`,
			"GET %s/messages": "", "GET %s/replay?partition=0&offset=0": "", "GET %s/offsets?at=oldest&partition=0": "", "POST %s/purge": "{}", "POST %s/seek": `{"to":"oldest"}`,
		} {
			p.ask(m.source, fmt.Sprintf(line, "/v1/topics/"+m.child), body).is(409, fmt.Sprintf("remote child %q lives on remote west; consume it there", m.child))
		}
		p.ask(m.source, "GET /v1/topics/"+m.child, "").says(200, `"partition_stats":[]`, `"remote":{"name":"west"`)
		for _, verb := range []string{"/nack", "/extend"} {
			p.ask(m.source, "POST /v1/topics/"+m.child+verb+"?receipt_handle=0:0:1", "").is(409, "remote child…")
		}
	},
	"RC-8": func(p *probe) {
		m := p.mirror().behind()
		c := m.status(m.source, "paused")
		if first := c.Partitions[0]; c.LagMessages != 1 || c.Remote.PausedBy != m.source.user || *first.NextOffset != 0 || *first.HighWatermark != 1 || !c.SourceDrained {
			p.Errorf("%+v", c)
		}
		p.statsSay(m.source, m.child, `"remote":true`)
		reader := p.newUser(m.source, grant("consume", "conformance-*"))
		for _, line := range []string{childrenLine("GET", m.topic), childrenLine("GET", m.topic) + "?confirmed=true", "GET /v1/topics/" + m.child} {
			if a := p.ask(reader, line, "").is(200, "…"); strings.Contains(a.body, `_by"`) || strings.Contains(a.body, "start_offset") {
				a.fatalf("want no user and no partition")
			}
		}
	},
	"RC-9": func(p *probe) {
		m := p.mirror()
		m.change("pause", "").is(404, "")
		m.behind().change("pause", `{"reason":"`+strings.Repeat("x", 256)+`"}`).says(200, `"paused":true`, "xxx")
		m.change("pause", `{"reason":"`+strings.Repeat("x", 257)+`"}`).is(400, "")
		m.change("pause", `{"reason":"\u001b"}`).is(400, "")
		p.eventually(func() bool { return m.status(m.source, "paused").Behind > 0 }, "the cursor has seen the message")
		p.empty(m.target, m.topic, "")
	},
	"RC-10": func(p *probe) {
		m := p.mirror().behind()
		p.ask(m.target, "DELETE /v1/topics/"+m.topic, "").is(204, "")
		m.createTarget()
		m.change("resume", `{"accept_target":1}`).is(400, "")
		m.change("resume", "").says(409, `"class":"target_replaced"`)
		m.change("resume", `{"accept_target":true}`).is(200, "…")
		p.caughtUp(m.source, m.topic, m.child)
	},
	"RC-11": func(p *probe) {
		m := p.mirror(`"schema":{"type":"number"}`)
		m.link().is(201, "")
		m.commit("1", "true", "3")
		m.status(m.source, "rejected_record")
		m.change("skip", `{"partition":0}`).is(400, "")
		m.change("skip", `{"partition":3,"offset":1}`).is(400, "")
		m.change("skip", `{"partition":1,"offset":1}`).says(409, `"blocked_at":null`)
		m.change("skip", `{"partition":0,"offset":2}`).says(409, `"blocked_at":{"partition":0,"offset":1,`)
		m.change("skip", `{"partition":0,"offset":1}`).says(200, `"skip":{"0":[1]}`)
		p.caughtUp(m.source, m.topic, m.child)
	},
	"RC-12": func(p *probe) {
		m := p.mirror().behind()
		for _, path := range []string{m.topic, m.child, m.topic + "/children/" + m.child} {
			p.ask(m.source, "DELETE /v1/topics/"+path, "").says(409, `"code":"unshipped_records"`, `"lag_messages":1`)
		}
		p.ask(m.source, "POST /v1/topics/"+m.topic+"/purge?storage=true", "").says(200, `{"purged":1,"kept":1}`)
		m.change("resume", "").is(200, "…")
		p.eventually(func() bool { return p.detach(m.source, m.topic, m.child).status == 204 }, "the detach")
		p.take(m.target, m.topic, "")
		p.ask(m.source, "GET /v1/topics/"+m.child, "").is(404, "")
		m.link().is(201, "")
		p.caughtUp(m.source, m.topic, m.child)
		p.ask(m.target, "DELETE /v1/topics/"+m.topic, "").is(204, "")
		p.detach(m.source, m.topic, m.child).says(409, `"code":"remote_check_failed"`, `"class":"target_missing"`)
		p.ask(m.source, "DELETE /v1/topics/"+m.topic, "").says(409, `"code":"remote_check_failed"`, `"class":"target_missing"`)
		p.ask(m.source, "DELETE /v1/topics/"+m.child+"?force=true", "").is(204, "")
	},
	"RC-13": func(p *probe) {
		m := p.mirror()
		for _, path := range []string{m.topic + "/children/" + m.child, m.child, m.topic} {
			p.ask(m.behind().source, "DELETE /v1/topics/"+path+"?force=true", "").is(204, "")
			p.ask(m.source, "GET /v1/topics/"+m.child, "").is(404, "")
		}
		p.eventually(func() bool {
			return slices.ContainsFunc(append(slices.Clone(m.source.mates), m.source.node), func(n *testutil.Node) bool {
				return n.Logged("remote_child.abandon", m.child, `"abandoned_lag_messages":1`)
			})
		}, "the audit line")
	},
}
