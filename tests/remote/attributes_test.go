package remote

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

func TestFMT27AttributesArriveOrStopTheLink(t *testing.T) {
	t.Parallel()
	p := newPair(t, 1)
	attrs := testutil.HeaderAttributes("name", "a value")
	produce := func(n int) {
		body := fmt.Sprintf(`{"origin":"o","messages":[{"source_offset":%d,"source_time_ms":0,"payload":%[1]d,"attributes":%q}]}`, n, base64.StdEncoding.EncodeToString(attrs))
		req := must(http.NewRequestWithContext(t.Context(), "POST", p.source.urls[0]+"/v1/topics/"+topic+"/produce/batch", strings.NewReader(body)))(t)
		req.SetBasicAuth("admin", password)
		req.Header.Set("Content-Type", "application/json")
		resp := must(http.DefaultClient.Do(req))(t)
		if _ = resp.Body.Close(); resp.StatusCode != http.StatusAccepted {
			t.Fatal(resp.Status)
		}
	}
	produce(1)
	p.attach(1)
	p.arrived("1")
	var logs []byte
	for _, name := range must(filepath.Glob(filepath.Join(p.target.nodes[0].Dir, "topics", topic, "*", "*.log")))(t) {
		logs = append(logs, must(os.ReadFile(name))(t)...)
	}
	if !bytes.Contains(logs, append(attrs, '1')) {
		t.Error("the target's log lacks the attributes")
	}

	p.link(func(x *exchange) { // as an older target responds
		if bytes.Contains(x.body, []byte(`"attributes"`)) {
			x.refuse(400, `invalid json: json: unknown field "attributes"`)
		} else {
			x.pass()
		}
	})
	produce(2)
	p.await("rejected_record", 1)
}

func TestQ33HeadersArriveAndATraceStopsNoLink(t *testing.T) {
	t.Parallel()
	p := newPair(t, 1)
	produce := func(payload string, headers map[string]string) {
		must(p.source.ProduceCommitted(t.Context(), topic, client.Message{Key: []byte("k"), Payload: []byte(payload), Headers: headers}))(t)
	}
	trace, both := map[string]string{"traceparent": "t"}, map[string]string{"traceparent": "t", "Name": "\xff"}
	produce("1", trace) // the target is still in data format 2
	p.attach(1)
	p.await("running", 0)
	produce("2", both)
	p.await("running", 0)
	produce("3", trace)
	p.await("running", 0)
	p.link(func(x *exchange) { // as an older target responds
		if bytes.Contains(x.body, []byte(`"attributes"`)) {
			x.refuse(400, `invalid json: json: unknown field "attributes"`)
		} else {
			x.pass()
		}
	})
	produce("4", trace)
	p.await("running", 0)
	stored := p.target.stored(t)
	if len(stored) != 4 {
		t.Fatalf("the target has %d messages, want 4", len(stored))
	}
	for i, want := range []map[string]string{nil, both, trace, nil} {
		if !maps.Equal(stored[i].Headers, want) {
			t.Errorf("message %s has the headers %q, want %q", stored[i].Payload, stored[i].Headers, want)
		}
	}
}
