package cluster

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/narad-mq/narad/internal/testing/testutil"
)

// The disk of a follower refuses the writes of its replica alone. Raft's log goes on, and with it the leader's
// requests. The node answers nothing by what it still shows, and catches up once the disk writes again.
func TestNodeWhoseReplicaStandsStillLetsNobodyIn(t *testing.T) {
	const root = "secret"
	c := form(t, 3, "NARAD_SECURITY_ENABLED=true", "NARAD_SECURITY_ALLOW_PLAINTEXT_RAFT=true",
		"NARAD_HTTP_METRICS_UNAUTHENTICATED=true", "NARAD_ADMIN_PASSWORD="+root)
	lead, f := c.leader(), c.followers()[0]
	if s, b := lead.asAdmin(t, root, "POST", "/v1/users", `{"username":"eve","password":"eve","grants":[{"action":"admin"}]}`); s != 201 {
		t.Fatal(s, b)
	}
	if s, b := f.as(t, "eve", "eve", "GET", "/v1/users", ""); s != 200 {
		t.Fatal(s, b)
	}
	db := filepath.Join(f.Dir, "metastore", "fsm.db")
	if out, err := exec.Command("chattr", "+i", db).CombinedOutput(); err != nil {
		t.Skipf("this file system cannot refuse the writes of one file: %s", out)
	}
	mend := func() { _ = exec.Command("chattr", "-i", db).Run() }
	t.Cleanup(mend)
	if s, b := lead.asAdmin(t, root, "DELETE", "/v1/users/eve", ""); s != 204 {
		t.Fatal(s, b)
	}
	if s, b := lead.asAdmin(t, root, "POST", "/v1/topics", `{"name":"orders"}`); s != 201 {
		t.Fatal(s, b)
	}
	for range 20 {
		if s, b := f.as(t, "eve", "eve", "GET", "/v1/users", ""); s != 503 {
			t.Fatalf("a deleted admin is answered %d %s", s, b)
		}
		if s, b := f.asAdmin(t, root, "POST", "/v1/topics/orders/produce", "1"); s != 503 {
			t.Fatalf("a produce to a topic that was created is answered %d %s", s, b)
		}
	}
	testutil.Eventually(t, patience, func() bool { return !f.isReady() }, "the node to say that it is not ready")
	mend()
	testutil.Eventually(t, patience, func() bool {
		s, _ := f.asAdmin(t, root, "POST", "/v1/topics/orders/produce", "1")
		return s == 202
	}, "the node to catch up")
	if s, b := f.as(t, "eve", "eve", "GET", "/v1/users", ""); s != 401 {
		t.Errorf("a deleted admin is answered %d %s", s, b)
	}
}

// The disks of both followers hold up their replicas, so a majority shows the same past. Both were told of more:
// neither takes the other's word, lets in who was deleted, or accepts a message for a topic's former life.
func TestReplicasThatStandStillDoNotVouchForEachOther(t *testing.T) {
	testutil.Long(t)
	testutil.NeedStrace(t)
	const root = "secret"
	c := form(t, 3, "NARAD_SECURITY_ENABLED=true", "NARAD_SECURITY_ALLOW_PLAINTEXT_RAFT=true",
		"NARAD_HTTP_METRICS_UNAUTHENTICATED=true", "NARAD_ADMIN_PASSWORD="+root)
	lead, followers := c.leader(), c.followers()
	must := func(method, path, body string, want int) {
		t.Helper()
		if s, b := lead.asAdmin(t, root, method, path, body); s != want {
			t.Fatalf("%s %s is answered %d %s", method, path, s, b)
		}
	}
	must("POST", "/v1/users", `{"username":"eve","password":"eve","grants":[{"action":"admin"}]}`, 201)
	must("POST", "/v1/topics", `{"name":"orders"}`, 201)
	var hangs []*testutil.Tracer
	for _, f := range followers {
		if s, b := f.as(t, "eve", "eve", "GET", "/v1/users", ""); s != 200 {
			t.Fatal(s, b)
		}
		hangs = append(hangs, f.Trace("-P", filepath.Join(f.Dir, "metastore", "fsm.db"), "-e", "trace=fdatasync,fsync", "-e", "inject=fdatasync,fsync:delay_enter=60000000"))
	}
	must("DELETE", "/v1/users/eve", "", 204)
	must("DELETE", "/v1/topics/orders", "", 204)
	must("POST", "/v1/topics", `{"name":"orders"}`, 201)
	for range 20 {
		for _, f := range followers {
			if s, b := f.as(t, "eve", "eve", "GET", "/v1/users", ""); s != 503 {
				t.Errorf("a deleted admin is answered %d %s", s, b)
			}
			if s, b := f.asAdmin(t, root, "POST", "/v1/topics/orders/produce", "1"); s != 503 {
				t.Errorf("a produce to a topic that was made again is answered %d %s", s, b)
			}
		}
	}
	for _, h := range hangs {
		h.Detach()
	}
	for _, f := range followers {
		testutil.Eventually(t, patience, func() bool { s, _ := f.as(t, "eve", "eve", "GET", "/v1/users", ""); return s == 401 }, "the node to catch up")
	}
}
