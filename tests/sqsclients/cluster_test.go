package sqsclients

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws/ratelimit"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/service/sqs"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// cluster is three secured nodes whose queues have three replicas.
type cluster struct {
	server
	nodes       []*testutil.Node
	connections atomic.Int64
}

func startCluster(t *testing.T) *cluster {
	t.Helper()
	if runtime.GOOS != "linux" {
		t.Skip("gives every node a loopback address of its own: Linux only")
	}
	host := func(i int) string { return fmt.Sprintf("127.63.%d.%d", os.Getpid()%256, i) }
	peers := fmt.Sprintf("n1@%s:7943,n2@%s:7943,n3@%s:7943", host(1), host(2), host(3))
	c := &cluster{}
	var urls []string
	for i := 1; i <= 3; i++ {
		n := testutil.NewNode(t, t.TempDir())
		n.ID, n.Addr = fmt.Sprint("n", i), host(i)+":7942"
		n.Env = append(slices.Clone(securedEnv), "NARAD_CLUSTER_ADDR="+host(i)+":7943", "NARAD_CLUSTER_PEERS="+peers,
			"NARAD_CLUSTER_INITIAL_MEMBERS=n1,n2,n3", "NARAD_SECURITY_ALLOW_PLAINTEXT_RAFT=true", "NARAD_TOPIC_DEFAULT_REPLICAS=3")
		if !n.Launch() {
			t.Fatalf("%s did not start: %s", n.ID, n.LastWords())
		}
		c.nodes, urls = append(c.nodes, n), append(urls, n.URL)
	}
	for _, n := range c.nodes {
		testutil.Eventually(t, stepTimeout, n.Ready, n.ID+" to become ready")
	}
	c.server = addUser(t, c.nodes[0])
	var err error
	c.admin, err = client.New(strings.Join(urls, ","), client.WithBasicAuth("admin", adminPassword))
	check(t, err)
	t.Cleanup(c.admin.Close)
	return c
}

// dial does the job of a TCP load balancer without health checks: it connects to the next node that listens.
func (c *cluster) dial(ctx context.Context, network, _ string) (conn net.Conn, err error) {
	next := int(c.connections.Add(1))
	for i := range c.nodes {
		if conn, err = new(net.Dialer).DialContext(ctx, network, c.nodes[(next+i)%len(c.nodes)].Addr); err == nil {
			break
		}
	}
	return conn, err
}

// balancedSDK returns a client that sends each request to another node. It retries only what the SDK retries
// by default, but for longer than a failover takes.
func (c *cluster) balancedSDK() *sqs.Client {
	return c.sdk(func(o *sqs.Options) {
		o.HTTPClient = &http.Client{Transport: &http.Transport{DialContext: c.dial, DisableKeepAlives: true}}
		o.Retryer = retry.NewStandard(func(o *retry.StandardOptions) {
			o.MaxAttempts, o.MaxBackoff, o.RateLimiter = 1000, 500*time.Millisecond, ratelimit.None
		})
	})
}

// awaitInSync waits until every partition has three in-sync replicas, and returns the placements.
func (c *cluster) awaitInSync(t *testing.T) (placements []client.Placement) {
	t.Helper()
	testutil.Eventually(t, stepTimeout, func() bool {
		var err error
		placements, err = c.admin.Placements(t.Context())
		return err == nil && len(placements) > 0 &&
			!slices.ContainsFunc(placements, func(p client.Placement) bool { return p.Leader == "" || len(p.InSync) < 3 })
	}, "three in-sync replicas of every partition")
	return placements
}

// leaderOf returns the node that leads the first partition of a queue.
func (c *cluster) leaderOf(t *testing.T, queue string) *testutil.Node {
	t.Helper()
	for _, p := range c.awaitInSync(t) {
		if p.Topic == queue {
			return c.nodes[slices.IndexFunc(c.nodes, func(n *testutil.Node) bool { return n.ID == p.Leader })]
		}
	}
	t.Fatalf("%s has no partitions", queue)
	return nil
}
