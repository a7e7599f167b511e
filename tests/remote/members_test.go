package remote

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// setting is the value that a node is started with.
func setting(n *testutil.Node, name string) (value string) {
	for _, e := range n.Env {
		if v, ok := strings.CutPrefix(e, name+"="); ok {
			value = v
		}
	}
	return value
}

// withoutTopics is three nodes that know a remote and own nothing, and a client of each.
func withoutTopics(t *testing.T) (*pair, []*client.Client) {
	t.Helper()
	p := &pair{t: t, target: launch(t, 1)}
	p.url = p.target.urls[0]
	p.source = launch(t, 3, "NARAD_REMOTES_ALLOW_ADDRESSES=127.0.0.0/8", "NARAD_REMOTES_ALLOWED_HOSTS=127.0.0.1",
		"NARAD_REMOTES_ALLOWED_PORTS="+p.url[strings.LastIndex(p.url, ":")+1:])
	p.target.open(t)
	must(p.target.CreateUser(t.Context(), "replicator", password, client.Grant{Action: client.ActionProduce, Patterns: []string{topic}}))(t)
	var each []*client.Client
	for _, n := range p.source.nodes {
		testutil.Eventually(t, patience, n.Ready, n.ID+" to become ready")
		each = append(each, n.Client(client.WithBasicAuth("admin", password)))
	}
	p.source.Client = each[0]
	p.addRemote()
	return p, each
}

// n3 comes back with its Raft where nobody dials it. Both others are asked, so one that does not lead.
func TestREM2ADeletedRemoteLingersOnAMemberThatIsBehind(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	p, each := withoutTopics(t)
	n3 := p.source.nodes[2]
	lingers := func(want string) {
		t.Helper()
		for _, c := range each[:2] {
			until(t, func() error {
				list, err := c.Remotes(t.Context())
				if err == nil && (fmt.Sprint(list.Lingering) != want || len(list.Remotes)+len(list.NotAnswering) > 0) {
					return fmt.Errorf("%+v, want %s to linger, and all to answer", list, want)
				}
				return err
			})
		}
	}
	n3.Stop()
	until(t, func() error { return each[0].DeleteRemote(t.Context(), west, false) })
	env := n3.Env
	n3.Env = append(slices.Clip(env), "NARAD_CLUSTER_ADDR="+strings.Replace(n3.Addr, ":7952", ":7954", 1))
	if !n3.Launch() {
		t.Fatal(n3.LastWords())
	}
	lingers("[{west [n3]}]")
	n3.Kill()
	n3.Env = env
	n3.Start()
	lingers("[]")
}

// The test plays the member: it reports the entry types of 3.1, and serves no question about remotes.
func TestREM7EveryNodeNamesAMemberOfAnOldRelease(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	p, each := withoutTopics(t)
	ctx, clk, log := t.Context(), clock.Real(), telemetry.Discard()
	secret := []byte(setting(p.source.nodes[0], "NARAD_CLUSTER_SECRET"))
	server := must(noderpc.Listen(noderpc.ServerOptions{Addr: "127.0.0.1:0", Secret: secret, Clock: clk, Logger: log}))(t)
	defer server.Close()
	server.Ready()
	rpc := must(noderpc.NewClient(noderpc.ClientOptions{Secret: secret, Clock: clk, Logger: log}))(t)
	defer rpc.Close()
	old := peer.NewClient(peer.Options{RPC: rpc, Self: "old", Clock: clk, Logger: log})
	beats := func() bool {
		return slices.ContainsFunc(p.source.nodes, func(n *testutil.Node) bool {
			return old.Register(ctx, n.Addr, peer.MemberReport{ID: "old", APIAddr: server.Addr(), RaftAddr: "127.0.0.1:1", Build: "3.1.0", EntryTypes: 32}) == nil
		})
	}
	settings := client.RemoteSettings{URL: p.url, Username: "replicator", Password: password}
	for _, c := range each {
		testutil.Eventually(t, patience, func() bool {
			v, err := c.TestRemote(ctx, west, topic, "")
			return beats() && err == nil && v.Class == "old_release"
		}, "a test to fail for the old member")
		if r := must(c.DescribeRemote(ctx, west))(t); r.Nodes[3].Node != "old" || r.Nodes[3].LastError != "old_release" {
			t.Errorf("%+v, want the old member to be told of", r.Nodes)
		}
		_, create := c.CreateRemote(ctx, "north", settings)
		_, update := c.UpdateRemote(ctx, west, settings)
		for i, err := range []error{create, update, c.DeleteRemote(ctx, west, true)} {
			if e, ok := errors.AsType[*client.Error](err); !ok || e.Status != 412 || e.Code != "old_release" || !strings.Contains(e.Message, `"old"`) {
				t.Errorf("write %d: %v, want 412 old_release that names the member", i, err)
			}
		}
	}
}
