package conformance

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

type depth struct {
	Ready, Leased int
	ReadyAge      int64 `json:"oldest_ready_age_ms"`
	UnsettledAge  int64 `json:"oldest_unsettled_age_ms"`
}

type peekPage struct {
	Messages []struct {
		message
		Size      int
		Truncated bool  `json:"payload_truncated"`
		LeaseMS   int64 `json:"lease_ends_in_ms"`
	}
	Missing []int `json:"missing_partitions"`
	Next    string
}

// mixed makes a topic whose partition 0 has an acked, a leased, a nacked and another acked message,
// and whose partition 2 has two that nobody took. It answers the lease.
func (p *probe) mixed(s *server) (topic, handle string) {
	p.Helper()
	topic, ms := p.leased(s, 4, `"visibility_timeout_ms":600000`)
	p.settleAll(s, topic, "", ms[0].Handle, ms[3].Handle)
	p.settle(s, topic, ms[2].Handle, "0").is(204, "")
	p.produce(s, topic, "?partition=2", "größer")
	p.produce(s, topic, "?partition=2", "2")
	p.stored(s, topic, 2, 2)
	return topic, ms[1].Handle
}

// holds wants a topic, or what a query makes of it, to have so many messages.
func (p *probe) holds(s *server, topic string, ready, leased int) depth {
	p.Helper()
	var d struct{ Messages depth }
	if a := p.ask(s, "GET /v1/topics/"+topic, "").wants(200, &d); d.Messages.Ready != ready || d.Messages.Leased != leased {
		a.fatalf("want %d ready and %d leased", ready, leased)
	}
	return d.Messages
}

// listing is the line that lists a topic first, with its depth.
func listing(topic string) string {
	return fmt.Sprintf("GET /v1/topics?messages=true&limit=1&page_token=%s%%%02x~", topic[:len(topic)-1], topic[len(topic)-1]-1)
}

var backlogChecks = map[string]check{
	"Q-30": func(p *probe) {
		s, began := p.server(), time.Now()
		topic, _ := p.mixed(s)
		p.eventually(func() bool { return p.holds(s, topic, 3, 1).ReadyAge > 0 }, "messages to age")
		if d := p.holds(s, topic+"?partition=0", 1, 1); d.UnsettledAge < d.ReadyAge || d.UnsettledAge > time.Since(began).Milliseconds()+1 {
			p.Errorf("%+v: want the leased one to be the oldest, and younger than the topic", d)
		}
		if d := p.holds(s, topic+"?partition=1", 0, 0); d != (depth{}) {
			p.Errorf("an empty partition: %+v", d)
		}
		p.ask(s, listing(topic), "").says(200, `"messages":{"ready":3,"leased":1,`)
		p.ask(s, "GET /v1/topics?messages=yes", "").is(400, "")
	},
	"Q-31": peeking,
	"Q-32": purging,
	"Q-34": func(p *probe) {
		p.ourFiles()
		s := p.undisturbed() // the series of many topics are merged (MET-7)
		topic, _ := p.leased(s, 1, `"visibility_timeout_ms":600000`)
		for _, key := range []string{"a", "a", "b"} {
			p.ask(s, "POST /v1/topics/"+topic+"/produce?partition=0", "1", "Idempotency-Key: "+key).is(202, "")
		}
		body := p.ask(reach(p.owner(s, topic, 0)).as(s.user, s.password), "GET /metrics", "").body
		for name, value := range map[string]string{
			"topic_ready_messages": "2\n", "topic_leased_messages": "1\n", "topic_oldest_ready_age_seconds": "",
			"time_to_first_delivery_seconds_count": "1\n", "duplicates_refused_total": "1\n",
		} {
			if line := fmt.Sprintf("narad_%s{topic=%q} %s", name, topic, value); !strings.Contains(body, line) {
				p.Errorf("no line %s", line)
			}
		}
	},
	"Q-35": seeking,
	"Q-36": func(p *probe) {
		s := p.secured()
		topic, handle := p.mixed(s)
		at := " /v1/topics/" + topic
		reader, consumer := p.newUser(s, grant("read", topic)), p.newUser(s, grant("consume", topic))
		other := p.newUser(s, grant("produce", topic), grant("read", "other"))
		for _, look := range []string{"/messages", "/offsets?at=0", "/consume?partition=0&offset=0", "/consume?partition=0&since=0"} {
			p.ask(reader, "GET"+at+look, "").is(200, "")
			p.ask(consumer, "GET"+at+look, "").is(200, "")
			p.ask(other, "GET"+at+look, "").is(403, "")
		}
		p.ask(reader, "GET"+at+"/consume", "").is(403, textConsume)
		for _, query := range []string{"partition=0&offset=-1", "offset=", "since=0", "partition=0&since="} {
			p.ask(reader, "GET"+at+"/consume?"+query, "").is(400, "")
		}
		p.settle(reader, topic, handle, "").is(403, textConsume)
		p.ask(consumer, "POST"+at+"/purge", "").is(403, textManage)
		p.ask(consumer, "POST"+at+"/seek", `{"to":"newest"}`).is(403, textManage)
		p.holds(reader, topic, 3, 1)
	},
	"Q-37": func(p *probe) {
		s := p.server()
		topic, ms := p.leased(s, 1, `"visibility_timeout_ms":600000`, `"schema":{"type":"integer"}`)
		at := " /v1/topics/" + topic
		for range 2 {
			p.ask(s, "PATCH"+at, `{"schema":null,"visibility_timeout_ms":50}`).says(200, `"visibility_timeout_ms":50,`)
			p.ask(s, "GET"+at+"/schema", "").says(200, `"version":2,"versions"`)
		}
		p.produce(s, topic, "?partition=0", "no JSON")
		for count := 1; count <= 2; count++ {
			if m := p.take(s, topic, "&partition=0"); m.Offset != 1 || m.Count != count {
				p.Errorf("%+v, want delivery %d of the new message", m, count)
			}
		}
		p.settle(s, topic, ms[0].Handle, "").is(204, "")
		p.ask(s, "PATCH"+at, `{"schema":{"type":"string"}}`).is(200, "")
		p.ask(s, "POST"+at+"/produce", "1").is(400, "")
	},
}

func peeking(p *probe) {
	s := p.server()
	topic, _ := p.mixed(s)
	line := "GET /v1/topics/" + topic + "/messages?"
	for query, want := range map[string]string{
		"limit=1&preview_bytes=3":      `0@2 #1 1/1 false; | 2@0 #0 "gr"/8 true; | 2@1 #0 2/1 false; | `,
		"partition=2&limit=1000":       `2@0 #0 "größer"/8 false; 2@1 #0 2/1 false; | `,
		"state=leased&preview_bytes=0": `0@1 #1 ""/1 true; | `,
	} {
		got := ""
		for page := (peekPage{}); got == "" || page.Next != ""; got += "| " {
			p.ask(s, line+query+"&after="+page.Next, "").wants(200, &page)
			for _, m := range page.Messages {
				got += fmt.Sprintf("%d@%d #%d %s/%d %t; ", m.Partition, m.Offset, m.Count, m.Payload, m.Size, m.Truncated)
				if m.Handle != "" || m.LeaseMS > 0 != strings.Contains(query, "leased") {
					p.Errorf("%s: %+v", query, m)
				}
			}
		}
		if got != want {
			p.Errorf("%s: %s, want %s", query, got, want)
		}
	}
	p.holds(s, topic, 3, 1)
	for _, query := range []string{"state=acked", "limit=0", "limit=1001", "after=1", "partition=3", "preview_bytes=1048577"} {
		p.ask(s, line+query, "").is(400, "")
	}
	p.produce(s, topic, "?partition=1", strings.Repeat("x", 1<<20))
	p.stored(s, topic, 1, 1)
	p.ask(s, line+"preview_bytes=1048576", "").says(200, `"next":"2:0"}`)
}

func purging(p *probe) {
	s := p.server()
	topic, handle := p.mixed(s)
	purge, replay := "POST /v1/topics/"+topic+"/purge", "GET /v1/topics/"+topic+"/consume?offset=0&partition="
	p.ask(s, purge+"?storage=1", "").is(400, "")
	p.ask(s, purge+"?partition=3", "").is(400, "")
	p.ask(s, purge+"?acked_only=true", "").says(200, `{"purged":0,"kept":6}`)
	p.ask(s, purge, "").says(200, `{"purged":3}`)
	p.holds(s, topic, 0, 1)
	p.empty(s, topic, "")
	p.ask(s, replay+"2", "").is(200, "")
	p.ask(s, purge+"?storage=true", "").says(200, `,"kept":4}`)
	p.ask(s, replay+"2", "").is(410, "")
	p.settle(s, topic, handle, "0").is(204, "")
	p.settle(s, topic, p.take(s, topic, "").Handle, "").is(204, "")
	p.ask(s, purge+"?acked_only=true", "").is(200, "")
	p.ask(s, replay+"0", "").is(410, "")

	child := p.newTopic(s, fmt.Sprintf(`"parent":%q,"fanout_delay_ms":600000`, topic))
	p.produce(s, topic, "?partition=0", "not copied yet")
	p.stored(s, topic, 0, 5)
	p.ask(s, purge+"?storage=true", "").says(200, `{"purged":1,"kept":1}`)
	p.ask(s, "DELETE /v1/topics/"+topic+"/children/"+child, "").is(204, "")
	p.ask(s, purge+"?storage=true", "").is(200, "")
	if all := p.describe(s, topic).Stats; slices.ContainsFunc(all, func(s stats) bool { return s.SizeBytes > 0 }) {
		p.Errorf("bytes are left: %+v", all)
	}
}

func seeking(p *probe) {
	s := p.server()
	topic, handle := p.mixed(s)
	at, between := " /v1/topics/"+topic, time.Now().Add(time.Millisecond).Truncate(time.Millisecond)
	p.eventually(func() bool { return time.Now().After(between) }, "the next millisecond")
	p.produce(s, topic, "?partition=0", "5")
	p.stored(s, topic, 0, 5)
	const found = `{"offsets":[{"partition":0,"offset":4},{"partition":1,"offset":0},{"partition":2,"offset":2}]}`
	when := between.UTC().Format(time.RFC3339Nano)
	p.ask(s, fmt.Sprint("GET", at, "/offsets?at=", between.UnixMilli()), "").says(200, found)
	p.ask(s, "GET"+at+"/consume?partition=0&since="+when, "").says(200, `"offset":4,`)
	p.ask(s, "GET"+at+"/consume?partition=2&since="+when, "").is(204, "")
	p.ask(s, "POST"+at+"/seek", `{"to":"`+when+`"}`).says(200, found)
	p.holds(s, topic, 1, 0)
	p.settle(s, topic, handle, "").is(410, textGone)
	p.ask(s, "POST"+at+"/seek", `{"to":"newest"}`).is(200, "")
	p.holds(s, topic, 0, 0)
	waiting := p.later(s, "GET"+at+"/consume?wait=10s", "")
	p.parked()
	p.ask(s, "POST"+at+"/seek?partition=0", `{"to":"oldest"}`).says(200, `{"offsets":[{"partition":0,"offset":0}]}`)
	waiting.wait().says(200, `"offset":0,`)
	p.holds(s, topic, 4, 1)
	p.ask(s, "GET"+at+"/offsets?at=yesterday", "").is(400, "")
	p.ask(s, "GET"+at+"/offsets?at=0&partition=2", "").says(200, `{"offsets":[{"partition":2,"offset":0}]}`)
	p.ask(s, "POST"+at+"/seek", `{}`).is(400, "")
	p.ask(s, "POST"+at+"/seek", padded(`{}`, 1<<20+1)).is(413, "")
}

// askBacklog sends what Q-38 is about while the victim is silent, and returns its check.
func (l *lost) askBacklog(p *probe) check {
	at, missing := " /v1/topics/"+l.topic, fmt.Sprintf(`"missing_partitions":[%d]`, l.gone)
	ask := func(line string) *pending { return p.later(l.s, line, "") }
	pinned := fmt.Sprint("partition=", l.gone)
	all := []*pending{ask("GET" + at + "/messages"), ask("GET" + at + "/offsets?at=0")}
	alone := []*pending{ask("GET" + at + "/messages?" + pinned), ask("GET" + at + "/offsets?at=0&" + pinned)}
	list := ask(listing(l.topic))
	return func(p *probe) {
		for i := range all {
			all[i].of(p).says(200, missing)
			alone[i].of(p).is(502, "")
		}
		list.of(p).says(200, `"partial":true`)
	}
}

func (l *lost) incomplete(p *probe) {
	text := fmt.Sprintf("not confirmed by every partition: repeat it for partitions [%d] …", l.gone)
	p.ask(l.s, "POST /v1/topics/"+l.topic+"/purge?acked_only=true", "").is(503, text)
	p.ask(l.s, fmt.Sprintf("POST /v1/topics/%s/seek?partition=%d", l.topic, l.gone), `{"to":"oldest"}`).is(503, text)
}
