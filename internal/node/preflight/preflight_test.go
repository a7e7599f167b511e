package preflight

import (
	"crypto/x509"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/config"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/cluster/raftnet"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/storage/identity"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

func sound(t *testing.T) Options {
	cfg := config.Default()
	cfg.HTTP.Addr, cfg.Cluster.Addr, cfg.Cluster.NodeID, cfg.Storage.DataDir = "127.0.0.1:0", "127.0.0.1:0", "n1", t.TempDir()
	return Options{Config: cfg, FS: disk.OS{}, Clock: clock.Real()}
}

func has(findings []Finding, want Finding) bool {
	return slices.ContainsFunc(findings, func(f Finding) bool {
		return f.Status == want.Status && strings.HasPrefix(f.Area, want.Area) && strings.Contains(f.Text, want.Text)
	})
}

func TestCHK1LeavesNothingBehind(t *testing.T) {
	o := sound(t)
	parent := o.Config.Storage.DataDir
	for _, dir := range []string{parent, filepath.Join(parent, "not", "yet")} {
		o.Config.Storage.DataDir = dir
		findings := Check(t.Context(), o)
		if left, err := os.ReadDir(parent); has(findings, Finding{Status: Fail}) || len(left) > 0 || err != nil {
			t.Errorf("found %v, left %v, %v", findings, left, err)
		}
	}
}

func TestCHK1AnAdminPasswordThatSeedsNobody(t *testing.T) {
	o := sound(t)
	for length, warned := range map[int]bool{0: false, 72: false, 73: true} {
		o.AdminPassword = strings.Repeat("x", length)
		if found := Check(t.Context(), o); has(found, Finding{Warn, "settings", "NARAD_ADMIN_PASSWORD"}) != warned {
			t.Errorf("%d bytes: %v", length, found)
		}
	}
}

func TestCHK2Findings(t *testing.T) {
	tcp, err := net.Listen("tcp", "127.0.0.1:0")
	udp, err2 := net.ListenPacket("udp", "127.0.0.1:0")
	ok := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	ok(errors.Join(err, err2))
	defer tcp.Close()
	defer udp.Close()
	type change func(*config.Config)
	soon, late := time.Now().Add(24*time.Hour), time.Now().AddDate(0, 0, 60)
	ca := testutil.NewAuthority(t, late)
	api := func(end time.Time) change {
		return func(c *config.Config) { c.HTTP.TLSCertFile, c.HTTP.TLSKeyFile, _ = ca.Files(t, "q.test", end) }
	}
	raft := func(name string, signer, trusted testutil.Authority) change {
		return func(c *config.Config) {
			c.Security.ClusterTLSCertFile, c.Security.ClusterTLSKeyFile, _ = signer.Files(t, name, late)
			_, _, c.Security.ClusterTLSCAFile = trusted.Files(t, name, late, trusted)
		}
	}
	file := func(name string) change {
		return func(c *config.Config) {
			name := filepath.Join(c.Storage.DataDir, name)
			ok(errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, nil, 0o600), os.Chtimes(name, soon, soon)))
		}
	}
	brief := testutil.NewAuthority(t, soon)
	for want, change := range map[Finding]change{
		{Fail, "settings", "log.level"}:        func(c *config.Config) { c.Log.Level = "loud" },
		{Fail, "ports", "change cluster.addr"}: func(c *config.Config) { c.Cluster.Addr = tcp.Addr().String() },
		{Fail, "ports", "listen udp"}:          func(c *config.Config) { c.HTTP.Addr = udp.LocalAddr().String() },
		{Fail, "volume", "cannot write"}:       func(c *config.Config) { file("f")(c); c.Storage.DataDir += "/f" },
		{Fail, "volume", `of node "n2"`}:       func(c *config.Config) { ok(identity.Identity{Node: "n2"}.Save(disk.OS{}, c.Storage.DataDir)) },
		{Fail, "volume", "did not finish"}:     file("restored"),
		{Warn, "volume", "free space"}:         func(c *config.Config) { c.Storage.ReserveBytes = 1 << 60 },
		{Warn, "limits", ""}:                   func(c *config.Config) { c.HTTP.MaxConnections = 1<<31 - 1 },
		{Warn, "clock", "last wrote"}:          file("metastore/fsm.db"),

		{OK, "certificates", "q.test"}:                    api(late),
		{Warn, "certificates", "expires"}:                 api(soon),
		{Fail, "certificates", "expired"}:                 api(time.Now().Add(-time.Minute)),
		{Fail, "certificates", "does not match"}:          func(c *config.Config) { api(late)(c); _, c.HTTP.TLSKeyFile, _ = ca.Files(t, "x", late) },
		{OK, "certificates", "narad-cluster.local"}:       raft("narad-cluster.local", ca, ca),
		{Warn, "certificates", "the CA of"}:               raft("narad-cluster.local", brief, brief),
		{Fail, "certificates", "unknown authority"}:       raft("narad-cluster.local", ca, brief),
		{Fail, "certificates", "not narad-cluster.local"}: raft("q.test", ca, ca),
	} {
		o := sound(t)
		change(&o.Config)
		if got := Check(t.Context(), o); !has(got, want) {
			t.Errorf("no %v in %v", want, got)
		}
	}
}

func TestCHK3OneWrongPeerKeepsNoNodeDown(t *testing.T) {
	cluster, silent := model.NewID(), errors.New("silent")
	for _, c := range []struct {
		peers []peerResponse
		want  Finding
	}{
		{[]peerResponse{{rpc: silent, raft: silent}}, Finding{Warn, "", "start it"}},
		{[]peerResponse{{rpc: silent}}, Finding{Warn, "", "udp"}},
		{[]peerResponse{{raft: silent}}, Finding{Warn, "", "raft port"}},
		{[]peerResponse{{rpc: noderpc.ErrProof}, {rpc: silent}}, Finding{Fail, "", "SECRET"}},
		{[]peerResponse{{rpc: noderpc.ErrProof}, {}}, Finding{Warn, "", "SECRET"}},
		{[]peerResponse{{raft: raftnet.ErrHandshake}}, Finding{Fail, "", "the same CA"}},
		{[]peerResponse{{status: peer.NodeStatus{RaftTLS: true}}}, Finding{Fail, "", "this node has none"}},
		{[]peerResponse{{status: peer.NodeStatus{Node: "n9"}}}, Finding{Fail, "", "is node n9"}},
		{[]peerResponse{{status: peer.NodeStatus{Cluster: model.NewID()}}}, Finding{Fail, "", "belongs to cluster"}},
		{[]peerResponse{{status: peer.NodeStatus{Cluster: model.NewID(), FormerClusters: []model.ID{cluster}}}}, Finding{OK, "", "responds"}},
		{[]peerResponse{{skew: skewWarn + 1}}, Finding{Warn, "", "NTP"}},
	} {
		k := checker{Options: sound(t), cluster: cluster, peers: c.peers}
		k.judgePeers()
		if k.clocks(); !has(k.findings, c.want) {
			t.Errorf("found %v, want %v", k.findings, c.want)
		}
	}
}

func TestCHK2TheCertificateOfTheAPIIsForServers(t *testing.T) {
	end := time.Now().AddDate(0, 0, 60)
	ca := testutil.NewAuthority(t, end)
	for _, c := range []struct {
		usage []x509.ExtKeyUsage
		want  Status
	}{
		{[]x509.ExtKeyUsage{}, OK},
		{[]x509.ExtKeyUsage{x509.ExtKeyUsageAny}, OK},
		{[]x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}, Fail},
	} {
		k := checker{Options: sound(t)}
		ca.Usage = c.usage
		k.Config.HTTP.TLSCertFile, k.Config.HTTP.TLSKeyFile, _ = ca.Files(t, "q.test", end)
		if k.certificates(); !has(k.findings, Finding{c.want, "", "http.tls_cert_file"}) {
			t.Errorf("%v: found %v, want %s", c.usage, k.findings, c.want)
		}
	}
}

func TestCHK2TheCertificateOfTheAPINamesTheListener(t *testing.T) {
	end := time.Now().AddDate(0, 0, 60)
	cert, key, _ := testutil.NewAuthority(t, end).Files(t, "q.test", end)
	for addr, warned := range map[string]bool{
		"10.0.0.1:7942": true, "[::1]:7942": true, "other.test:7942": true,
		"q.test:7942": false, ":7942": false, "0.0.0.0:7942": false, "[::]:7942": false,
	} {
		k := checker{Options: sound(t)}
		k.Config.HTTP.Addr, k.Config.HTTP.TLSCertFile, k.Config.HTTP.TLSKeyFile = addr, cert, key
		if k.certificates(); has(k.findings, Finding{Warn, "", "does not name"}) != warned {
			t.Errorf("%s: found %v", addr, k.findings)
		}
	}
}

func TestCHK3SecurityOffBesideASecuredPeer(t *testing.T) {
	for sec, fails := range map[config.Security]bool{{}: true, {Enabled: true}: false, {AllowDowngrade: true}: false} {
		k := checker{peers: []peerResponse{{}, {status: peer.NodeStatus{SecurityEnabled: true}}}}
		k.Config.Security = sec
		if k.judgePeers(); has(k.findings, Finding{Fail, "", "would serve unauthenticated clients"}) != fails {
			t.Errorf("%+v: found %v", sec, k.findings)
		}
	}
}
