package migrate_test

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/testing/testutil"
	"github.com/narad-mq/narad/tests/migrate/format1"
)

const patience = time.Minute

// api compares a restored node with what the old one reported.
type api struct {
	t   *testing.T
	url string
	old format1.Contents
}

func (a api) request(user, method, path, body string) (status int, response []byte) {
	req := must(http.NewRequest(method, a.url+path, strings.NewReader(body)))
	req.SetBasicAuth(user, a.old.Passwords[user])
	req.Header.Set("X-Narad-Client", "test")
	resp := must(http.DefaultClient.Do(req))
	defer resp.Body.Close()
	return resp.StatusCode, must(io.ReadAll(resp.Body))
}

// get decodes a response into v, and reports false for 204. It retries while a partition's leader is starting.
func (a api) get(path string, v any) bool {
	a.t.Helper()
	var status int
	var b []byte
	testutil.Eventually(a.t, patience, func() bool {
		status, b = a.request("admin", "GET", path, "")
		return status != http.StatusBadGateway && status != http.StatusServiceUnavailable
	}, "a response to "+path)
	if status != http.StatusNoContent && (status != http.StatusOK || json.Unmarshal(b, v) != nil) {
		a.t.Fatalf("GET %s: %d %s", path, status, b)
	}
	return status == http.StatusOK
}

// includes reports whether got is want, apart from additional fields in objects.
func includes(got, want any) bool {
	switch want := want.(type) {
	case map[string]any:
		got, _ := got.(map[string]any)
		for name, v := range want {
			if !includes(got[name], v) {
				return false
			}
		}
		return true
	case []any:
		got, _ := got.([]any)
		return slices.EqualFunc(got, want, includes)
	}
	return reflect.DeepEqual(got, want)
}

func (a api) checkJSON(path string, old json.RawMessage) {
	var got, want any
	a.get(path, &got)
	if err := json.Unmarshal(old, &want); err != nil || !includes(got, want) {
		a.t.Errorf("GET %s:\n got %v\nwant %s", path, got, old)
	}
}

// message reads one message; ok is false if there is none.
func (a api) message(topic, query string) (m format1.Message, ok bool) {
	var d struct {
		format1.Message
		Key      string
		Payload  json.RawMessage
		Encoding string `json:"payload_encoding"`
	}
	ok = a.get("/v1/topics/"+topic+"/consume?"+query, &d)
	m = d.Message
	if m.Key, m.Payload = []byte(d.Key), d.Payload; d.Encoding == "base64" {
		m.Payload = must(base64.StdEncoding.DecodeString(string(bytes.Trim(d.Payload, `"`))))
	}
	return m, ok
}

func (a api) replay(topic string, partitions int) (all []format1.Message) {
	for p := range partitions {
		for offset := 0; ; offset++ {
			m, ok := a.message(topic, fmt.Sprintf("partition=%d&offset=%d", p, offset))
			if !ok {
				break
			}
			all = append(all, m)
		}
	}
	return all
}

// describe lists messages in a form that can be compared. Without offsets, it also leaves out times and order.
func describe(messages []format1.Message, offsets bool) (lines []string) {
	for _, m := range messages {
		line := fmt.Sprintf("%d %q %q", m.Partition, m.Key, m.Payload)
		if offsets {
			line += fmt.Sprintf(" offset %d at %d", m.Offset, m.Timestamp)
		}
		lines = append(lines, line)
	}
	slices.Sort(lines)
	return lines
}

func (a api) same(what string, got, want []string) {
	if !slices.Equal(got, want) {
		a.t.Errorf("%s:\n got %s\nwant %s", what, strings.Join(got, "\n     "), strings.Join(want, "\n     "))
	}
}

// lag returns the messages that each child of "orders" has yet to get, or nil if a leader did not report.
func (a api) lag() map[string]int {
	var list struct {
		Children []struct {
			Name     string
			Lag      int  `json:"lag_messages"`
			Complete bool `json:"lag_complete"`
		}
	}
	a.get("/v1/topics/orders/children", &list)
	lag := map[string]int{}
	for _, c := range list.Children {
		if lag[c.Name] = c.Lag; !c.Complete {
			return nil
		}
	}
	return lag
}

func (a api) checkEverything() {
	a.checkJSON("/v1/users", a.old.Users)
	for _, c := range []struct {
		user, path string
		status     int
	}{{"ops", "/v1/users", 200}, {"shop", "/v1/topics/orders", 200}, {"shop", "/v1/topics/stuck", 403}, {"admin", "/v1/topics/deleted", 404}} {
		if status, b := a.request(c.user, "GET", c.path, ""); status != c.status {
			a.t.Errorf("GET %s as %s: %d %s, want %d", c.path, c.user, status, b, c.status)
		}
	}
	// The WALs are dispatched before the logs are compared, so that a duplicate would show.
	testutil.Eventually(a.t, patience, func() bool {
		_, metrics := a.request("admin", "GET", "/metrics", "")
		lag := a.lag()
		return bytes.Contains(metrics, []byte("\nnarad_ingress_dispatch_backlog_records 0\n")) && len(lag) == 3 && lag["orders-audit"]+lag["orders-soon"] == 0
	}, "the WAL and the cursors to catch up")
	for _, topic := range a.old.Topics {
		a.checkTopic(topic)
	}
	if status, b := a.request("shop", "POST", "/v1/topics/orders/produce", `{"note":"no id"}`); status != http.StatusBadRequest {
		a.t.Errorf("a message against the schema: %d %s", status, b)
	}
	if status, b := a.request("shop", "POST", "/v1/topics/orders/produce", `{"id":1000}`); status != http.StatusAccepted {
		a.t.Errorf("a new message: %d %s", status, b)
	}
	testutil.Eventually(a.t, patience, func() bool { return len(a.replay("orders-audit", 3)) == 25 }, "the child to get the new message")
}

func (a api) checkTopic(topic format1.Topic) {
	a.checkJSON("/v1/topics/"+topic.Name, topic.Settings)
	a.checkJSON("/v1/topics/"+topic.Name+"/schema", topic.Schemas)
	var settings struct{ Partitions int }
	a.get("/v1/topics/"+topic.Name, &settings)
	switch {
	case topic.Name == "orders-next-year": // its 24 messages wait in the parent until the fixture is a year old
		testutil.Eventually(a.t, patience, func() bool {
			return len(a.replay(topic.Name, settings.Partitions))+a.lag()[topic.Name] == 24
		}, "the delay child to account for its messages")
		return
	case len(topic.Pending) > 0:
		a.same("messages from the WAL", describe(a.replay(topic.Name, settings.Partitions), false), describe(topic.Pending, false))
		return
	}
	a.same("messages of "+topic.Name, describe(a.replay(topic.Name, settings.Partitions), true), describe(topic.Stored, true))
	var delivered []format1.Message
	for p := range settings.Partitions {
		for {
			m, ok := a.message(topic.Name, fmt.Sprint("partition=", p))
			if !ok {
				break
			}
			delivered = append(delivered, m)
		}
	}
	unacked := slices.DeleteFunc(slices.Clone(topic.Stored), func(m format1.Message) bool { return m.Acked })
	a.same("deliveries of "+topic.Name, describe(delivered, true), describe(unacked, true))
}
