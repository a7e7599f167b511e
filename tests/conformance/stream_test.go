package conformance

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
)

const ackHeader = "X-Narad-Ack"

// stream is an open consume stream.
type stream struct {
	*answer // its status and headers
	s       *server
	lines   *bufio.Reader
}

// openStream begins a stream as curl does, without X-Narad-Client.
func (p *probe) openStream(s *server, topic, query string) *stream {
	p.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 4*answerTimeout)
	p.Cleanup(cancel)
	line := "GET /v1/topics/" + topic + "/consume?stream=true" + query
	r, err := s.request(ctx, line, nil, []string{bare})
	if err != nil {
		p.Fatal(err)
	}
	resp, err := transport.RoundTrip(r)
	if err != nil || resp.StatusCode != http.StatusOK {
		p.Fatalf("%s: %+v, %v", line, resp, err)
	}
	a := &answer{p: p, line: line, status: resp.StatusCode, header: resp.Header}
	return &stream{a.has("Content-Type", "application/x-ndjson"), s, bufio.NewReader(resp.Body)}
}

// read decodes the next line that is no keep-alive.
func (st *stream) read(v any) {
	st.p.Helper()
	for st.body = "\n"; st.body == "\n"; {
		var err error
		if st.body, err = st.lines.ReadString('\n'); err != nil {
			st.fatalf("%v", err)
		}
	}
	theDocument().observe(st.s, st.line, "", st.answer)
	st.decode(v)
}

// next wants the message at an offset, at its count-th delivery.
func (st *stream) next(offset int64, count int) (m message) {
	st.p.Helper()
	if st.read(&m); m.Handle == "" || m.Offset != offset || m.Count != count {
		st.fatalf("want delivery %d of offset %d", count, offset)
	}
	return m
}

// ends wants the last line.
func (st *stream) ends(status int, code string) {
	st.p.Helper()
	var last struct {
		End struct {
			Status      int
			Code, Error string
		}
	}
	if st.read(&last); last.End.Status != status || last.End.Code != code || last.End.Error == "" {
		st.fatalf("want the end %d %s", status, code)
	}
	if rest, err := io.ReadAll(st.lines); len(rest) > 0 || err != nil {
		st.fatalf("then %q, %v", rest, err)
	}
}

// withMessages makes a topic that has n messages in partition 0.
func (p *probe) withMessages(s *server, n int, fields ...string) string {
	p.Helper()
	topic := p.newTopic(s, append(fields, `"visibility_timeout_ms":600000`)...)
	for i := range n {
		p.ask(s, "POST /v1/topics/"+topic+"/produce?partition=0&committed=true", fmt.Sprint(i)).is(200, "")
	}
	return topic
}

var streamChecks = map[string]check{
	"C-29": func(p *probe) {
		s := p.server()
		topic, ms := p.leased(s, 3, `"visibility_timeout_ms":600000`)
		consume := "GET /v1/topics/" + topic + "/consume?ack="
		p.run(s,
			row{consume, "", 400, "receipt_handle required", nil},
			row{consume + "true", "", 400, `…"true" in ack…`, nil},
			row{consume + ms[0].Handle + ",", "", 400, `…"" in ack…`, nil},
			row{consume + ms[0].Handle + strings.Repeat(",0:0:1", 100), "", 400, "too many receipt_handles…", nil},
			row{consume + ms[0].Handle + "&wait=soon", "", 400, "…wait must be…", nil},
			row{consume + ms[0].Handle + "&partition=0&offset=0", "", 400, "…ack excludes offset…", nil})
		p.ask(s, consume+"false", "").is(204, "").has(ackHeader, "")
		p.ask(s, consume+ms[0].Handle, "").is(204, "").has(ackHeader, "204")
		p.settle(s, topic, ms[0].Handle, "").is(410, "")

		waiting := p.later(s, consume+ms[1].Handle+"&wait=20s", "")
		p.eventually(func() bool { return p.settle(s, topic, ms[1].Handle, "true").status == 410 }, "the ack, before the wait ends")
		p.settle(s, topic, ms[2].Handle, "0").is(204, "")
		waiting.wait().is(200, "").has(ackHeader, "204")
	},
	"C-29a": func(p *probe) {
		s := p.server()
		topic := p.withMessages(s, 6)
		consume := "GET /v1/topics/" + topic + "/consume?max=acked"
		first, second := p.take(s, topic, ""), p.take(s, topic, "")
		p.run(s,
			row{consume, "", 400, "…max=acked needs ack…", nil},
			row{consume + "&ack=false", "", 400, "…max=acked needs ack…", nil},
			row{consume + "&stream=true&ack=" + first.Handle, "", 400, "…excludes max and wait…", nil})
		p.ask(s, consume+"&ack=0:0:1", "").is(204, "").has(ackHeader, "410")
		var batch struct{ Messages []message }
		p.ask(s, consume+"&ack="+first.Handle+",0:0:1,"+second.Handle, "").wants(200, &batch).has(ackHeader, "204,410,204")
		if len(batch.Messages) != 2 {
			p.Fatalf("got %+v, want two messages for two acks", batch.Messages)
		}
	},
	"C-30": func(p *probe) {
		s := p.server()
		topic := p.withMessages(s, 4)
		consume := "GET /v1/topics/" + topic + "/consume?wait=10s&ack="
		var second, third message
		first := p.take(s, topic, "")
		p.ask(s, consume+"0:0:1", "").wants(200, &second).has(ackHeader, "410")
		p.ask(s, consume+first.Handle+",0:0:1%2C"+second.Handle+strings.Repeat(","+first.Handle, 97), "").
			wants(200, &third).has(ackHeader, "204,410,204"+strings.Repeat(",410", 97))
		p.ask(s, consume+third.Handle+"&partition=99", "").is(400, "…partition out of range").has(ackHeader, "204")
		st := p.openStream(s, topic, "&ack="+third.Handle)
		st.has(ackHeader, "410")
		st.next(3, 1)
	},
	"C-31": func(p *probe) {
		s := p.server()
		p.run(s,
			row{"GET /v1/topics/{t}/consume?stream=yes", "", 400, "…stream must be true or false", nil},
			row{"GET /v1/topics/{t}/consume?window=1", "", 400, "…window needs stream=true…", nil},
			row{"GET /v1/topics/{t}/consume?stream=true&window=0", "", 400, "…from 1 to 1000", nil},
			row{"GET /v1/topics/{t}/consume?stream=true&window=1001", "", 400, "…from 1 to 1000", nil},
			row{"GET /v1/topics/{t}/consume?stream=true&wait=1s", "", 400, "…excludes max and wait…", nil},
			row{"GET /v1/topics/{t}/consume?stream=true&max=1", "", 400, "…excludes max and wait…", nil},
			row{"GET /v1/topics/{t}/consume?stream=true&partition=0&offset=0", "", 400, "…excludes offset and since…", nil},
			row{"GET /v1/topics/{t}/consume?stream=true&partition=3", "", 400, "…partition out of range", nil},
			row{"GET /v1/topics/{t}-none/consume?stream=true", "", 404, "", nil},
			row{"GET /v1/topics/{t}/consume?stream=false", "", 204, "", nil})
		topic := p.withMessages(s, 5)
		st := p.openStream(s, topic, "&window=2")
		first, second := st.next(0, 1), st.next(1, 1)
		p.settle(s, topic, first.Handle, "true").is(204, "")
		if m := p.take(s, topic, ""); m.Offset != 2 {
			p.Fatalf("another consumer got %+v, want offset 2: the window is full", m)
		}
		p.settle(s, topic, first.Handle, "").is(204, "")
		third := st.next(3, 1)
		p.settle(s, topic, second.Handle, "0").is(204, "")
		st.next(4, 1)
		p.ask(s, "POST /v1/topics/"+topic+"/extend?lease=1s&receipt_handle="+third.Handle, "").is(204, "")
		st.next(1, 2) // once that lease has expired
	},
	"C-33": func(p *probe) {
		s := p.server()
		topic := p.newTopic(s)
		st := p.openStream(s, topic, "&window=1000&partition=0&lease=10m")
		for _, c := range []struct{ stored, payload, text string }{
			{"{\r\n \"a\": \"x\\ny\"\n}\n", `{   "a": "x\ny" }`, "{\r\n \"a\": \"x\\ny\"\n}\n"},
			{"\n[1]\n", `[1]`, "\n[1]\n"},
			{"two\nlines", `"two\nlines"`, ""},
		} {
			p.produce(s, topic, "?partition=0", c.stored)
			var m struct {
				Payload json.RawMessage
				Text    string `json:"payload_text"`
			}
			if st.read(&m); string(m.Payload) != c.payload || m.Text != c.text {
				st.fatalf("want the payload %s and the text %q", c.payload, c.text)
			}
		}
	},
	"C-34": func(p *probe) {
		root := p.secured()
		topic := p.withMessages(root, 3)
		revoked, deleted := p.newUser(root, grant("consume", topic)), p.newUser(root, grant("consume", topic))
		var streams []*stream
		for i, s := range []*server{revoked, deleted, root} {
			p.ask(s, "GET /v1/topics/"+topic+"/consume?partition=1", "").is(204, "") // its password is known from here on
			streams = append(streams, p.openStream(s, topic, "&window=1"))
			streams[i].next(int64(i), 1)
		}
		idle := p.openStream(root, topic, "")
		p.ask(root, "PUT /v1/users/"+revoked.user+"/grants", `{"grants":[]}`).is(200, "")
		p.ask(root, "DELETE /v1/users/"+deleted.user, "").is(204, "")
		streams[0].ends(403, "forbidden")
		streams[1].ends(401, "invalid_credentials")
		p.ask(root, "DELETE /v1/topics/"+topic+"?force=true", "").is(204, "")
		streams[2].ends(404, "topic_not_found")
		idle.ends(404, "topic_not_found")
	},
	"C-36": func(p *probe) {
		s := p.server()
		topic := p.newTopic(s, `"ordering":"key"`, `"paused":true`, `"visibility_timeout_ms":600000`)
		for range 2 {
			p.produce(s, topic, "?key=k", "{}")
		}
		st := p.openStream(s, topic, "&window=1")
		p.empty(s, topic, "")
		p.ask(s, "PATCH /v1/topics/"+topic, `{"paused":false}`).is(200, "")
		m := st.next(0, 1)
		p.empty(s, topic, "") // the key waits for the stream's lease
		p.settle(s, topic, m.Handle, "").is(204, "")
		st.next(1, 1)
	},
}
