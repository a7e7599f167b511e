package metastore

import (
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/narad-mq/narad/internal/cluster/raftnet"
	narad "github.com/narad-mq/narad/internal/testing/testutil"
)

// A cluster on TLS replicates.
func TestClusterOverTLS(t *testing.T) {
	t.Parallel()
	ca := narad.NewAuthority(t, time.Now().AddDate(0, 1, 0))
	files := &raftnet.TLS{}
	files.CertFile, files.KeyFile, files.CAFile = ca.Files(t, "narad-cluster.local", time.Now().AddDate(0, 1, 0), ca)
	reg := prometheus.NewRegistry()
	c := newCluster(t, 3, func(i int, o *Options) {
		o.TLS = files
		if i == 0 {
			o.Registry = reg
		}
	})
	c.propose(c.follower(), create("t"))
	c.converge()
	if n, err := testutil.GatherAndCount(reg, "narad_raft_tls_cert_not_after_seconds"); err != nil || n != 2 {
		t.Errorf("%d expiry gauges, %v", n, err)
	}
	if d := c.nodes[0].store.Degraded(); d != nil {
		t.Errorf("degraded: %v", d)
	}
}
