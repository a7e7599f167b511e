package sqs

import (
	"flag"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/narad-mq/narad/internal/testing/testutil"
)

const rootPassword = "sqs-suite-root-password"

// TestMain runs more checks at once than there are processors, because most of them wait for a disk or
// a timeout. It ends the shared servers after the last test.
func TestMain(m *testing.M) {
	flag.Parse()
	if f := flag.Lookup("test.parallel"); f.Value.String() == f.DefValue {
		_ = f.Value.Set(strconv.Itoa(2*runtime.GOMAXPROCS(0) + 14)) // a number is valid
	}
	code := m.Run()
	for _, cleanup := range slices.Backward(sharedServers.cleanups) {
		cleanup()
	}
	os.Exit(code)
}

// setup is the configuration of a shared server. Checks that give the same name share it.
type setup struct {
	name    string
	env     []string
	secured bool // security is on, and checks act as the root admin
	single  bool // the check is not run in a cluster
}

// server is a running node, alone or in a cluster.
type server struct {
	url     string
	node    *testutil.Node   // the node that checks call
	nodes   []*testutil.Node // all members, including node
	cluster bool
	secured bool
	rootKey accessKey
}

// each runs a check with the default configuration and security off.
func each(t *testing.T, check func(c *conn)) { eachOn(t, setup{name: "default"}, check) }

// eachSecured runs a check with security on.
func eachSecured(t *testing.T, check func(c *conn)) {
	eachOn(t, setup{name: "secured", secured: true}, check)
}

// eachOn runs a check over both protocols, on one node and in a cluster, as parallel subtests.
func eachOn(t *testing.T, s setup, check func(c *conn)) {
	t.Parallel()
	for _, shape := range []string{"node", "cluster"} {
		cluster := shape == "cluster"
		if cluster && (s.single || !testutil.LongRun() || runtime.GOOS != "linux") { // only Linux has all of 127/8
			continue
		}
		for _, p := range []protocol{protoJSON, protoQuery} {
			t.Run(shape+"/"+string(p), func(t *testing.T) {
				t.Parallel()
				c := connect(t, sharedServer(t, s, cluster), p)
				t.Cleanup(c.logServerErrors)
				check(c)
			})
		}
	}
}

var sharedServers struct {
	byName sync.Map // of *serverSlot
	formed atomic.Int32

	mu       sync.Mutex // guards cleanups
	cleanups []func()
}

type serverSlot struct {
	once   sync.Once
	server *server // nil if it did not start
}

// sharedServer returns the server of a setup. The first check that asks starts it.
func sharedServer(t *testing.T, s setup, cluster bool) *server {
	t.Helper()
	v, _ := sharedServers.byName.LoadOrStore(fmt.Sprint(s.name, cluster), new(serverSlot))
	slot := v.(*serverSlot)
	slot.once.Do(func() { slot.server = startServer(t, s, cluster) })
	if slot.server == nil {
		t.Fatalf("the %s server did not start; the first check that failed says why", s.name)
	}
	return slot.server
}

func startServer(t *testing.T, s setup, cluster bool) *server {
	t.Helper()
	env, password := s.env, ""
	if s.secured {
		env, password = append(securedEnv(), env...), rootPassword
	}
	srv := &server{cluster: cluster, secured: s.secured, rootKey: accessKey{"made-up", "made-up"}}
	t.Cleanup(func() {
		if srv.url == "" {
			for _, n := range srv.nodes {
				t.Log(n.ID, "logged last:", n.LastWords())
			}
		}
	})
	if cluster {
		srv.nodes = testutil.ClusterNodes(outliving{t}, 4, clusterHosts(), env...)
		srv.node = testutil.FormBystander(t, srv.nodes, password)
	} else {
		srv.node = testutil.NewNode(outliving{t}, outliving{t}.TempDir())
		srv.node.Env, srv.nodes = env, []*testutil.Node{srv.node}
		srv.node.Start()
	}
	srv.url = srv.node.URL
	if s.secured {
		root := connect(t, srv, protoJSON)
		root.eventually("the root admin to be let in", func() bool { return root.native("GET /v1/topics", "").status == 200 })
		srv.rootKey = root.newKey(root.user)
	}
	return srv
}

// clusterHosts returns the addresses of a new cluster of up to four nodes. Each process and cluster has its own, in a
// range that no other suite uses.
func clusterHosts() func(i int) string {
	pid, first := os.Getpid(), 4*int(sharedServers.formed.Add(1))
	return func(i int) string { return fmt.Sprintf("127.%d.%d.%d", 252+pid/256%3, pid%256, first+i) }
}

// securedEnv turns security on, with a secret that can seal access keys.
func securedEnv() []string {
	return []string{"NARAD_SECURITY_ENABLED=true", "NARAD_ADMIN_PASSWORD=" + rootPassword, "NARAD_CLUSTER_SECRET=" + testutil.ClusterSecret}
}

// outliving lets the nodes that a check starts run until TestMain ends.
type outliving struct{ testing.TB }

func (outliving) Failed() bool { return false } // the check is over by then, and cannot log

func (outliving) Cleanup(f func()) {
	sharedServers.mu.Lock()
	defer sharedServers.mu.Unlock()
	sharedServers.cleanups = append(sharedServers.cleanups, f)
}

func (o outliving) TempDir() string {
	dir, err := os.MkdirTemp("", "narad-sqs-")
	if err != nil {
		o.Fatal(err)
	}
	o.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

// logServerErrors shows the latest errors of the nodes if the check failed.
func (c *conn) logServerErrors() {
	if !c.Failed() {
		return
	}
	for _, n := range c.server.nodes {
		lines := n.LogLines(`"level":"ERROR"`)
		for _, line := range lines[max(0, len(lines)-3):] {
			c.Log(n.ID, line)
		}
	}
}

// hadElection reports whether the Raft leader may have changed, as it does on a busy machine. The
// cluster formed without an election, because its first node was alone.
func (s *server) hadElection() bool {
	return s.cluster && slices.ContainsFunc(s.nodes, func(n *testutil.Node) bool { return n.Logged("starting election") })
}

// hadSlowLeader reports whether a partition leader has failed to respond in time to the node's consume.
func (s *server) hadSlowLeader() bool {
	return s.cluster && s.node.Logged("consume failed at the partition leader", "deadline exceeded")
}
