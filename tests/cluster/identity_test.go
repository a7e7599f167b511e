package cluster

import (
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// notReady is how long nodes that must not serve are watched: elections take 1 to 2 s, and a
// node without a leader asks to be admitted anew after 15 s.
const notReady = 18 * time.Second

// stored makes a topic on every node and fills it; every message is in a partition then.
func (c *cluster) stored(topic string, messages int) {
	c.t.Helper()
	lead := c.leader()
	if _, err := lead.client().CreateTopic(c.t.Context(), client.CreateTopic{Name: topic, Partitions: 6}); err != nil {
		c.t.Fatal(err)
	}
	c.agree()
	cl := lead.client()
	for i := range messages {
		m := client.Message{Payload: fmt.Appendf(nil, `{"n":%d}`, i), Key: fmt.Appendf(nil, "k%d", i)}
		if err := cl.Produce(c.t.Context(), topic, m); err != nil {
			c.t.Fatal(err)
		}
	}
	testutil.Eventually(c.t, patience, func() bool {
		v, ok := lead.metric("narad_ingress_dispatch_backlog_records")
		return ok && v == 0
	}, "every message to be in its partition")
}

// take consumes and acks until so many different messages came.
func (c *cluster) take(through *node, topic string, want int) {
	c.t.Helper()
	cl, seen := through.client(), map[string]bool{}
	testutil.Eventually(c.t, patience, func() bool {
		ds, _ := cl.Receive(c.t.Context(), topic, client.ReceiveOptions{Wait: 300 * time.Millisecond, Max: 100})
		for _, d := range ds {
			seen[string(d.Payload)] = true
			_ = cl.Ack(c.t.Context(), topic, d.Handle)
		}
		return len(seen) >= want
	}, fmt.Sprintf("%d messages of %s", want, topic))
}

func (c *cluster) topicNames(n *node) string {
	c.t.Helper()
	var out []string
	for topic, err := range n.client().Topics(c.t.Context()) {
		if err != nil {
			return err.Error()
		}
		out = append(out, topic.Name)
	}
	return strings.Join(out, " ")
}

// refused starts a node that must exit instead, and say all these texts.
func (c *cluster) refused(n *node, texts ...string) {
	c.t.Helper()
	n.Env = c.environment(n)
	if n.Launch() {
		c.t.Fatalf("%s serves", n.ID)
	}
	for _, text := range texts {
		if words := n.LastWords(); !strings.Contains(words, text) {
			c.t.Errorf("%s ends with %q, which does not say %q", n.ID, words, text)
		}
	}
}

// idle watches nodes that must not become ready.
func (c *cluster) idle(d time.Duration, nodes ...*node) {
	c.t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); <-time.After(200 * time.Millisecond) {
		for _, n := range nodes {
			if n.isReady() {
				c.t.Fatalf("%s is ready", n.ID)
			}
		}
	}
}

// All metadata is lost, and one node has a new volume besides. Whatever a supervisor does, no
// cluster begins that would take the topics of the others for deleted.
func TestTopicDataWithoutMetadataIsKept(t *testing.T) {
	c := form(t, 3)
	c.stored("kept", 100)
	n1, n2, n3 := c.initial[0], c.initial[1], c.initial[2]
	c.kill(c.initial...)
	for _, n := range c.initial {
		if err := os.RemoveAll(metastore(n)); err != nil {
			t.Fatal(err)
		}
	}
	c.wipe(n3)
	before := len(c.topicFiles(n1)) + len(c.topicFiles(n2))
	const why = "holds topic data"
	c.refused(n1, why)
	c.launch(n3)
	for range 3 {
		c.refused(n1, why)
		c.refused(n2, why)
	}
	c.idle(3*time.Second, n3)
	testutil.Eventually(t, patience, func() bool { return n3.Logged("some have not responded", n1.ID, n2.ID) }, "the empty node to say for whom it waits")
	if after := len(c.topicFiles(n1)) + len(c.topicFiles(n2)); after != before || before == 0 {
		t.Errorf("%d files of topics, were %d", after, before)
	}
}

// A node that lost its metadata alone goes back to its cluster with the messages it holds.
func TestNodeKeepsItsTopicsWhenItLosesItsMetadata(t *testing.T) {
	c := form(t, 3)
	c.stored("kept", 100)
	n := c.followers()[0]
	over := c.kill(n)
	if err := os.RemoveAll(metastore(n)); err != nil {
		t.Fatal(err)
	}
	c.revive(over, n)
	c.take(c.leader(), "kept", 100)
	c.one(3)
}

// The whole cluster goes down; one volume is lost; the member that has everything is slow to
// come back. What was answered with 201 is there when it is.
func TestEmptyAndStaleMembersWaitForTheCurrentOne(t *testing.T) {
	c := form(t, 3)
	lead := c.leader()
	fs := c.followers()
	behind, lost := fs[0], fs[1]
	c.kill(behind)
	if _, err := lead.client().CreateTopic(t.Context(), client.CreateTopic{Name: "acked", Partitions: 3}); err != nil {
		t.Fatal(err)
	}
	c.kill(lead, lost)
	c.wipe(lost)
	c.launch(behind, lost)
	c.idle(notReady, behind, lost)
	c.start(lead)
	c.ready(behind, lost)
	c.agree()
	for _, n := range c.initial {
		if got := c.topicNames(n); got != "acked" {
			t.Errorf("%s has %q", n.ID, got)
		}
	}
	c.one(3)
}

// Two of three volumes are lost while the third node is down. The empty ones begin no rival
// cluster; when the third is back nobody is elected, until an operator says that what it has
// is the cluster. Its topics and messages are there, and the others join it as they are.
func TestRecoverFromTheLastVolume(t *testing.T) {
	c := form(t, 3)
	c.stored("kept", 100)
	n1, n2, n3 := c.initial[0], c.initial[1], c.initial[2]
	c.kill(c.initial...)
	c.wipe(n2)
	c.wipe(n3)
	c.launch(n2, n3)
	c.idle(5*time.Second, n2, n3)
	c.launch(n1)
	c.idle(5*time.Second, c.initial...)
	testutil.Eventually(t, patience, func() bool { return n1.Logged("narad cluster recover", n2.ID, n3.ID) }, "the survivor to say what to do")
	if out, err := recovery(t, n1, "n1\n"); err == nil || !strings.Contains(out, "stop the node first") {
		t.Errorf("recover beside the running node: %v, %s", err, out)
	}
	c.kill(n1)
	if out, err := recovery(t, n1, "no\n"); err == nil || !strings.Contains(out, "Type n1 to continue: ") || !strings.Contains(out, "nothing was changed") {
		t.Errorf("recover without confirmation: %v, %s", err, out)
	}
	if out, err := recovery(t, n1, "n1\n"); err != nil {
		t.Fatalf("recover: %v: %s", err, out)
	}
	c.start(n1)
	d, err := n1.client().DescribeTopic(t.Context(), "kept")
	if err != nil {
		t.Fatal(err)
	}
	held := 0
	for _, p := range d.PartitionStats {
		held += int(p.HighWatermark)
	}
	c.ready(n2, n3)
	testutil.Eventually(t, patience, func() bool { return c.voters() == 3 }, "all three to vote")
	if held == 0 {
		t.Error("the survivor holds no message")
	}
	c.take(n2, "kept", held)
	c.one(3)
	if !n1.Logged("the cluster was recovered from the metadata of one node", "tester") {
		t.Error("the survivor does not log who recovered it")
	}
}

// After a recovery the whole cluster goes down. A former member, whose host was mended, comes up first
// with its old metadata. It is one against two, and holds up neither of them.
func TestFormerMemberHoldsUpNobody(t *testing.T) {
	c := form(t, 3)
	c.stored("kept", 30)
	n1, n2, n3 := c.initial[0], c.initial[1], c.initial[2]
	c.kill(n1, n2, n3)
	if out, err := recovery(t, n1, "n1\n"); err != nil {
		t.Fatalf("recover: %v: %s", err, out)
	}
	c.wipe(n3)
	stored := time.Now().Unix()
	testutil.Eventually(t, patience, func() bool { return time.Now().Unix() > stored }, "the topic to be older than the next start")
	c.start(n1, n3)
	const loss = "leads partitions that existed before"
	testutil.Eventually(t, patience, func() bool { return n3.Logged(loss, `"partitions":2`) }, "the emptied node to say what it lost")
	if n1.Logged(loss) {
		t.Error("a node that has its volume says that its messages are gone")
	}
	c.kill(n1, n3)
	c.launch(n2)
	c.start(n1, n3)
	if got := c.topicNames(n1); got != "kept" {
		t.Errorf("n1 has %q", got)
	}
}

// A cluster was recovered on n1, and went on there. After a power cut all machines start, also the two that were
// lost, a little earlier. What was answered since the recovery is on n1 alone, and it starts.
func TestRecoveredNodeStartsBesideItsFormerCluster(t *testing.T) {
	c := form(t, 3)
	n1, n2, n3 := c.initial[0], c.initial[1], c.initial[2]
	c.kill(n1, n2, n3)
	if out, err := recovery(t, n1, "n1\n"); err != nil {
		t.Fatalf("recover: %v: %s", err, out)
	}
	c.start(n1)
	c.stored("since", 30)
	c.kill(n1)
	c.start(n2, n3)
	c.start(n1)
	c.take(n1, "since", 30)
}

// recovery runs the command on a node's directory, and says what it prints.
func recovery(t *testing.T, n *node, typed string) (string, error) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), testutil.Binary(t), "cluster", "recover", "--node-id", n.ID, "--data-dir", n.Dir, "--by", "tester")
	cmd.Env = append(os.Environ(), n.Env...)
	cmd.Stdin = strings.NewReader(typed)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// A volume that has all the metadata of another cluster is refused before its Raft runs, and
// stays as it is: the text names both clusters and both ways out.
func TestVolumeOfAnotherClusterIsRefused(t *testing.T) {
	c := form(t, 3)
	n := c.followers()[0]
	over := c.stop(n)
	other := c.add() // alone, at an address that no leader of the first cluster calls
	other.ID, other.own = n.ID, []string{"NARAD_CLUSTER_PEERS=", "NARAD_CLUSTER_INITIAL_MEMBERS="}
	c.start(other)
	c.stop(other)
	own := n.Dir
	n.Dir = other.Dir
	before := fileTimes(t, n.Dir)
	began := time.Now()
	c.refused(n, "another cluster", "belongs to cluster", "the peers of its own cluster", "another data directory")
	if took := time.Since(began); took > 10*time.Second {
		t.Errorf("refused after %v", took)
	}
	if after := fileTimes(t, n.Dir); !maps.Equal(before, after) {
		t.Errorf("files were touched: %v, were %v", after, before)
	}
	n.Dir = own
	c.revive(over, n)
	c.one(3)
}

// fileTimes is when each file of a data directory was written last.
func fileTimes(t *testing.T, dir string) map[string]time.Time {
	t.Helper()
	out := map[string]time.Time{}
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		info, err := e.Info()
		if err == nil {
			out[path] = info.ModTime()
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// /readyz says what the log knows: for whom a new cluster waits, and that a node's secret is
// refused. Such a node follows the leader's log, and is not ready all the same.
func TestReadinessSaysWhy(t *testing.T) {
	c := newCluster(t, 3)
	n1, n2, n3 := c.initial[0], c.initial[1], c.initial[2]
	c.launch(n1, n2)
	testutil.Eventually(t, patience, func() bool {
		why := n1.readiness()
		return strings.Contains(why, "some have not responded") && strings.Contains(why, n3.ID)
	}, "the first node to name the third")
	c.start(n3)
	c.ready(n1, n2)
	n := c.followers()[0]
	over := c.stop(n)
	n.own = []string{"NARAD_CLUSTER_SECRET=another"}
	c.launch(n)
	testutil.Eventually(t, patience, func() bool {
		return strings.Contains(n.readiness(), "rejects this node's cluster secret")
	}, "/readyz to say that the secret is refused")
	c.idle(7*time.Second, n)
	if lines := n.LogLines("rejects this node's cluster secret"); len(lines) != 1 {
		t.Errorf("%d lines say that the secret is refused", len(lines))
	}
	c.kill(n)
	n.own = nil
	c.revive(over, n)
}

// readiness is the body of /readyz.
func (n *node) readiness() string {
	resp, err := n.http.Get(n.url + "/readyz")
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	b, _ := io.ReadAll(resp.Body)
	return string(b)
}

// A second process with a copy of a node's volume and its id, at another address, ends before
// it takes part in anything, and names both. The first goes on undisturbed.
func TestCopyOfARunningNodeIsRefused(t *testing.T) {
	c := form(t, 3)
	c.stored("dup", 50)
	lead, orig := c.leader(), c.followers()[0]
	over := c.stop(orig)
	second := c.add()
	if err := os.CopyFS(second.Dir, os.DirFS(orig.Dir)); err != nil {
		t.Fatal(err)
	}
	second.ID = orig.ID
	c.revive(over, orig)
	for range 2 { // as a supervisor does
		c.refused(second, orig.Addr, second.Addr, "copy of the same data directory")
	}
	if inside() { // configured to the letter like the original, whose address it then claims
		addr := second.Addr
		second.Addr, second.own = ":"+apiPort, []string{"NARAD_CLUSTER_ADVERTISE_ADDR=" + orig.addr + ":" + raftPort}
		c.refused(second, orig.Addr, "the same advertised address")
		second.Addr, second.own = addr, nil
	}
	second.ID = "n9"
	c.refused(second, `"n9"`, fmt.Sprintf("%q", orig.ID), "is the data directory of node")
	members, err := lead.client().Members(t.Context(), false)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range members {
		if m.ID == orig.ID && m.Addr != orig.Addr {
			t.Errorf("%s is on record at %s, it runs at %s", m.ID, m.Addr, orig.Addr)
		}
	}
	if !orig.isReady() {
		t.Error("the original is not ready")
	}
	c.take(orig, "dup", 50)
}
