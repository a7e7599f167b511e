package conformance

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// labelled is what a message shows of its id and headers.
type labelled struct {
	message
	ID        string            `json:"id"`
	Headers   map[string]string `json:"headers"`
	Encodings map[string]string `json:"header_encodings"`
}

// views returns the next message of partition 0, which has the offset, as a peek, a replay, a batch replay
// and a delivery show it.
func (p *probe) views(s *server, topic string, offset int) []labelled {
	p.Helper()
	p.eventually(func() bool { return p.describe(s, topic).Stats[0].HighWatermark > int64(offset) }, "the commit")
	var peeked, replayed struct{ Messages []labelled }
	var one, delivered labelled
	line := "GET /v1/topics/" + topic
	p.ask(s, line+"/messages?partition=0&limit=1", "").wants(200, &peeked)
	p.ask(s, fmt.Sprintf("%s/replay?partition=0&max=1&offset=%d", line, offset), "").wants(200, &replayed)
	p.ask(s, fmt.Sprintf("%s/consume?partition=0&offset=%d", line, offset), "").wants(200, &one)
	p.ask(s, line+"/consume?wait=10s", "").wants(200, &delivered)
	return []labelled{peeked.Messages[0], replayed.Messages[0], one, delivered}
}

const traceparent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"

// viewedLeases keeps the lease that views takes from ending, so that the next call sees the next message.
const viewedLeases = `"visibility_timeout_ms":600000`

var uuidForm = regexp.MustCompile(`^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$`)

// messageChecks are the rules about what a message has besides key and payload.
var messageChecks = map[string]check{
	"Q-33": func(p *probe) {
		headersShown(p)
		headersRejected(p)
		headerTypesShown(p)
	},
	"Q-40": messageIDs,
	"Q-13": expiry,
}

func headersShown(p *probe) {
	s := p.server()
	topic := p.newTopic(s, viewedLeases)
	line, trace := "POST /v1/topics/"+topic+"/produce", "traceparent: "+traceparent
	for offset, c := range []struct {
		query, body     string
		request         []string
		want, encodings map[string]string
	}{
		{"?partition=0", "1", []string{"Narad-Header-Tenant-ID: <a>", "Narad-Header-Empty:", trace, "tracestate: a=b"},
			map[string]string{"tenant-id": "<a>", "empty": "", "traceparent": traceparent, "tracestate": "a=b"}, nil},
		{"?partition=0", "1", []string{trace, "tracestate: " + strings.Repeat("a", 513)}, map[string]string{"traceparent": traceparent}, nil},
		{"?partition=0", "1", []string{"traceparent: short", "tracestate: a=b"}, nil, nil},
		{"/batch", batch(`{"payload":1,"partition":0,"headers":{"Case":"é\n","case":"/wA=","none":null},"header_encodings":{"case":"base64"}}`), []string{trace},
			map[string]string{"Case": "é\n", "case": "/wA=", "traceparent": traceparent}, map[string]string{"case": "base64"}},
		{"/batch", batch(`{"payload":1,"partition":0,"headers":{"traceparent":"own"}}`), []string{trace}, map[string]string{"traceparent": "own"}, nil},
	} {
		p.ask(s, line+c.query, c.body, c.request...).is(202, "")
		for i, m := range p.views(s, topic, offset) {
			if !maps.Equal(m.Headers, c.want) || !maps.Equal(m.Encodings, c.encodings) {
				p.Errorf("message %d, view %d: headers %q, encodings %q, want %q, %q", offset, i, m.Headers, m.Encodings, c.want, c.encodings)
			}
		}
	}
	keyed := "Idempotency-Key: k"
	p.ask(s, line, "1", keyed, "Narad-Header-A: 1", "Narad-Header-B: 2", trace).is(202, "")
	p.ask(s, line, "1", keyed, "Narad-Header-B: 2", "Narad-Header-A: 1").is(202, "")
	p.ask(s, line, "1", keyed, "Narad-Header-A: 1").is(409, "idempotency key was already used for a different message")
}

// headerTypesShown sends a message through the SQS API, because only its attributes have types.
func headerTypesShown(p *probe) {
	if p.suite.external != nil { // which may want signed requests
		return
	}
	s := p.open()
	topic := p.newTopic(s)
	sent := p.ask(s, "POST /", `{"QueueUrl":"`+s.base.JoinPath("000000000000", topic).String()+`","MessageBody":"1","MessageAttributes":{`+
		`"count":{"DataType":"Number","StringValue":"7"},"text":{"DataType":"String","StringValue":"a"}}}`,
		"X-Amz-Target: AmazonSQS.SendMessage", "Content-Type: application/x-amz-json-1.0")
	if sent.status != 200 {
		sent.fatalf("want status 200")
	}
	p.ask(s, "GET /v1/topics/"+topic+"/consume?wait=10s", "").says(200, `"header_types":{"count":"Number"}`)
}

func headersRejected(p *probe) {
	s := p.server()
	line := "POST /v1/topics/" + p.newTopic(s) + "/produce"
	var request []string
	for i := range 33 {
		request = append(request, fmt.Sprintf("Narad-Header-%d: v", i))
	}
	p.ask(s, line, "1", request[:32]...).is(202, "")
	p.ask(s, line, "1", request...).is(400, "33 Narad-Header-* headers…")
	p.ask(s, line, "1", "Narad-Header-A: "+strings.Repeat("v", 8<<10-1)).is(202, "")
	p.ask(s, line, "1", "Narad-Header-A: "+strings.Repeat("v", 8<<10)).is(400, "1 Narad-Header-* headers of 8193 bytes…")
	p.ask(s, line, "1", "Narad-Header-Narad-Reason: x").is(400, `header "narad-reason": names that begin with narad- are reserved`)
	p.ask(s, line, "1", "Narad-Header-: x").is(400, `header name ""…`)
	p.ask(s, line, strings.Repeat("p", 1<<20-2), "Narad-Header-A: v").is(202, "")
	p.ask(s, line, strings.Repeat("p", 1<<20-1), "Narad-Header-A: v").is(413, "message too large: payload and headers share 1 MiB")
	p.ask(s, line+"/batch", batch(`{"payload":1}`), "Narad-Header-A: v").is(400, "a batch as a whole takes no Narad-Header-* header…")
	many := func(n int) string {
		headers := map[string]string{}
		for i := range n {
			headers[fmt.Sprintf("%0256d", i)] = "v"
		}
		b, _ := json.Marshal(headers)
		return `"headers":` + string(b)
	}
	p.ask(s, line+"/batch", batch(`{"payload":1,`+many(128)+`}`)).is(202, "")
	for fields, text := range map[string]string{
		many(129):                                               "more than 128 headers",
		`"headers":{"NARAD-x":"v"}`:                             `message 1: header "NARAD-x": names that begin with narad- are reserved`,
		`"headers":{"a":"1","a":"2"}`:                           `message 1: header "a" is given twice`,
		`"headers":{"a":1}`:                                     "invalid json: json: field headers: want string",
		`"header_encodings":{"a":"base64"}`:                     `message 1: header_encodings names "a", which is not in headers`,
		`"header_encodings":{"a":"hex"}`:                        "message 1: unknown value in header_encodings: want base64",
		`"headers":{"` + padded("n", 257) + `":""}`:             "message 1: header name …",
		`"headers":{"a":"!"},"header_encodings":{"a":"base64"}`: `message 1: header "a" is not valid base64`,
	} {
		p.ask(s, line+"/batch", batch(`{"payload":1},{"payload":1,`+fields+`}`)).is(400, text)
	}
}

func messageIDs(p *probe) {
	s := p.server()
	var all []string
	for range 2 { // the same messages have other ids in another topic
		topic := p.newTopic(s, viewedLeases)
		line := "POST /v1/topics/" + topic + "/produce"
		one := func(query string, status int) string {
			return p.ask(s, line+"?partition=0"+query, "1").is(status, "").header.Get("Narad-Message-Id")
		}
		many := func(query string, status int, messages string) []string {
			var b struct{ IDs []string }
			p.ask(s, line+"/batch"+query, batch(messages)).wants(status, &b)
			return b.IDs
		}
		const plain, keyed = `{"payload":1,"partition":0}`, `{"payload":1,"partition":0,"idempotency_key":"b"}`
		ids := many("?committed=true", 200, keyed+","+plain)
		ids = append(ids, one("&idempotency_key=a", 202), one("&committed=true", 200), one("", 202))
		ids = append(ids, many("", 202, plain+","+plain)...)
		if again := []string{many("", 202, keyed)[0], one("&idempotency_key=a", 202)}; again[0] != ids[0] || again[1] != ids[2] {
			p.Errorf("the duplicates have the ids %v, want the first and third of %v", again, ids)
		}
		for offset, id := range ids {
			for i, m := range p.views(s, topic, offset) {
				if m.ID != id || !uuidForm.MatchString(id) {
					p.Errorf("message %d, view %d: id %q, but the produce returned %q", offset, i, m.ID, id)
				}
			}
		}
		all = append(all, ids...)
	}
	if slices.Sort(all); len(slices.Compact(all)) != 14 {
		p.Errorf("want 14 different ids, got %v", all)
	}
}

// accepts wants the response to a batch to be the line with n ids added.
func (a *answer) accepts(line string, n int) {
	a.p.Helper()
	var b struct{ IDs []string }
	a.decode(&b)
	if len(b.IDs) != n {
		a.fatalf("want %d ids", n)
	}
	a.equals(strings.TrimSuffix(line, "}") + `,"ids":["` + strings.Join(b.IDs, `","`) + `"]}`)
}
