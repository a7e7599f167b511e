package cluster

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/testing/testutil"
)

// asAdmin is the status and body of one request with root's name and a password; 0 when
// there is no answer.
func (n *node) asAdmin(t *testing.T, password, method, path, body string) (int, string) {
	t.Helper()
	return n.as(t, "admin", password, method, path, body)
}

// as is asAdmin for any user.
func (n *node) as(t *testing.T, user, password, method, path, body string) (int, string) {
	t.Helper()
	req, err := http.NewRequest(method, n.url+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	req.SetBasicAuth(user, password)
	resp, err := (&http.Client{Timeout: patience, Transport: n.http.Transport}).Do(req)
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		return 0, err.Error()
	}
	return resp.StatusCode, string(b)
}

// A password that was changed while a node was down opens nothing there as it starts: not
// by what its replica remembers, and not by the leader that acts for it. AUTH-14, AZ-22.
func TestAnOldPasswordOpensNothingAtARestartedNode(t *testing.T) {
	const old, rotated = "leaked", "rotated"
	c := form(t, 3, "NARAD_SECURITY_ENABLED=true", "NARAD_SECURITY_ALLOW_PLAINTEXT_RAFT=true",
		"NARAD_HTTP_METRICS_UNAUTHENTICATED=true", "NARAD_ADMIN_PASSWORD="+old)
	lead, down := c.leader(), c.followers()[0]
	c.kill(down)
	if s, body := lead.asAdmin(t, old, "PUT", "/v1/users/admin/password", `{"new_password":"`+rotated+`"}`); s != 204 {
		t.Fatalf("change the password: %d %s", s, body)
	}
	const evil = `{"username":"evil","password":"evil","grants":[{"action":"admin"}]}`
	done := make(chan map[int]int, 1)
	go func() {
		seen := map[int]int{}
		for end := time.Now().Add(patience); time.Now().Before(end) && seen[201] == 0 && seen[401] == 0; {
			s, _ := down.asAdmin(t, old, "POST", "/v1/users", evil)
			seen[s]++
		}
		done <- seen
	}()
	c.start(down)
	seen := <-done
	t.Logf("answers to the old password, by status: %v", seen)
	if seen[201] > 0 || seen[401] == 0 {
		t.Errorf("the old password at %s as it starts: %v, want 401 in the end and no 201", down.ID, seen)
	}
	if s, body := down.asAdmin(t, rotated, "GET", "/v1/users/evil", ""); s != 404 {
		t.Errorf("with the new password, once the node is ready: %d %s", s, body)
	}

	// Without a leader a restarted node knows nobody; one that kept running still does.
	if s, body := down.asAdmin(t, rotated, "POST", "/v1/topics", `{"name":"orders"}`); s != 201 {
		t.Fatalf("create: %d %s", s, body)
	}
	others := []*node{}
	for _, n := range c.initial {
		if n != down {
			others = append(others, n)
		}
	}
	up := others[0]
	if s, body := up.asAdmin(t, rotated, "POST", "/v1/topics/orders/produce", "{}"); s != 202 {
		t.Errorf("produce: %d %s", s, body)
	}
	c.kill(down, others[1])
	testutil.Eventually(t, patience, func() bool { return !up.isReady() }, up.ID+" to have no leader")
	if s, body := up.asAdmin(t, rotated, "POST", "/v1/topics/orders/produce", "{}"); s != 202 {
		t.Errorf("produce at a node that kept running: %d %s", s, body)
	}
	c.kill(up)
	c.launch(up)
	testutil.Eventually(t, patience, func() bool {
		s, body := up.asAdmin(t, rotated, "POST", "/v1/topics/orders/produce", "{}")
		return s == 503 && strings.Contains(body, "this node has not caught up with the cluster since its start")
	}, "the restarted node to say why it takes nothing")
	c.start(down, others[1])
	c.ready(up)
	if s, body := up.asAdmin(t, rotated, "POST", "/v1/topics/orders/produce", "{}"); s != 202 {
		t.Errorf("produce once there is a leader: %d %s", s, body)
	}
}
