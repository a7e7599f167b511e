package cluster

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// offline runs a command on a node's machine, with its settings, and returns what it printed.
func (n *node) offline(args ...string) (string, error) {
	argv := append(append(append([]string{}, n.Wrap...), testutil.Binary(n.c.t)), args...)
	cmd := exec.Command(argv[0], append(argv[1:], "--addr", n.Addr, "--node-id", n.ID, "--data-dir", n.Dir)...)
	cmd.Env = append(os.Environ(), n.c.environment(n)...)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// says runs a command offline that has to print a text, and to succeed or not.
func (n *node) says(ok bool, text string, args ...string) {
	n.c.t.Helper()
	if out, err := n.offline(args...); (err == nil) != ok || !strings.Contains(out, text) {
		n.c.t.Fatalf("%s: %v: %v, want %q in\n%s", n.ID, args, err, text, out)
	}
}

// finds is says for "server check", to which peers on a busy machine may be silent at first.
func (n *node) finds(ok bool, text string) {
	n.c.t.Helper()
	testutil.Eventually(n.c.t, patience, func() bool {
		out, err := n.offline("server", "check")
		return (err == nil) == ok && strings.Contains(out, text)
	}, "server check to say "+text)
}

func (n *node) backUp(args ...string) (file string) {
	t := n.c.t
	t.Helper()
	file = filepath.Join(t.TempDir(), "backup")
	out, err := exec.Command(testutil.Binary(t), append([]string{"backup", file, "--server", n.url}, args...)...).CombinedOutput()
	if t.Logf("%s", out); err != nil {
		t.Fatal(err)
	}
	return file
}

// beside prepares another cluster with the same secret and node ids.
func (c *cluster) beside(size int) *cluster {
	other := &cluster{t: c.t, number: int(clusters.Add(1))}
	for range size {
		other.initial = append(other.initial, other.add())
	}
	return other
}

// flood produces through every node until stop; answered are the payloads with a 202 so far.
func (c *cluster) flood(topics ...string) (answered func() map[string]bool, stop func()) {
	var mu sync.Mutex
	var over atomic.Bool
	var producers sync.WaitGroup
	got := map[string]bool{}
	for _, n := range c.living() {
		cl := n.client()
		producers.Go(func() {
			for i := 0; !over.Load(); i++ {
				payload, all := fmt.Sprint(n.ID, "-", i), true
				for _, topic := range topics {
					all = all && cl.Produce(c.t.Context(), topic, client.Message{Payload: []byte(payload)}) == nil
				}
				if mu.Lock(); all {
					got[payload] = true
				}
				mu.Unlock()
			}
		})
	}
	stop = func() { over.Store(true); producers.Wait() }
	c.t.Cleanup(stop)
	return func() map[string]bool { mu.Lock(); defer mu.Unlock(); return maps.Clone(got) }, stop
}

// delivers waits until a node has handed out the payloads of a topic.
func (n *node) delivers(topic string, payloads map[string]bool) {
	t, cl, missing := n.c.t, n.client(), maps.Clone(payloads)
	t.Helper()
	testutil.Eventually(t, patience, func() bool {
		ds, _ := cl.Receive(t.Context(), topic, client.ReceiveOptions{Wait: time.Second, Max: 100})
		var handles []string
		for _, d := range ds {
			delete(missing, string(d.Payload))
			handles = append(handles, d.Handle)
		}
		_, _ = cl.AckBatch(t.Context(), topic, handles)
		return len(missing) == 0
	}, "every message of "+topic)
}

func TestBAK2BackupUnderLoadRestoredBesideItsOriginal(t *testing.T) {
	c := form(t, 3)
	for _, in := range []client.CreateTopic{{Name: "plain"}, {Name: "copied", Replicas: 3}, {Name: "child", Parent: "plain", Replicas: 2}} {
		if _, err := c.nodes[0].client().CreateTopic(t.Context(), in); err != nil {
			t.Fatal(err)
		}
	}
	c.agree()
	answered, stop := c.flood("plain", "copied")
	testutil.Eventually(t, patience, func() bool { return len(answered()) > 300 }, "a load")
	before := answered()
	file := c.followers()[0].backUp()
	stop()

	to := c.beside(4)
	to.nodes[0].says(false, "needs --token", "restore", file)
	for _, n := range to.nodes {
		n.says(true, "of the new cluster", "restore", file, "--token", "drill")
	}
	to.start(to.nodes...)
	for i := range 30 { // at offsets that the original has given to others
		payload := fmt.Sprint("after-", i)
		before[payload] = true
		for _, topic := range []string{"plain", "copied"} {
			cl := to.nodes[i%4].client()
			testutil.Eventually(t, patience, func() bool { return cl.Produce(t.Context(), topic, client.Message{Payload: []byte(payload)}) == nil }, "a produce")
		}
	}
	to.nodes[0].delivers("plain", before)
	to.nodes[1].delivers("child", before)
	lost := to.nodes[3]
	to.kill(lost)
	to.nodes[2].delivers("copied", before)

	lost.finds(true, "agrees with that of")
	lost.own = []string{"NARAD_CLUSTER_SECRET=another"}
	lost.finds(false, "has a different NARAD_CLUSTER_SECRET")
	lost.own, lost.Dir = nil, t.TempDir()
	lost.says(false, "before you start any of them", "restore", file, "--token", "drill")
	to.start(lost) // it is sent the metadata that no log has
	if _, err := lost.client().Schemas(t.Context(), "plain"); err != nil {
		t.Error(err)
	}

	// A restored volume in the place of an original one (BAK-6).
	to.kill(to.nodes...)
	mistaken := c.nodes[0]
	c.kill(mistaken)
	mistaken.Dir = to.nodes[0].Dir
	mistaken.finds(false, "belongs to cluster")
	mistaken.Launch()
	testutil.Eventually(t, patience, func() bool { return mistaken.Logged("another cluster") }, "the restored node to be refused")
	if mistaken.isReady() {
		t.Errorf("the original took a restored node: %s", mistaken.LastWords())
	}
	c.nodes[1].delivers("copied", answered())
}

// The backup begins before the partitions of the lost member have other leaders.
func TestBAK3BackupWithoutALostMemberRestoredOnOneNode(t *testing.T) {
	c := form(t, 3)
	if _, err := c.nodes[0].client().CreateTopic(t.Context(), client.CreateTopic{Name: "copied", Replicas: 3}); err != nil {
		t.Fatal(err)
	}
	c.agree()
	answered, stop := c.flood("copied")
	testutil.Eventually(t, patience, func() bool { return len(answered()) > 100 }, "a load")
	stop()
	lost := c.followers()[0]
	c.kill(lost)
	file := c.leader().backUp("--without", lost.ID)

	alone := c.beside(1).nodes[0]
	alone.own = []string{"NARAD_CLUSTER_PEERS="}
	alone.says(false, "--fewer-replicas; nothing was written", "restore", file)
	alone.says(true, "LEFT OUT", "restore", file, "--fewer-replicas")
	alone.c.start(alone)
	alone.c.revive(alone.c.kill(alone), alone)
	alone.delivers("copied", answered())
}

// No commit succeeds while a directory has the name under which the first segment is made.
func TestBAK2BackupHasWhatWaitsInTheWALs(t *testing.T) {
	c := form(t, 3)
	if _, err := c.nodes[0].client().CreateTopic(t.Context(), client.CreateTopic{Name: "plain"}); err != nil {
		t.Fatal(err)
	}
	c.agree()
	answered := map[string]bool{}
	for p, n := range c.owners("plain") {
		if err := os.MkdirAll(fmt.Sprintf("%s/topics/plain/p%05d/%020d.log.tmp/x", n.Dir, p, 0), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range []int{0, 1, 2, 2, 2, 2, 2} { // the last has more than a page
		batch := make([]client.Message, 1000)
		for i := range batch {
			batch[i].Payload = fmt.Append(nil, "m", len(answered))
			answered[string(batch[i].Payload)] = true
		}
		if err := c.nodes[n].client().ProduceBatch(t.Context(), "plain", batch); err != nil {
			t.Fatal(err)
		}
	}
	file := c.nodes[0].backUp()
	alone := c.beside(1).nodes[0]
	alone.own = []string{"NARAD_CLUSTER_PEERS="}
	alone.says(true, " 0 in partitions, 7000 accepted but not yet committed", "restore", file)
	alone.c.start(alone)
	alone.delivers("plain", answered)
}
