package conformance

import (
	"slices"
	"strings"
	"time"
)

// settleAt sends an ack, nack or extend for one handle; query begins with &.
func (p *probe) settleAt(s *server, topic, route, handle, query string) *answer {
	p.Helper()
	return p.ask(s, "POST /v1/topics/"+topic+"/"+route+"?receipt_handle="+handle+query, "")
}

// comesBack waits for the message that giveBack puts off for delay, and returns it.
func (p *probe) comesBack(s *server, topic string, delay time.Duration, giveBack func()) message {
	p.Helper()
	began := time.Now()
	giveBack()
	m := p.take(s, topic, "")
	if took := time.Since(began); took < delay {
		p.Errorf("delivered again after %v, want at least %v", took, delay)
	}
	return m
}

func invalidRetry(line, body, text string) row {
	return row{line, body, 400, "…" + strings.Trim(text, "…") + "…", nil}
}

const tenMinuteLeases = `"visibility_timeout_ms":600000`

var retryChecks = map[string]check{
	"Q-2": func(p *probe) {
		s := p.server()
		topic, ms := p.leased(s, 4, tenMinuteLeases)
		p.settleAt(s, topic, "nack", ms[0].Handle, "&retry_after=12h&reason="+strings.Repeat("%C3%A9", 300)).is(204, "")
		p.settleAt(s, topic, "ack", ms[0].Handle, "").is(410, textGone)
		p.settleAt(s, topic, "ack", ms[1].Handle, "&extend=0&retry_after=1h&reason=x").is(204, "").has("X-Narad-Ignored-Parameters", "")
		p.ask(s, "POST /v1/topics/"+topic+"/nack", `{"receipt_handles":["`+ms[2].Handle+`"],"retry_after_ms":3600000,"reason":"x"}`).says(200, `[{"status":204}]`)
		p.empty(s, topic, "")
		p.settleAt(s, topic, "nack", ms[3].Handle, "&dead=true").is(409, "…no dead-letter topic…")
		const delay = 300 * time.Millisecond
		m := p.comesBack(s, topic, delay, func() { p.settleAt(s, topic, "nack", ms[3].Handle, "&retry_after="+delay.String()).is(204, "") })
		if m.Offset != 3 || m.Count != 2 {
			p.Errorf("%+v, want the second delivery of offset 3", m)
		}
		const nack, one = "POST /v1/topics/{t}/nack?receipt_handle=0:0:1", `{"receipt_handles":["0:0:1"],`
		p.run(s,
			invalidRetry(nack+"&retry_after=12h1ms", "", "retry_after must be…"), invalidRetry(nack+"&retry_after=-1s", "", "retry_after must be…"),
			invalidRetry(nack+"&retry_after=30", "", "retry_after must be…"), invalidRetry(nack+"&dead=maybe", "", "dead must be…"),
			invalidRetry(nack+"&dead=true&retry_after=1s", "", "…both dead and retry_after…"),
			invalidRetry("POST /v1/topics/{t}/ack?receipt_handle=0:0:1&retry_after=1s", "", "…belong to a nack…"),
			invalidRetry("POST /v1/topics/{t}/ack", one+`"dead":true}`, "…belong to a nack…"),
			invalidRetry("POST /v1/topics/{t}/nack", one+`"retry_after_ms":43200001}`, "retry_after_ms must be…"),
			invalidRetry("POST /v1/topics/{t}/nack?retry_after=1s", one+`"retry_after_ms":1}`, "…more than once"))

		topic, dead := p.withDeadLetters(s, 5, tenMinuteLeases)
		p.produce(s, topic, "", "1")
		p.settleAt(s, topic, "ack", p.take(s, topic, "").Handle, "&extend=0&dead=true").is(204, "")
		p.take(s, dead, "")
		p.produce(s, topic, "", "2")
		p.ask(s, "POST /v1/topics/"+topic+"/nack", `{"receipt_handles":["`+p.take(s, topic, "").Handle+`"],"dead":true}`).says(200, `[{"status":204}]`)
		p.take(s, dead, "")
	},
	"Q-3": func(p *probe) {
		s := p.server()
		topic := p.newTopic(s, tenMinuteLeases)
		p.produce(s, topic, "?partition=0", "1")
		m := p.comesBack(s, topic, time.Second, func() { p.take(s, topic, "&lease=1s") })
		m = p.comesBack(s, topic, time.Second, func() { p.settleAt(s, topic, "ack", m.Handle, "&extend=1s").is(204, "") })
		if m.Count != 3 {
			p.Errorf("delivery_count %d, want 3", m.Count)
		}
		leasedFor := func(least, most time.Duration) {
			p.Helper()
			var page struct {
				Messages []struct {
					Left int64 `json:"lease_ends_in_ms"`
				}
			}
			a := p.ask(s, "GET /v1/topics/"+topic+"/messages?state=leased", "").wants(200, &page)
			if len(page.Messages) != 1 || page.Messages[0].Left < least.Milliseconds() || page.Messages[0].Left > most.Milliseconds() {
				a.fatalf("want one lease of %v to %v", least, most)
			}
		}
		p.settleAt(s, topic, "extend", m.Handle, "&visibility_timeout=12h").is(204, "")
		leasedFor(11*time.Hour, 12*time.Hour)
		p.settleAt(s, topic, "ack", m.Handle, "&extend=true&visibility_timeout=9h").is(204, "")
		leasedFor(8*time.Hour, 9*time.Hour)
		p.ask(s, "POST /v1/topics/"+topic+"/extend", `{"lease_ms":7200000,"receipt_handles":["`+m.Handle+`"]}`).says(200, `[{"status":204}]`)
		leasedFor(time.Hour, 2*time.Hour)

		waiting := p.later(s, "GET /v1/topics/"+topic+"/consume?wait=10s&visibility_timeout=5h", "")
		p.parked()
		p.settleAt(s, topic, "nack", m.Handle, "").is(204, "")
		waiting.wait().wants(200, &m)
		p.settleAt(s, topic, "extend", m.Handle, "").is(204, "")
		leasedFor(4*time.Hour, 5*time.Hour)

		const consume = "GET /v1/topics/{t}/consume?"
		p.run(s,
			invalidRetry(consume+"lease=999ms", "", "lease must be…"), invalidRetry(consume+"visibility_timeout=12h1s", "", "visibility_timeout must be…"),
			invalidRetry(consume+"lease=1s&visibility_timeout=1s", "", "…give one"), invalidRetry(consume+"lease=1s&partition=0&offset=0", "", "lease excludes…"),
			invalidRetry("POST /v1/topics/{t}/extend?receipt_handle=0:0:1&lease=0", "", "lease must be…"),
			invalidRetry("POST /v1/topics/{t}/ack?receipt_handle=0:0:1&lease=1m", "", "…belongs to an extend…"),
			invalidRetry("POST /v1/topics/{t}/ack?receipt_handle=0:0:1&extend=13h", "", "extend must be…"))
	},
	"Q-4": func(p *probe) {
		s := p.server()
		topic, ms := p.leased(s, 1, tenMinuteLeases, `"retry_backoff_ms":[200,3600000]`)
		at := " /v1/topics/" + topic
		p.ask(s, "GET"+at, "").says(200, `"retry_backoff_ms":[200,3600000]`)
		m := p.comesBack(s, topic, 200*time.Millisecond, func() { p.settle(s, topic, ms[0].Handle, "0").is(204, "") })
		m = p.comesBack(s, topic, 0, func() { p.settleAt(s, topic, "nack", m.Handle, "&retry_after=0").is(204, "") })
		p.settle(s, topic, m.Handle, "0").is(204, "")
		p.ask(s, "GET"+at+"/consume?wait=400ms", "").is(204, "")
		for _, list := range []string{"[-1]", "[43200001]", "[1,1,1,1,1,1,1,1,1,1,1]"} {
			p.ask(s, "PATCH"+at, `{"retry_backoff_ms":`+list+`}`).is(400, "…retry_backoff_ms…")
		}
		p.ask(s, "PATCH"+at, `{"retry_backoff_ms":[0,1,1,1,1,1,1,1,1,43200000]}`).is(200, "")
		p.ask(s, "PATCH"+at, `{"retry_backoff_ms":[]}`).is(200, "").mentions("retry_backoff_ms", 0)
	},
	"Q-9": func(p *probe) {
		s := p.server()
		topic, ms := p.leased(s, 2, tenMinuteLeases, `"max_in_flight_per_partition":2,"max_acked_ahead_per_partition":2`)
		at := " /v1/topics/" + topic
		p.ask(s, "GET"+at, "").is(200, "").mentions("blocked_by", 0) // nothing is held back yet
		p.produce(s, topic, "?partition=0", "1")
		p.stored(s, topic, 0, 3)
		blockedBy := func(setting string) {
			p.Helper()
			p.empty(s, topic, "")
			p.ask(s, "GET"+at, "").is(200, "").mentions(`"blocked_by":"`+setting+`"`, 2)
			p.ask(s, listing(topic), "").says(200, `"blocked_by":"`+setting+`"`)
		}
		blockedBy("max_in_flight_per_partition")
		if got := p.settleAll(s, topic, "?extend=0&retry_after=1h", ms[0].Handle, ms[1].Handle); !slices.Equal(got, []settled{{204, ""}, {204, ""}}) {
			p.Errorf("nacks: %v", got)
		}
		blockedBy("max_acked_ahead_per_partition")
		p.ask(s, "PATCH"+at, `{"max_acked_ahead_per_partition":0}`).says(200, `"max_acked_ahead_per_partition":131072`)
		p.take(s, topic, "")
		p.ask(s, "GET"+at, "").is(200, "").mentions("blocked_by", 0)
	},
}
