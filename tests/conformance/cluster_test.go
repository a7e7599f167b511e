package conformance

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/testing/testutil"
)

// clusterPatience is what one step of a cluster gets on a busy machine.
const clusterPatience = testutil.ClusterPatience

// crews counts the clusters of this process.
var crews atomic.Int32

// crew is the nodes of one cluster.
type crew struct {
	p     *probe
	nodes []*testutil.Node
}

// newCrew prepares a cluster of size nodes; none runs yet. env is added to the environment of every node. tb is what the nodes end with.
func (p *probe) newCrew(size int, tb testing.TB, env ...string) *crew {
	p.Helper()
	return &crew{p: p, nodes: clusterNodes(size, tb, env...)}
}

func clusterNodes(size int, tb testing.TB, env ...string) []*testutil.Node {
	number := crews.Add(1)
	addr := func(i int) string { return fmt.Sprintf("127.%d.%d.%d", 192+os.Getpid()%60, number, i+1) }
	env = append([]string{"NARAD_CLUSTER_SECRET=a phrase"}, env...) // too weak to seal (REM-7, KEY-5), unless env has another
	return testutil.ClusterNodes(tb, size, addr, env...)
}

// launch starts nodes; they may not be ready yet.
func (c *crew) launch(nodes ...*testutil.Node) {
	c.p.Helper()
	for _, n := range nodes {
		if !n.Launch() {
			c.p.Fatalf("%s exited with code %d: %s", n.ID, n.ExitCode(), n.LastWords())
		}
	}
}

// start starts nodes and waits until they are ready.
func (c *crew) start(nodes ...*testutil.Node) {
	c.p.Helper()
	testutil.StartNodes(c.p, nodes...)
}

// member is an entry of GET /v1/cluster/members.
type member struct {
	ID, Status, Zone string
	Voter, Leader    bool
}

// members is the listing of one node.
func (p *probe) members(s *server) []member {
	p.Helper()
	var list struct{ Members []member }
	p.ask(s, "GET /v1/cluster/members", "").wants(200, &list)
	return list.Members
}

// listed waits until a node shows all these members alive.
func (p *probe) listed(s *server, ids ...string) {
	p.Helper()
	testutil.Eventually(p, clusterPatience, func() bool {
		members := p.members(s)
		return !slices.ContainsFunc(ids, func(id string) bool {
			return !slices.ContainsFunc(members, func(m member) bool { return m.ID == id && m.Status == "alive" })
		})
	}, fmt.Sprint(ids, " to be members"))
}

// formBystander is a node that owns no partition of the checks' topics and does not lead:
// everything it answers, it has from others.
func (p *probe) formBystander(tb testing.TB, env ...string) (s *server) {
	p.Helper()
	nodes := clusterNodes(4, tb, env...)
	if slices.Contains(env, secure()[0]) {
		s = p.asRoot(testutil.FormBystander(p, nodes, rootPassword), rootPassword)
	} else {
		s = reach(testutil.FormBystander(p, nodes, ""))
	}
	s.mates = nodes
	return s
}

// tooFewToShrink is a node to ask and a voter that must not leave. The bystander's cluster will not do:
// its fourth member gets a vote while the checks run.
func (p *probe) tooFewToShrink() (ask *server, voter string) {
	p.Helper()
	if !p.suite.cluster {
		return p.secured(), leaderID(p)
	}
	c := p.newCrew(3, p)
	c.start(c.nodes...)
	p.listed(reach(c.nodes[0]), "n1", "n2", "n3")
	for i, m := range p.members(reach(c.nodes[0])) {
		if m.Leader {
			ask, voter = reach(c.nodes[(i+1)%3]), m.ID
			ask.mates = c.nodes
			return ask, voter
		}
	}
	p.Fatal("no member leads")
	return nil, ""
}

// moved reports, of a change that was refused and did nothing, that the leadership has moved
// since the cluster was formed: a busy machine does that, and then the change is to be
// asked for again.
func (s *server) moved(ctx context.Context, a *answer) bool {
	if s.mates == nil || a.status != 503 || !strings.Contains(a.body, `"control_plane_unavailable"`) {
		return false
	}
	for range 25 {
		select {
		case <-ctx.Done():
			return false
		case <-time.After(200 * time.Millisecond):
		}
		elections := 0
		for _, n := range s.mates {
			elections += len(n.LogLines("starting election"))
		}
		if elections > 0 { // the one that formed it is not of this kind: the leader was alone
			return true
		}
	}
	return false
}

// aside fails a check whose node was no bystander after all.
func (p *probe) aside(s *server) {
	p.Helper()
	for _, m := range p.members(s) {
		if m.Leader && m.ID == s.node.ID {
			p.Errorf("%s, which the checks ask, leads", m.ID)
		}
	}
	p.newTopic(s) // the checks of access keys create none
	names, _ := p.listAll(s)
	seen := 0
	for _, name := range names {
		if strings.HasPrefix(name, "ballast") {
			continue
		}
		var d struct {
			Partitions int
			Stats      []stats `json:"partition_stats"`
		}
		p.ask(s, "GET /v1/topics/"+name, "").wants(200, &d)
		for _, st := range d.Stats {
			if d.Partitions > 3 {
				break
			}
			if seen++; st.Owner == s.node.ID {
				p.Errorf("%s, which the checks ask, owns partition %d of %s", st.Owner, st.Index, name)
			}
		}
	}
	if seen == 0 && everything() {
		p.Error("no topic is left to look at")
	}
}

// scenario is checks that need a cluster in a state of its own: run takes one there, and
// shows each of the ids on the way.
type scenario struct {
	ids []string
	run func(p *probe)
}

// scenarios are all of them by name.
var scenarios = map[string]scenario{"lost": lostOwner}

// clusterOnly are the ids that only a cluster shows.
func clusterOnly() map[string]check {
	all := maps.Clone(clusterChecks)
	for _, s := range scenarios {
		for _, id := range s.ids {
			all[id] = nil
		}
	}
	return all
}

// play runs a scenario.
func (s *suite) play(t *testing.T, name string) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		p := &probe{T: t, suite: s, id: name}
		scenarios[name].run(p)
		for _, id := range scenarios[name].ids {
			if everything() && s.result(id) == "" {
				t.Errorf("the scenario does not show %s", id)
			}
		}
	})
}

// everything reports that no test was picked by name.
func everything() bool { return flag.Lookup("test.run").Value.String() == "" }

// show runs one check of a scenario. What comes after it does not depend on it.
func (p *probe) show(id string, c check) {
	p.Helper()
	p.Run(id, func(t *testing.T) {
		q := &probe{T: t, suite: p.suite, id: id}
		t.Cleanup(q.record)
		c(q)
	})
}
