package cluster

import (
	"strings"
	"testing"

	"github.com/narad-mq/narad/internal/testing/testutil"
)

// Every kind of change is forwarded from this build to a Raft leader of the release, and then from
// the release to a leader of this build.
func TestUPG3ChangesAreForwardedBetweenReleases(t *testing.T) {
	c := newCluster(t, 3, "NARAD_SECURITY_ENABLED=true", "NARAD_SECURITY_ALLOW_PLAINTEXT_RAFT=true",
		"NARAD_HTTP_METRICS_UNAUTHENTICATED=true", "NARAD_ADMIN_PASSWORD=secret")
	for _, n := range c.initial {
		n.Binary = testutil.ReleaseBinary(t, testutil.ReleaseFormat2)
	}
	c.start(c.initial...)
	released, upgraded := c.leader(), c.followers()
	for _, n := range upgraded {
		c.stop(n)
		n.Binary = testutil.Binary(t)
		c.start(n)
	}
	c.changeThrough(upgraded[0])
	c.stop(released)
	c.leader()
	c.start(released)
	c.changeThrough(released)
}

// changeThrough makes changes, and some that the leader rejects, through one node.
func (c *cluster) changeThrough(n *node) {
	c.t.Logf("%s forwards to %s", n.ID, c.leader().ID)
	b := c.balanced().as("admin:secret")
	b.nodes = []*node{n}
	for _, r := range []struct {
		method, path, body string
		status             int
		text               string
	}{
		{"POST", "topics", `{"name":"p","owner":"x","retention_ms":0,"schema":{ "title": "<a>" }}`, 201, `"owner":"admin"`},
		{"POST", "topics", `{"name":"p"}`, 409, `{"error":"topic already exists","code":"topic_exists"}`},
		{"POST", "topics", `{"name":"c"}`, 201, `"name":"c"`},
		{"PATCH", "topics/p", `{"visibility_timeout_ms":7000,"partitions":4,"schema":null}`, 200, `"visibility_timeout_ms":7000`},
		{"PATCH", "topics/p", `{"partitions":3}`, 400, `invalid_argument`},
		{"POST", "topics/p/children", `{"child":"c"}`, 200, `"children":["c"]`},
		{"POST", "topics/p/children", `{"child":"r","remote":"none","dry_run":true}`, 400, `none`},
		{"POST", "topics/p/children/c/pause", "", 404, `not_linked`},
		{"POST", "topics/p/children/c/resume", `{"accept_target":true}`, 404, `not_linked`},
		{"POST", "topics/p/children/c/skip", `{"partition":0,"offset":0}`, 404, `not_linked`},
		{"DELETE", "topics/p/children/c", "", 204, ""},
		{"POST", "users", `{"username":"u","password":"p"}`, 201, `"username":"u"`},
		{"PUT", "users/u/grants", `{"grants":[{"action":"produce","patterns":["p"]}]}`, 200, `"action":"produce"`},
		{"PUT", "users/u/password", `{"new_password":"q"}`, 204, ""},
		{"DELETE", "users/u", "", 204, ""},
		{"DELETE", "users/admin", "", 403, `cannot delete the root admin`},
		{"POST", "cluster/rebalance?dry_run=true", "", 200, `{"moves":[`},
		{"POST", "cluster/members/none/decommission", "", 404, `member_not_found`},
		{"DELETE", "cluster/members/none/decommission", "", 404, `member_not_found`},
		{"POST", "cluster/moves/none/0/abort", "", 404, `topic_not_found`},
		{"DELETE", "topics/p", "", 204, ""},
		{"DELETE", "topics/c", "", 204, ""},
	} {
		if got := string(b.do(r.status, r.method, "/v1/"+r.path, r.body)); !strings.Contains(got, r.text) {
			c.t.Errorf("%s %s through %s: %s, want %s", r.method, r.path, n.ID, got, r.text)
		}
	}
}
