package testutil

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// Every node of a cluster has an address of its own, so all use the same ports.
const (
	ClusterAPIPort  = "7942"
	ClusterRaftPort = "7943"
)

// ClusterSecret is the NARAD_CLUSTER_SECRET of ClusterNodes. It is strong enough to seal credentials.
const ClusterSecret = "5f1c9a7e3b8d4026c1e7a9b35d80f6424b7e19c3a5d2f8607e3c1b9a4d6f2085"

// ClusterPatience is what one step of a cluster gets on a busy machine.
const ClusterPatience = 60 * time.Second

// Ballast is partitions that the bystander of FormBystander leads from the start: so many that
// no later topic is placed on it.
const (
	ballastTopics     = 16
	ballastPartitions = 108
)

// ClusterNodes prepares a cluster of size nodes, n1 and so on; none runs yet. host returns the loopback
// address of the node with an index, and env is added to the environment of every node.
func ClusterNodes(t testing.TB, size int, host func(i int) string, env ...string) (nodes []*Node) {
	var peers []string
	for i := range size {
		peers = append(peers, fmt.Sprintf("n%d@%s:%s/%s", i+1, host(i), ClusterRaftPort, ClusterAPIPort))
	}
	dir := t.TempDir()
	for i := range size {
		n := NewNode(t, filepath.Join(dir, fmt.Sprint("n", i+1)))
		n.ID, n.Addr = fmt.Sprint("n", i+1), host(i)+":"+ClusterAPIPort
		n.URL = "http://" + n.Addr
		n.Env = append([]string{
			"NARAD_CLUSTER_ADDR=" + host(i) + ":" + ClusterRaftPort,
			"NARAD_CLUSTER_ADVERTISE_ADDR=" + host(i) + ":" + ClusterRaftPort,
			"NARAD_CLUSTER_PEERS=" + strings.Join(peers, ","),
			"NARAD_CLUSTER_SECRET=" + ClusterSecret,
			"NARAD_CLUSTER_ZONE=zone-" + n.ID,
			"NARAD_CLUSTER_AUTO_REBALANCE=false", // tests rely on who leads what, and ballast would be shared out
			"NARAD_SECURITY_ALLOW_INSECURE_CLUSTER=true",
			"NARAD_SECURITY_ALLOW_PLAINTEXT_RAFT=true",
		}, env...)
		nodes = append(nodes, n)
	}
	return nodes
}

// StartNodes starts nodes together and waits until all are ready.
func StartNodes(t testing.TB, nodes ...*Node) {
	t.Helper()
	for _, n := range nodes {
		if !n.Launch() {
			t.Fatalf("%s exited with code %d: %s", n.ID, n.ExitCode(), n.LastWords())
		}
	}
	for _, n := range nodes {
		Eventually(t, ClusterPatience, n.Ready, n.ID+" to become ready")
	}
}

// FormBystander starts the four nodes of ClusterNodes, and returns one that is not the Raft leader and
// will lead no partition of a new topic, so it forwards every request. Only a topic of more than three
// partitions has one on the bystander too. rootPassword is empty if security is off.
//
// The first node starts without peers, which makes it the Raft leader, and gets a parent topic. A child's
// partitions avoid the leader of their parent's, so those all go to the second node as its ballast.
func FormBystander(t testing.TB, nodes []*Node, rootPassword string) *Node {
	t.Helper()
	leader, bystander, root := nodes[0], nodes[1], operator{t, rootPassword}
	withPeers := leader.Env
	leader.Env = append(slices.Clip(withPeers), "NARAD_CLUSTER_PEERS=")
	StartNodes(t, leader)
	leader.Stop()
	leader.Env = withPeers
	StartNodes(t, leader)
	root.awaitMembers(leader, 1)
	root.create(leader, fmt.Sprintf(`{"name":"ballast","partitions":%d}`, ballastPartitions))
	StartNodes(t, bystander)
	root.awaitMembers(leader, 2)
	for i := range ballastTopics {
		root.create(leader, fmt.Sprintf(`{"name":"ballast-%d","partitions":%d,"parent":"ballast"}`, i, ballastPartitions))
	}
	if status, body := root.ask(leader, "DELETE", "/v1/topics/ballast", ""); status != http.StatusNoContent {
		t.Fatalf("delete the ballast's parent: %d %s", status, body)
	}
	StartNodes(t, nodes[2:]...)
	root.awaitMembers(bystander, len(nodes))
	root.awaitMembers(leader, len(nodes))
	root.create(leader, fmt.Sprintf(`{"name":"ballast-for-all","partitions":%d}`, len(nodes)))
	for _, from := range nodes[:2] { // each reaches each, after whatever failed while they started
		Eventually(t, ClusterPatience, func() bool {
			status, body := root.ask(from, "GET", "/v1/topics/ballast-for-all", "")
			return status == http.StatusOK && !strings.Contains(body, `"partial"`)
		}, "all members to be reached")
	}
	return bystander
}

// operator calls nodes as the root admin.
type operator struct {
	t        testing.TB
	password string
}

func (o operator) ask(n *Node, method, path, body string) (status int, response string) {
	o.t.Helper()
	req, err := http.NewRequest(method, n.URL+path, strings.NewReader(body))
	if err != nil {
		o.t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	if o.password != "" {
		req.SetBasicAuth("admin", o.password)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		o.t.Fatalf("%s: %v", n.ID, err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		o.t.Fatalf("%s: %v", n.ID, err)
	}
	return resp.StatusCode, string(b)
}

// create makes a topic. It tries again while the cluster has no Raft leader, as on a busy machine.
func (o operator) create(n *Node, topic string) {
	o.t.Helper()
	var status int
	var body string
	Eventually(o.t, ClusterPatience, func() bool {
		status, body = o.ask(n, "POST", "/v1/topics", topic)
		return !strings.Contains(body, `"control_plane_unavailable"`)
	}, "a Raft leader")
	if status != http.StatusCreated {
		o.t.Fatalf("create %s: %d %s", topic, status, body)
	}
}

// awaitMembers waits until a node lets the root admin in and shows that many members alive.
func (o operator) awaitMembers(n *Node, want int) {
	o.t.Helper()
	Eventually(o.t, ClusterPatience, func() bool {
		var list struct{ Members []struct{ Status string } }
		_, body := o.ask(n, "GET", "/v1/cluster/members", "")
		_ = json.Unmarshal([]byte(body), &list) // an error response has no members
		alive := 0
		for _, m := range list.Members {
			if m.Status == "alive" {
				alive++
			}
		}
		return alive == want
	}, fmt.Sprint(n.ID, " to show ", want, " live members"))
}
