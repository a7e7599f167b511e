package compat

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/testing/testutil"
)

const clientHeader = "X-Narad-Client"

// send makes a request such as "GET /healthz".
func send(t *testing.T, url, request, body string) (status int, response []byte) {
	t.Helper()
	method, path, _ := strings.Cut(request, " ")
	req, err := http.NewRequestWithContext(t.Context(), method, url+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	if strings.Contains(path, "consume?max=") {
		req.Header.Set(clientHeader, "compat")
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if response, err = io.ReadAll(resp.Body); err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, response
}

// session is what every release can do. A step with until is repeated until the response has that text.
var session = []struct{ request, body, until string }{
	{request: "POST /v1/topics", body: `{"name":"orders","schema":{"type":"object"}}`},
	{request: "POST /v1/topics", body: `{"name":"later","parent":"orders","fanout_delay_ms":600000}`},
	{request: "POST /v1/topics", body: `{"name":"orders"}`},
	{request: "PATCH /v1/topics/orders", body: `{"retention_ms":86400000}`},
	{request: "POST /v1/topics/orders/produce?key=k&partition=0", body: `{}`},
	{request: "POST /v1/topics/orders/produce", body: `[]`},
	{request: "POST /v1/topics/orders/produce/batch", body: `{"messages":[{"payload":{},"partition":0}]}`},
	{request: "GET /v1/topics/orders", until: `"high_watermark":2`},
	{request: "GET /v1/topics/orders/consume?partition=0&offset=0"},
	{request: "GET /v1/topics/orders/consume", until: "receipt_handle"},
	{request: "GET /v1/topics/orders/consume?max=2", until: "receipt_handle"},
	{request: "POST /v1/topics/orders/ack?receipt_handle=0:0:1"},
	{request: "POST /v1/topics/orders/ack", body: `{"receipt_handles":["0:0:1","x"]}`},
	{request: "GET /v1/topics"},
	{request: "GET /v1/topics/later"},
	{request: "GET /v1/topics/missing"},
	{request: "GET /v1/topics/orders/schema"},
	{request: "GET /v1/topics/orders/children"},
	{request: "GET /v1/cluster/members?detail=true", until: "node_status"},
	{request: "GET /v1/cluster/moves?detail=true"},
	{request: "POST /v1/cluster/members/nobody/forget"},
	{request: "DELETE /v1/topics/orders/children/later"},
	{request: "DELETE /v1/topics/later"},
	{request: "GET /healthz"},
	{request: "GET /readyz"},
}

// responses runs the session against a node and returns the statuses, fields and error codes.
func responses(t *testing.T, b build) surface {
	url, s := b.start(t).URL, surface{}
	for _, step := range session {
		var status int
		var body []byte
		testutil.Eventually(t, 30*time.Second, func() bool {
			status, body = send(t, url, step.request, step.body)
			return strings.Contains(string(body), step.until)
		}, step.request+" to return "+step.until)
		at := strings.TrimSpace(step.request + " " + step.body)
		s[fmt.Sprint(at, ": status ", status)] = true
		var v any
		if json.Unmarshal(body, &v) == nil {
			s.fields(at+": ", v)
		}
	}
	return s
}

func (s surface) fields(at string, v any) {
	s[fmt.Sprintf("%s (%T)", at, v)] = true
	if strings.HasSuffix(at, ".code") {
		s[fmt.Sprint(at, " = ", v)] = true
	}
	for _, item := range list(v) {
		s.fields(at+"[]", item)
	}
	members, _ := v.(object)
	for name, member := range members {
		s.fields(at+"."+name, member)
	}
}

// The real responses also show what a release sent without describing it, such as the fields of node_status.
func TestCPT2Responses(t *testing.T) {
	testutil.Long(t)
	now := responses(t, today(t))
	eachRelease(t, "responses", func(t *testing.T, old build) []string { return gone(t, responses(t, old), now, 150) })
}
