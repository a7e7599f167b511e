package conformance

import (
	"fmt"
	"strings"
)

var keyChecks = map[string]check{"Q-20": dedupWindow, "Q-41": delayedBacklog}

func dedupWindow(p *probe) {
	s := p.server()
	topic := p.newTopic(s, `"dedup_window_ms":86400000`, `"retention_ms":3600000`, `"visibility_timeout_ms":600000`)
	at := " /v1/topics/" + topic
	produce := func(payload string) *answer {
		return p.ask(s, "POST"+at+"/produce?partition=0&committed=true", payload, "Idempotency-Key: k")
	}
	p.ask(s, "GET"+at, "").says(200, `"dedup_window_ms":86400000`)
	for _, bad := range []string{"999", "86400001", "-1"} {
		p.ask(s, "PATCH"+at, `{"dedup_window_ms":`+bad+`}`).says(400, "1000 to 86400000")
	}
	first := produce("1")
	p.settle(s, topic, p.take(s, topic, "").Handle, "").is(204, "")
	produce("1").says(first.status, strings.TrimSpace(first.body)) // the ack did not end the window
	produce("2").says(409, "idempotency_key_reused")
	p.holds(s, topic, 0, 0)

	p.ask(s, "PATCH"+at, `{"dedup_window_ms":1000}`).says(200, `"dedup_window_ms":1000`)
	p.eventually(func() bool { return produce("1").body != first.body }, "the window to end, although duplicates keep coming")
	if a := p.ask(s, "PATCH"+at, `{"dedup_window_ms":0}`); a.status != 200 || strings.Contains(a.body, "dedup_window_ms") {
		a.fatalf("want the default, which is not shown")
	}
	produce("2").says(409, "idempotency_key_reused")
}

func delayedBacklog(p *probe) {
	s := p.undisturbed() // the series of many topics are merged (MET-7)
	topic, ms := p.leased(s, 2, `"visibility_timeout_ms":600000`)
	at := " /v1/topics/" + topic
	p.ask(s, "POST"+at+"/ack?extend=0&retry_after=1h&reason=smtp+%22down%22&receipt_handle="+ms[0].Handle, "").is(204, "")
	p.ask(s, "POST"+at+"/produce?partition=0&committed=true&delay=2h", `"later"`, "Narad-Header-Kind: mail").is(200, "")
	p.ask(s, "POST"+at+"/produce?partition=0&committed=true", `"now"`).is(200, "")
	depths := func(ready, leased, delayed int) {
		p.Helper()
		want := fmt.Sprintf(`"messages":{"ready":%d,"leased":%d,"delayed":%d,`, ready, leased, delayed)
		p.ask(s, "GET"+at, "").says(200, want)
		p.ask(s, listing(topic), "").says(200, want)
	}
	depths(1, 1, 2)
	metrics := p.ask(reach(p.owner(s, topic, 0)).as(s.user, s.password), "GET /metrics", "").body
	_, rest, _ := strings.Cut(metrics, fmt.Sprintf("narad_topic_delayed_messages{topic=%q} ", topic))
	if value, _, _ := strings.Cut(rest, "\n"); value != "2" {
		p.Errorf("narad_topic_delayed_messages is %q", value)
	}

	const hourMS = 3_600_000
	type page struct {
		Messages []struct {
			ID      string
			Headers map[string]string
			Count   int    `json:"delivery_count"`
			Reason  string `json:"last_reason"`
			Due     int64  `json:"due_in_ms"`
			Lease   int64  `json:"lease_ends_in_ms"`
		}
		Next string
	}
	var retry, scheduled page
	a := p.ask(s, "GET"+at+"/messages?state=delayed&limit=1", "").wants(200, &retry)
	if m := retry.Messages; len(m) != 1 || m[0].ID == "" || m[0].Count != 1 || m[0].Reason != `smtp "down"` || m[0].Due <= 0 || m[0].Due > hourMS || m[0].Lease != 0 {
		a.fatalf("want the message that waits for a retry")
	}
	a = p.ask(s, "GET"+at+"/messages?state=delayed&after="+retry.Next, "").wants(200, &scheduled)
	if m := scheduled.Messages; len(m) != 1 || m[0].Count != 0 || len(m[0].Headers) != 1 || m[0].Due <= hourMS || m[0].Due > 2*hourMS || scheduled.Next != "" {
		a.fatalf("want the scheduled message")
	}
	p.ask(s, "GET"+at+"/messages?state=dead", "").says(400, "ready, leased or delayed")

	p.ask(s, "POST"+at+"/purge?leased=true&acked_only=true", "").says(400, "one of the two")
	p.ask(s, "POST"+at+"/purge?acked_only=true", "").says(200, `"purged":0`)
	depths(1, 1, 2)
	p.ask(s, "POST"+at+"/purge", "").says(200, `"purged":3`)
	depths(0, 1, 0)
	p.ask(s, "POST"+at+"/purge?leased=true", "").says(200, `"purged":1`)
	depths(0, 0, 0)
	p.settle(s, topic, ms[1].Handle, "").is(410, "")
	p.empty(s, topic, "")
}
