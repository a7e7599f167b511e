package conformance

import (
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/narad-mq/narad/internal/testing/testutil"
)

const (
	sealingSecret  = "NARAD_CLUSTER_SECRET=5f1c0b7e9a3d4c68b2e1f0a79d8c6b5a4e3f2d1c0b9a8f7e6d5c4b3a29180716"
	remotePassword = "a-password-of-a-remote-user"
)

// sendsTo is the settings of a node that may have target as a remote.
func sendsTo(target *server) []string {
	return append(secure(), sealingSecret, "NARAD_REMOTES_ALLOW_ADDRESSES=127.0.0.0/8",
		"NARAD_REMOTES_ALLOWED_HOSTS="+target.base.Hostname(), "NARAD_REMOTES_ALLOWED_PORTS="+target.base.Port())
}

// twoClusters are one that may send and one that it may send to, each asked as its root admin. All checks
// together may commit ten writes of remotes at the source (REM-13).
func (p *probe) twoClusters() (source, target *server) {
	p.Helper()
	if p.suite.external != nil {
		p.skip("needs two clusters")
	}
	target = p.secured()
	return p.shared("source", sendsTo(target)...), target
}

// remoteBody is a create that passes, but for what fields override.
func remoteBody(name string, target *server, fields string) string {
	return fmt.Sprintf(`{"name":%q,"url":%q,"username":%[1]q,"password":%[3]q%s}`, name, target.base, remotePassword, fields)
}

// newRemote adds a remote whose user has the same name and these grants.
func (p *probe) newRemote(source, target *server, grants ...string) string {
	p.Helper()
	name := p.name()
	p.ask(target, "POST /v1/users", fmt.Sprintf(`{"username":%q,"password":%q,"grants":[%s]}`, name, remotePassword, strings.Join(grants, ","))).is(201, "")
	p.ask(source, "POST /v1/remotes", remoteBody(name, target, "")).is(201, "")
	return name
}

// mentions wants a text so many times in the body.
func (a *answer) mentions(text string, times int) *answer {
	if n := strings.Count(a.body, text); n != times {
		a.fatalf("has %s %d times, want %d", text, n, times)
	}
	return a
}

// remoteChecks are REM and ORG.
var remoteChecks = map[string]check{
	"REM-1": func(p *probe) {
		s := p.secured()
		p.ask(p.newUser(s, grant("create", "*")), "GET /v1/remotes", "").is(403, textAdmin)
		p.ask(s, "GET /v1/remotes?nodes=false", "").is(200, "").has("Cache-Control", "no-store")
		p.ask(p.open(), "GET /v1/remotes", "").is(403, "remotes require security")
	},
	"REM-2": remoteLife,
	"REM-3": func(p *probe) {
		s, target := p.twoClusters()
		for _, field := range []string{
			`"name":"West"`, `"url":"https://u:s3cret@h"`, `"url":null`, `"url":"https://127.0.0.1:1"`, `"username":"s3cret!"`, `"password":"s3cret"`, `"password":null`,
			`"ca_pem":"s3cret"`, `"limits":{"max_in_flight":0}`, `"limits":{"compression":"s3cret"}`, `"limits":{"lanes":1}`,
		} {
			p.ask(s, "POST /v1/remotes", remoteBody("refused", target, ","+field)).is(400, "invalid argument: …").mentions("s3cret", 0)
		}
		for _, line := range []string{"GET /v1/remotes?nodes=1", "GET /v1/remotes/West", "DELETE /v1/remotes/a?force=1", "PATCH /v1/remotes/a", "POST /v1/remotes/a/test"} {
			p.ask(s, line, "{}").is(400, "")
		}
	},
	"REM-7": func(p *probe) {
		p.oursOnly()
		s := p.secured() // its secret is none or a phrase
		p.ask(s, "POST /v1/remotes", remoteBody("weak", s, `,"url":"https://192.0.2.1"`)).is(412, "precondition failed: passwords of remotes are encrypted with …")
		p.ask(s, "POST /v1/cluster/reencrypt-remotes", "").is(412, "")
	},
	"REM-9": remoteTested,
	"ORG-1": func(p *probe) {
		s := p.server()
		topic := p.newTopic(s)
		for _, piece := range [][2]int{{0, 100}, {0, 100}, {50, 200}, {10, 20}, {200, 300}} {
			p.ask(s, "POST /v1/topics/"+topic+"/produce/batch", streamed("a", 0, piece[0], piece[1])).is(202, "").equals(fmt.Sprintf(`{"accepted":%d}`, piece[1]-piece[0]))
		}
		p.hasCommitted(s, topic, 300)
		p.ask(s, "POST /v1/topics/"+topic+"/produce/batch", streamed("b", 0, 0, 10)).is(202, "")
		p.hasCommitted(s, topic, 310)
	},
	"ORG-2": func(p *probe) {
		s := p.server()
		topic := p.newTopic(s)
		line, first := "POST /v1/topics/"+topic+"/produce/batch", `{"payload":1,"source_offset":5,"source_time_ms":9}`
		for _, fields := range []string{`"source_offset":5`, `"source_offset":null`, `"source_time_ms":8`, `"source_time_ms":4294967296000`, `"partition":0`, `"idempotency_key":"k"`} {
			p.ask(s, line, `{"origin":"a","messages":[`+first+`,{"payload":1,"source_offset":6,"source_time_ms":9,`+fields+`}]}`).is(400, "message 1: invalid argument: …")
		}
		attributed := `{"origin":"b","messages":[{"payload":1,"source_offset":0,"source_time_ms":0,"attributes":%q}]}`
		p.ask(s, line, fmt.Sprintf(attributed, "not base64")).is(400, "")
		p.ask(s, line, batch(first)).is(400, "message 0: invalid argument: …")
		p.ask(s, line, streamed("", 0, 0, 1)).is(400, "invalid argument: …")
		p.ask(s, line, streamed(long(257), 0, 0, 1)).is(400, "invalid argument: …")
		p.ask(s, line+"?committed=true", streamed("a", 0, 0, 1)).is(400, "invalid argument: …")
		p.ask(s, line, `{"origin":"a","topic_id":"0123456789abcdef","messages":[`+first+`]}`).is(409, "topic changed since it was read")
		p.hasCommitted(s, topic, 0)
		p.ask(s, line, fmt.Sprintf(`{"origin":%q,"topic_id":%q,"messages":[%s]}`, long(256), p.describe(s, topic).ID, first)).is(202, "")
		p.ask(s, line, fmt.Sprintf(attributed, "")).is(202, "") // an attribute would raise the format of the shared server
	},
	"ORG-5": func(p *probe) {
		s := p.server()
		topic := p.newTopic(s)
		line := "POST /v1/topics/" + topic + "/produce/batch"
		p.ask(s, line, streamed("a", 0, 0, 100)).is(202, "")
		p.ask(s, line, streamed("a", 1000, 0, 100)).is(202, "")
		p.hasCommitted(s, topic, 200)
		p.ask(s, "PATCH /v1/topics/"+topic, `{"partitions":4}`).is(200, "")
		p.ask(s, line, streamed("a", 1000, 0, 100)).is(202, "")
		p.hasCommitted(s, topic, 300)
		p.ask(s, line, streamed("a", 0, 100, 200)).is(202, "") // the source's clock was set back
		p.hasCommitted(s, topic, 400)
	},
}

// streamed is a batch of the offsets of an origin up to end; every other message has a key.
func streamed(origin string, at, offset, end int) string {
	var messages []string
	for ; offset < end; offset++ {
		key := strings.Repeat(fmt.Sprint(offset), offset%2)
		messages = append(messages, fmt.Sprintf(`{"payload":%d,"source_offset":%[1]d,"source_time_ms":%d,"key":%q}`, offset, at, key))
	}
	return fmt.Sprintf(`{"origin":%q,"messages":[%s]}`, origin, strings.Join(messages, ","))
}

func (p *probe) hasCommitted(s *server, topic string, want int64) {
	p.Helper()
	var got int64
	for _, partition := range p.describe(s, topic).Stats {
		got += partition.HighWatermark
	}
	if got != want {
		p.Fatalf("%s has %d messages, want %d", topic, got, want)
	}
}

func remoteLife(p *probe) {
	s, target := p.twoClusters()
	ca := testutil.NewAuthority(p, time.Now().Add(time.Hour))
	_, _, file := ca.Files(p, "localhost", time.Now().Add(time.Hour), ca)
	pem, err := os.ReadFile(file)
	if err != nil {
		p.Fatal(err)
	}
	name := p.name()
	path, create := " /v1/remotes/"+name, remoteBody(name, target, fmt.Sprintf(`,"ca_pem":%q,"limits":{"max_in_flight":4}`, pem))
	p.ask(s, "POST /v1/remotes", create).is(201, "").mentions(remotePassword, 0).mentions("ca_pem_sha512", 1)
	p.ask(s, "POST /v1/remotes", create).is(409, "remote already exists")
	p.ask(s, "PATCH"+path, `{"username":"other"}`).is(400, "invalid argument: url, username and ca_pem change only together with password")
	p.ask(s, "PATCH"+path, fmt.Sprintf(`{"url":"%s/a/","username":"other","password":%q,"ca_pem":"","limits":{"compression":"zstd"}}`, target.base, remotePassword)).
		is(200, "").mentions(`/a"`, 1).mentions(`"max_in_flight":4`, 1).mentions("zstd", 1).mentions("ca_pem_sha512", 0)
	members := max(1, len(s.mates))
	p.eventually(func() bool {
		return strings.Count(p.ask(s, "GET"+path, "").body, `"state":"ready","credential_version":2`) == members
	}, "every member to have the new password")
	p.ask(s, "GET"+path+"?nodes=false", "").is(200, "").mentions(`"nodes"`, 0)
	p.ask(s, "GET /v1/remotes", "").is(200, "").mentions(name, 1).mentions(remotePassword, 0)
	p.ask(s, "POST /v1/cluster/reencrypt-remotes", "").is(200, "").mentions(name, 1).mentions(`"reencrypted":[]`, 1)
	p.ask(s, "DELETE"+path+"?force=false", "").is(204, "")
	p.ask(s, "GET"+path, "").is(404, "remote not found")
	p.ask(s, "DELETE"+path, "").is(404, "remote not found")
	p.ask(s, "PATCH"+path, `{"limits":{}}`).is(404, "remote not found")
}

func remoteTested(p *probe) {
	s, target := p.twoClusters()
	plain, typed := p.newTopic(s), p.newTopic(s, `"schema":{"type":"array"}`)
	there, readOnly := p.newTopic(target, `"schema":{"type":"object"}`), p.newTopic(target)
	delayed := p.newTopic(target, fmt.Sprintf(`"parent":%q,"fanout_delay_ms":1`, there))
	name := p.newRemote(s, target, grant("produce", there, delayed), grant("consume", readOnly))
	test := func(topic, source string) *answer {
		return p.ask(s, "POST /v1/remotes/"+name+"/test", fmt.Sprintf(`{"topic":%q,"source":%q}`, topic, source))
	}
	fails := func(topic, source, class string) { // the verdict, and one node's check
		test(topic, source).is(200, "").mentions(`"result":"fail","class":"`+class+`"`, 2)
	}
	test(there, plain).is(200, "").mentions(`"result":"pass"`, 1+max(1, len(s.mates))).mentions("the target has a schema", 1).
		mentions(`{"max_messages":1000,"zstd":true,"origins":true}`, 1)
	test(there, "missing").is(404, "topic not found")
	fails(there, typed, "schema_mismatch")
	p.ask(s, "PATCH /v1/topics/"+plain, `{"schema":{"type":"array"}}`).is(200, "")
	p.ask(s, "PATCH /v1/topics/"+plain, `{"schema":null}`).is(200, "") // a removed one is none
	test(there, plain).is(200, "").mentions(`"result":"fail"`, 0).mentions("the target has a schema", 1)
	p.ask(target, "PATCH /v1/topics/"+there, `{"schema":null}`).is(200, "")
	test(there, typed).is(200, "").mentions(`"result":"fail"`, 0)
	fails("missing", "", "target_missing")
	fails(delayed, "", "target_is_delay_child")
	fails(readOnly, "", "forbidden")
	p.ask(target, "PUT /v1/users/"+name+"/grants", `{"grants":[`+grant("admin")+`]}`).is(200, "")
	fails(there, "", "admin_credential")
	p.ask(target, "DELETE /v1/users/"+name, "").is(204, "")
	fails(there, "", "auth_failed")
	p.ask(s, "GET /v1/remotes/"+name, "").is(200, "").mentions(`"last_error":"auth_failed"`, 1)
	p.hasCommitted(target, there, 0)
}
