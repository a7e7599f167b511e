package remote

import (
	"errors"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// conflicts holds an error to a 409 that says something.
func conflicts(t testing.TB, err error, says string) {
	t.Helper()
	if e, ok := errors.AsType[*client.Error](err); !ok || e.Status != 409 || !strings.Contains(e.Message, says) {
		t.Fatalf("%v, want 409 with %q", err, says)
	}
}

func TestRC5OneTargetUnderTwoAddresses(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	p := newPair(t, 1)
	port := func(s string) string { return must(url.Parse(s))(t).Port() }
	p.source.restart(t, "NARAD_REMOTES_ALLOWED_PORTS="+port(p.url)+","+port(p.target.urls[0]))
	must(p.source.CreateRemote(t.Context(), "alias", client.RemoteSettings{URL: p.target.urls[0], Username: "replicator", Password: password}))(t)
	attach := func(dry bool) error {
		_, err := p.source.AttachRemote(t.Context(), topic, "again", client.AttachRemote{Remote: "alias", DryRun: dry})
		return err
	}
	p.attach(1)
	conflicts(t, attach(true), `"orders-west" sends to topic "orders" of that cluster already`)
	conflicts(t, attach(false), `"orders-west" sends to topic "orders" of that cluster already`)
	must(p.source.ResumeChild(t.Context(), topic, child, false))(t) // it is not its own double

	must(0, p.target.DeleteTopic(t.Context(), topic))(t)
	p.target.create(t)
	must(0, attach(false))(t)
	_, err := p.source.ResumeChild(t.Context(), topic, child, true)
	conflicts(t, err, `"again" sends to topic "orders" of that cluster already`)
}

func TestRC12ATargetThatIsGoneHasNothing(t *testing.T) {
	t.Parallel()
	p := newPair(t, 1)
	refused := func(class string) {
		t.Helper()
		conflicts(t, p.source.DeleteTopic(t.Context(), topic), class)
		conflicts(t, p.source.Detach(t.Context(), topic, child), class)
	}
	down := func(x *exchange) { x.refuse(503, "down") }
	p.attach(1)
	p.produce("a")
	p.await("running", 0)
	must(0, p.target.DeleteTopic(t.Context(), topic))(t)
	refused("target_missing") // before the link has noticed
	p.target.create(t)
	refused("target_replaced")

	must(p.source.UpdateRemote(t.Context(), west, client.RemoteSettings{Limits: client.RemoteLimits{MaxInFlight: 9}}))(t) // brings its check forward
	p.await("target_replaced", 0)
	p.narad("topic wait orders orders-west --lag-zero", 2, "target_replaced")

	// Silence keeps the parent, whatever the link remembers, but no link.
	must(p.source.PauseChild(t.Context(), topic, child, ""))(t)
	p.await("paused", 0)
	p.link(down)
	conflicts(t, p.source.DeleteTopic(t.Context(), topic), "unavailable")
	must(0, p.source.Detach(t.Context(), topic, child))(t)
}

// offline runs a command on the data directory of a node that is stopped, and returns what it prints.
func offline(t *testing.T, n *testutil.Node, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), testutil.Binary(t), append(args, "--node-id", "n1", "--data-dir", n.Dir)...)
	cmd.Env = slices.Concat(os.Environ(), n.Env, []string{"NARAD_CLUSTER_ADDR=127.0.0.1:0"})
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return string(out)
}

// backup returns the file of a backup of the region.
func (r *region) backup(t *testing.T) string {
	file := filepath.Join(t.TempDir(), "b.narad")
	(&pair{t: t, source: r}).narad("backup "+file, 0, "")
	return file
}

// restoreTarget puts a cluster that is made of a backup in the place of the target.
func (p *pair) restoreTarget(t *testing.T, file string) {
	n := testutil.NewNode(t, t.TempDir())
	n.Env = p.target.nodes[0].Env
	p.target.nodes[0].Kill()
	offline(t, n, "restore", file)
	n.Start()
	p.target.nodes[0], p.target.urls[0] = n, n.URL
	p.target.open(t)
}

func TestRC30ARestoredTopicIsAnotherTarget(t *testing.T) {
	t.Parallel()
	p := newPair(t, 1)
	must(p.source.CreateUser(t.Context(), "replicator", password, client.Grant{Action: client.ActionProduce, Patterns: []string{topic}}))(t)
	seed := p.source.backup(t)
	p.restoreTarget(t, seed)
	p.attach(1) // it is not the source
	p.produce("lost")
	p.await("running", 0)

	p.restoreTarget(t, seed)
	conflicts(t, p.source.DeleteTopic(t.Context(), topic), "target_replaced")
	_, err := p.source.ResumeChild(t.Context(), topic, child, false)
	conflicts(t, err, "target_replaced")
	must(p.source.ResumeChild(t.Context(), topic, child, true))(t)
	p.produce("sent")
	p.arrived("sent")

	p.target.restart(t)
	must(0, p.source.DeleteTopic(t.Context(), topic))(t)
}

// A copy of the volume is recovered as the original would be, and has the same origins.
func TestORG5ARecoveredClusterSendsNothingUntilResumed(t *testing.T) {
	t.Parallel()
	p := newPair(t, 1)
	p.attach(1)
	n := p.source.nodes[0]
	n.Addr = strings.TrimPrefix(n.URL, "http://")
	n.Stop()
	said := offline(t, n, "cluster", "recover", "--yes")
	n.Start()
	p.produce("drill")
	to := must(p.source.DescribeTopic(t.Context(), child))(t).Remote
	if !to.Paused || to.PauseReason == "" || !strings.Contains(said, to.PauseReason) {
		t.Fatalf("%+v, want it paused for a reason that is in %q", to, said)
	}
	p.await("paused", 1)
	if n := p.target.end(t); n != 0 {
		t.Errorf("the target has %d messages, want none", n)
	}
}

// The address comes to lead to a restored copy between two checks.
func TestRC30ARestoredCopyTakesNoBatchOfItsOriginal(t *testing.T) {
	t.Parallel()
	p := newPair(t, 1)
	p.attach(1)
	p.produce("a")
	p.await("running", 0)
	p.restoreTarget(t, p.target.backup(t))
	p.produce("b")
	testutil.Eventually(t, patience, func() bool {
		c := must(p.source.Children(t.Context(), topic))(t).Children[0]
		return c.State == "target_replaced" || c.LagComplete && c.LagMessages == 0
	}, "the batch to be answered")
	if n := p.target.end(t); n != 1 {
		t.Fatalf("the copy has %d messages, want the one of the backup", n)
	}
}
