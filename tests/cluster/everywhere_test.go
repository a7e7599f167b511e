package cluster

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// balanced sends every request to the next node, as a balancer in front of all would.
type balanced struct {
	t     *testing.T
	nodes []*node
	next  int
	http  *http.Client
	user  string // with password, "user:password"; "" = none
}

func (c *cluster) balanced() *balanced {
	transport := &http.Transport{}
	c.t.Cleanup(transport.CloseIdleConnections)
	return &balanced{t: c.t, nodes: c.nodes, http: &http.Client{Timeout: patience, Transport: transport}}
}

// as is the same balancer for another user.
func (b *balanced) as(user string) *balanced {
	other := *b
	other.user = user
	return &other
}

// do is one request at the next node, which has to answer it with this status.
func (b *balanced) do(want int, method, path, body string) []byte {
	b.t.Helper()
	n := b.nodes[b.next%len(b.nodes)]
	b.next++
	req, err := http.NewRequestWithContext(b.t.Context(), method, n.url+path, strings.NewReader(body))
	if err != nil {
		b.t.Fatal(err)
	}
	if method != "GET" {
		req.Header.Set("Content-Type", "application/json")
	}
	if name, password, ok := strings.Cut(b.user, ":"); ok {
		req.SetBasicAuth(name, password)
	}
	resp, err := b.http.Do(req)
	if err != nil {
		b.t.Fatalf("request %d, %s %s at %s: %v", b.next, method, path, n.ID, err)
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != want {
		b.t.Fatalf("request %d, %s %s at %s: %d %s, want %d (%v)", b.next, method, path, n.ID, resp.StatusCode, answer, want, err)
	}
	return answer
}

// A client behind a balancer never meets a node that has not heard of what it was answered:
// no pause and no repetition is needed anywhere in the life of a topic.
func TestAnyNodeActsOnWhatWasAnswered(t *testing.T) {
	c := form(t, 3)
	b := c.balanced()
	const topic = "/v1/topics/" + reborn
	for i := range testutil.Rounds(300) {
		b.do(201, "POST", "/v1/topics", fmt.Sprintf(`{"name":%q}`, reborn))
		b.do(202, "POST", topic+"/produce", fmt.Sprintf(`{"life":%d}`, i))
		var got struct {
			Payload struct{ Life int }
			Handle  string `json:"receipt_handle"`
		}
		if err := json.Unmarshal(b.do(200, "GET", topic+"/consume?wait=30s", ""), &got); err != nil || got.Payload.Life != i {
			t.Fatalf("life %d: got %+v, %v", i, got, err)
		}
		b.do(204, "POST", topic+"/ack?receipt_handle="+url.QueryEscape(got.Handle), "")
		b.do(204, "DELETE", topic, "")
	}
}

// status is what a node answers to a user who gets this below the topics; 0 = nothing.
func (b *balanced) status(n *node, path string) int {
	req, err := http.NewRequestWithContext(b.t.Context(), "GET", n.url+"/v1/topics"+path, nil)
	if err != nil {
		b.t.Error(err)
		return 0
	}
	name, password, _ := strings.Cut(b.user, ":")
	req.SetBasicAuth(name, password)
	resp, err := b.http.Do(req)
	if err != nil {
		return 0
	}
	_ = resp.Body.Close()
	return resp.StatusCode
}

// root is the first user, made in the background, once every node knows it.
func (c *cluster) root() *balanced {
	c.t.Helper()
	root := c.balanced().as("admin:root")
	testutil.Eventually(c.t, patience, func() bool {
		return !slices.ContainsFunc(c.nodes, func(n *node) bool { return root.status(n, "") != 200 })
	}, "the first user")
	return root
}

// The same of users: who was let in is let in everywhere, and a changed password opens no
// door any more.
func TestAnyNodeKnowsWhoWasLetIn(t *testing.T) {
	c := form(t, 3, "NARAD_SECURITY_ENABLED=true", "NARAD_SECURITY_ALLOW_PLAINTEXT_RAFT=true", "NARAD_HTTP_METRICS_UNAUTHENTICATED=true",
		"NARAD_ADMIN_PASSWORD=root")
	root := c.root()
	root.do(201, "POST", "/v1/topics", `{"name":"t"}`)
	for i := range testutil.Rounds(10) {
		u := fmt.Sprint("u", i) // of its own: wrong passwords are counted by name
		root.do(201, "POST", "/v1/users", fmt.Sprintf(`{"username":%q,"password":"a","grants":[{"action":"produce","patterns":["t"]}]}`, u))
		before, after := root.as(u+":a"), root.as(u+":b")
		before.do(202, "POST", "/v1/topics/t/produce", "1")
		root.do(200, "PUT", "/v1/users/"+u+"/grants", `{"grants":[{"action":"consume","patterns":["t"]}]}`)
		before.do(403, "POST", "/v1/topics/t/produce", "1")
		root.do(204, "PUT", "/v1/users/"+u+"/password", `{"new_password":"b"}`)
		for range c.nodes {
			before.do(401, "GET", "/v1/topics", "")
			after.do(200, "GET", "/v1/topics", "")
		}
		root.do(204, "DELETE", "/v1/users/"+u, "")
		after.do(401, "GET", "/v1/topics", "")
	}
}

// A create takes as long through a node that does not lead as through the one that does:
// nobody waits for a timer of Raft's.
func TestCreateIsAsQuickThroughEveryNode(t *testing.T) {
	c := form(t, 3)
	lead := c.leader()
	took := map[*node][]time.Duration{}
	for i := range 41 {
		for _, n := range c.nodes { // in turns, so that all meet the same load of the machine
			began := time.Now()
			if _, err := n.client().CreateTopic(t.Context(), client.CreateTopic{Name: fmt.Sprintf("%s-%d", n.ID, i)}); err != nil {
				t.Fatal(err)
			}
			took[n] = append(took[n], time.Since(began))
		}
	}
	median := func(n *node) time.Duration {
		slices.Sort(took[n])
		return took[n][len(took[n])/2]
	}
	through := median(lead)
	for _, n := range c.followers() {
		got := median(n)
		t.Logf("median through the leader %v, through %s %v", through, n.ID, got)
		if got > 2*through+20*time.Millisecond {
			t.Errorf("median through %s %v, through the leader %v", n.ID, got, through)
		}
	}
}

// remade deletes a topic and makes it again.
func remade(b *balanced, name string) {
	b.t.Helper()
	b.do(204, "DELETE", "/v1/topics/"+name, "")
	b.do(201, "POST", "/v1/topics", fmt.Sprintf(`{"name":%q}`, name))
}

// receive takes want messages of a topic, acks them, and fails when they do not come.
func (n *node) receive(topic string, want int) {
	t := n.c.t
	t.Helper()
	cl := n.client()
	for end := time.Now().Add(patience); want > 0; {
		if time.Now().After(end) {
			t.Fatalf("%d accepted messages of %q never came", want, topic)
		}
		ds, err := cl.Receive(t.Context(), topic, client.ReceiveOptions{Wait: time.Second, Max: 100})
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range ds {
			if err := cl.Ack(t.Context(), topic, d.Handle); err != nil {
				t.Fatal(err)
			}
			want--
		}
	}
}

// A message that is produced after its topic was made again is of the new life, whichever
// node takes it.
func TestProduceAfterARecreateIsKept(t *testing.T) {
	c := form(t, 3)
	b := c.balanced()
	b.do(201, "POST", "/v1/topics", `{"name":"re"}`)
	for range testutil.Rounds(40) {
		remade(b, "re")
		for range c.nodes {
			b.do(202, "POST", "/v1/topics/re/produce", `1`)
		}
		b.nodes[0].receive("re", len(c.nodes))
	}
}

// The same at a node that stood still while the topic was made again: it finds out before it
// takes anything.
func TestProduceAfterARecreateIsKeptByANodeThatStoodStill(t *testing.T) {
	c := form(t, 3)
	still := c.followers()[0]
	others := c.balanced().without(still)
	others.do(201, "POST", "/v1/topics", `{"name":"re"}`)
	for range testutil.Rounds(5) {
		resume := c.pause(still)
		remade(others, "re")
		const late = 20
		answers := make(chan int, late)
		for i := range late {
			go func() {
				resp, err := others.http.Post(still.url+"/v1/topics/re/produce", "application/json", strings.NewReader(fmt.Sprint(i)))
				if err != nil {
					answers <- 0
					return
				}
				_ = resp.Body.Close()
				answers <- resp.StatusCode
			}()
		}
		resume()
		for range late {
			if got := <-answers; got != 202 {
				t.Errorf("answered %d, want 202", got)
			}
		}
		others.nodes[0].receive("re", late)
	}
}

// A child gets what is produced from its attach on, and nothing from its detach on, through
// whichever nodes that goes.
func TestAttachAndDetachHoldAtOnce(t *testing.T) {
	c := form(t, 3)
	b := c.balanced()
	b.do(201, "POST", "/v1/topics", `{"name":"p","partitions":6}`)
	b.do(201, "POST", "/v1/topics", `{"name":"c","partitions":6}`)
	const each = 20
	produce := func(payload string) {
		for range each {
			b.do(202, "POST", "/v1/topics/p/produce", payload)
		}
	}
	for i := range testutil.Rounds(4) {
		b.do(200, "PATCH", "/v1/topics/p", fmt.Sprintf(`{"partitions":%d}`, 7+i)) // its owners have just heard of the new one
		b.do(200, "POST", "/v1/topics/p/children", `{"child":"c"}`)
		produce(`"copied"`)
		b.nodes[0].receive("c", each)
		b.do(204, "DELETE", "/v1/topics/p/children/c", "")
		produce(`"not copied"`)
		b.nodes[0].receive("p", 2*each) // what has yet to reach its partition would be the next attach's
	}
	if got := b.do(204, "GET", "/v1/topics/c/consume?wait=2s", ""); len(got) > 0 {
		t.Errorf("the child got %s", got)
	}
}

// without is the same balancer, which leaves one node out.
func (b *balanced) without(n *node) *balanced {
	other := *b
	other.nodes = slices.DeleteFunc(slices.Clone(b.nodes), func(m *node) bool { return m == n })
	return &other
}

// muteRaft cuts a node's Raft off all others, both ways; node calls and HTTP go on.
func (c *cluster) muteRaft(n *node) (mend func()) {
	var mends []func()
	for _, m := range c.nodes {
		if m != n {
			mends = append(mends, c.cut(n, m, raftPlane), c.cut(m, n, raftPlane))
		}
	}
	return all(mends)
}

// A node that Raft does not reach, and everything else does, learns from the others that it is
// behind: it takes nothing for a topic that was made again, lets nobody in who was deleted, and
// hands nothing to a consume of theirs that waited already.
func TestNodeThatOnlyRaftMissesActsOnNothingOld(t *testing.T) {
	needCuts(t)
	c := form(t, 3, "NARAD_SECURITY_ENABLED=true", "NARAD_SECURITY_ALLOW_PLAINTEXT_RAFT=true", "NARAD_HTTP_METRICS_UNAUTHENTICATED=true",
		"NARAD_ADMIN_PASSWORD=root")
	apart := c.followers()[0]
	root := c.root()
	others := root.without(apart)
	others.do(201, "POST", "/v1/topics", `{"name":"re"}`)
	others.do(201, "POST", "/v1/users", `{"username":"mallory","password":"aaaaaaaa","grants":[{"action":"admin"}]}`)
	mallory := root.as("mallory:aaaaaaaa")
	if got := mallory.status(apart, ""); got != 200 {
		t.Fatalf("a user is answered %d", got)
	}
	here := *root
	here.nodes = []*node{apart}
	others.do(201, "POST", "/v1/topics", `{"name":"secret"}`)
	parked := make(chan int, 1)
	go func() { parked <- mallory.status(apart, "/secret/consume?wait=30s") }()
	testutil.Eventually(t, patience, func() bool { // it, and the request that asks
		v, _ := apart.metric("narad_http_requests_in_flight")
		return v == 2
	}, "the consume to wait")
	mend := c.muteRaft(apart)
	testutil.Eventually(t, patience, func() bool { return !apart.isReady() }, apart.ID+" to miss the leader")
	remade(others, "re")
	others.do(204, "DELETE", "/v1/users/mallory", "")
	others.do(202, "POST", "/v1/topics/secret/produce", "1")
	if got := <-parked; got != 503 {
		t.Errorf("the consume of a deleted user is answered %d", got)
	}
	for range 20 {
		if got := mallory.status(apart, ""); got != 503 {
			t.Errorf("a deleted user is answered %d", got)
		}
		var refusal struct{ Code string }
		if err := json.Unmarshal(here.do(503, "POST", "/v1/topics/re/produce", "1"), &refusal); err != nil || refusal.Code != "not_ready" {
			t.Errorf("a produce is refused with %+v, %v", refusal, err)
		}
	}
	mend()
	c.ready(apart)
	here.do(202, "POST", "/v1/topics/re/produce", "1")
	if got := mallory.status(apart, ""); got != 401 {
		t.Errorf("a deleted user is answered %d by a node that has caught up", got)
	}
}
