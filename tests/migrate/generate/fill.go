package main

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/narad-mq/narad/tests/migrate/format1"
)

var passwords = map[string]string{"admin": rootPassword, "shop": "password-of-shop", "ops": "password-of-ops"}

func (n *node) try(user, method, path, body string) (int, []byte) {
	req := must(http.NewRequest(method, "http://"+n.api+path, strings.NewReader(body)))
	req.SetBasicAuth(user, passwords[user])
	req.Header.Set("X-Narad-Client", "fixture")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, []byte(err.Error())
	}
	defer resp.Body.Close()
	return resp.StatusCode, must(io.ReadAll(resp.Body))
}

func (n *node) call(method, path, body string) []byte {
	status, b := n.try("admin", method, path, body)
	if status/100 != 2 {
		panic(fmt.Sprintf("%s %s: %d %s", method, path, status, b))
	}
	return b
}

func eventually(what string, holds func() bool) {
	for deadline := time.Now().Add(time.Minute); !holds(); <-time.After(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			panic("timed out: " + what)
		}
	}
}

func (n *node) produce(topic string, m format1.Message) {
	n.call("POST", fmt.Sprintf("/v1/topics/%s/produce?partition=%d&key=%s", topic, m.Partition, url.QueryEscape(string(m.Key))), string(m.Payload))
}

// delivery is a consumed or replayed message. The fixtures hold JSON objects and binary payloads.
type delivery struct {
	Offset          int64
	Key             string
	Payload         json.RawMessage
	PayloadEncoding string `json:"payload_encoding"`
	Timestamp       int64
	Handle          string `json:"receipt_handle"`
}

// stored replays a whole topic.
func (n *node) stored(topic string) (all []format1.Message) {
	var t struct{ Partitions int }
	check(json.Unmarshal(n.call("GET", "/v1/topics/"+topic, ""), &t))
	for p := range t.Partitions {
		for offset := int64(0); ; offset++ {
			b := n.call("GET", fmt.Sprintf("/v1/topics/%s/consume?partition=%d&offset=%d", topic, p, offset), "")
			if len(b) == 0 {
				break
			}
			var d delivery
			check(json.Unmarshal(b, &d))
			if d.PayloadEncoding == "base64" {
				d.Payload = must(base64.StdEncoding.DecodeString(strings.Trim(string(d.Payload), `"`)))
			}
			all = append(all, format1.Message{Partition: p, Offset: offset, Key: []byte(d.Key), Payload: d.Payload, Timestamp: d.Timestamp})
		}
	}
	return all
}

func order(id, partition int) format1.Message {
	m := format1.Message{Partition: partition, Payload: fmt.Appendf(nil, `{"id":%d,"note":%q}`, id, strings.Repeat("order ", 20))}
	if id%4 != 0 {
		m.Key = fmt.Append(nil, "customer-", id%7)
	}
	return m
}

func (n *node) createUsersAndTopics() {
	n.call("POST", "/v1/users", `{"username":"shop","password":"password-of-shop","grants":[{"action":"create","patterns":["orders*"]},{"action":"produce","patterns":["orders","blobs"]},{"action":"consume","patterns":["orders*"]}]}`)
	n.call("POST", "/v1/users", `{"username":"ops","password":"an-earlier-password","grants":[{"action":"admin"}]}`)
	n.call("PUT", "/v1/users/ops/password", `{"new_password":"password-of-ops"}`)
	if status, b := n.try("shop", "POST", "/v1/topics", `{"name":"orders","partitions":3,"visibility_timeout_ms":45000,"max_in_flight_per_partition":500,"max_acked_ahead_per_partition":600,"schema":{"type":"object","required":["id","note"]}}`); status != http.StatusCreated {
		panic(string(b))
	}
	n.call("PATCH", "/v1/topics/orders", `{"schema":{"type":"object","required":["id"]}}`)
	for _, topic := range []string{"blobs", "empty", "stuck", "deleted"} {
		n.call("POST", "/v1/topics", fmt.Sprintf(`{"name":%q}`, topic))
	}
	n.produce("deleted", order(0, 0))
	n.call("DELETE", "/v1/topics/deleted", "")
	n.call("PATCH", "/v1/topics/blobs", `{"partitions":4}`)
}

// fill writes the contents of a fixture and kills the nodes.
func fill(nodes []*node) format1.Contents {
	n := nodes[0]
	for _, each := range nodes {
		eventually("all members are up", func() bool {
			ready, _ := each.try("admin", "GET", "/readyz", "")
			if ready != http.StatusOK {
				return false
			}
			_, b := each.try("admin", "GET", "/v1/cluster/members", "")
			return strings.Count(string(b), `"alive"`) == len(nodes)
		})
	}
	n.createUsersAndTopics()

	// The children start at offset 2 of each parent partition.
	produceOrders := func(from, to int) {
		for id := from; id < to; id++ {
			nodes[id/3%len(nodes)].produce("orders", order(id, id%3))
		}
		eventually("orders are committed", func() bool { return len(n.stored("orders")) == to })
	}
	produceOrders(0, 6)
	n.call("POST", "/v1/topics", `{"name":"orders-audit","parent":"orders"}`)
	n.call("POST", "/v1/topics", `{"name":"orders-soon","parent":"orders","partitions":4,"fanout_delay_ms":1000}`)
	n.call("POST", "/v1/topics", `{"name":"orders-next-year","parent":"orders","fanout_delay_ms":31536000000}`)
	produceOrders(6, 30)
	eventually("children have their copies", func() bool { return len(n.stored("orders-audit")) == 24 && len(n.stored("orders-soon")) == 24 })

	// Offsets 2, 5 and 6 are leased and never acked, and those from 8 on are never consumed.
	acked := func(topic string, m format1.Message) bool {
		return topic == "orders" && m.Partition < 2 && m.Offset < 8 && m.Offset != 2 && m.Offset != 5 && m.Offset != 6
	}
	for p := range 2 {
		for range 8 {
			var d delivery
			check(json.Unmarshal(n.call("GET", fmt.Sprintf("/v1/topics/orders/consume?wait=5s&partition=%d", p), ""), &d))
			if acked("orders", format1.Message{Partition: p, Offset: d.Offset}) {
				n.call("POST", "/v1/topics/orders/ack?receipt_handle="+d.Handle, "")
			}
		}
	}

	// A file in the place of its directory keeps the messages of "stuck" in the WALs. The blobs that
	// follow them there are committed, but lie past the dispatch checkpoints.
	var pending []format1.Message
	for i, each := range nodes {
		check(os.MkdirAll(filepath.Join(each.dir, "topics"), 0o700))
		check(os.RemoveAll(filepath.Join(each.dir, "topics", "stuck")))
		check(os.WriteFile(filepath.Join(each.dir, "topics", "stuck"), nil, 0o600))
		pending = append(pending, order(100+i, 0), order(110+i, 1), order(110+i, 1))
	}
	for i, m := range pending {
		nodes[i/3].produce("stuck", m)
	}
	for i := range 8 {
		nodes[i%len(nodes)].produce("blobs", format1.Message{Partition: i % 4, Key: fmt.Append(nil, "blob-", i), Payload: []byte{0, 0xff, 0xfe, byte(i)}})
	}
	eventually("blobs are committed", func() bool { return len(n.stored("blobs")) == 8 })
	stored := map[string][]format1.Message{}
	for _, topic := range []string{"orders", "orders-audit", "orders-soon", "blobs"} {
		stored[topic] = n.stored(topic)
		for i, m := range stored[topic] {
			stored[topic][i].Acked = acked(topic, m)
		}
	}
	<-time.After(2 * time.Second) // the API does not show when acks and cursors have reached the disk

	if len(nodes) > 1 {
		nodes[len(nodes)-1].kill() // its metadata lacks the last change
	}
	eventually("the last change is made", func() bool {
		status, _ := n.try("admin", "PATCH", "/v1/topics/empty", `{"max_in_flight_per_partition":77}`)
		return status == http.StatusOK
	})
	contents := format1.Contents{Passwords: passwords, Users: n.call("GET", "/v1/users", "")}
	var list struct{ Topics []json.RawMessage }
	check(json.Unmarshal(n.call("GET", "/v1/topics", ""), &list))
	for _, settings := range list.Topics {
		var named struct{ Name string }
		check(json.Unmarshal(settings, &named))
		t := format1.Topic{Name: named.Name, Settings: settings, Schemas: n.call("GET", "/v1/topics/"+named.Name+"/schema", ""), Stored: stored[named.Name]}
		if t.Name == "stuck" {
			t.Pending = pending
		}
		contents.Topics = append(contents.Topics, t)
	}
	for _, each := range nodes {
		each.kill()
		check(os.Remove(filepath.Join(each.dir, "topics", "stuck")))
	}
	return contents
}
