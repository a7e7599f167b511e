package main

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/testing/testutil"
)

// raftTLS writes a certificate and its CA, both valid until notAfter, and returns the variables that
// point a node to them.
func raftTLS(t *testing.T, notAfter time.Time) []string {
	t.Helper()
	authority := testutil.NewAuthority(t, notAfter)
	cert, key, ca := authority.Files(t, "narad-cluster.local", notAfter, authority)
	return []string{"NARAD_CLUSTER_TLS_CERT_FILE=" + cert, "NARAD_CLUSTER_TLS_KEY_FILE=" + key, "NARAD_CLUSTER_TLS_CA_FILE=" + ca}
}

// H-4: Raft TLS from the settings; once expired the node stays ready and says so.
func TestH4RaftTLS(t *testing.T) {
	testutil.Long(t)
	for _, tc := range []struct {
		name     string
		notAfter time.Time
		ready    string
		logged   string
	}{
		{"valid", time.Now().Add(24 * 365 * time.Hour), `{"status":"ready"}`, "raft TLS certificate in use"},
		{"expired", time.Now().Add(-time.Hour), `{"status":"ready","degraded":["raft_tls_certificate_expired","raft_tls_ca_expired"]}`, "raft TLS certificate has expired"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			node := testutil.NewNode(t, t.TempDir())
			node.Env = raftTLS(t, tc.notAfter)
			node.Start()
			if got := strings.TrimSpace(get(t, node.URL+"/readyz")); got != tc.ready {
				t.Errorf("/readyz: got %s, want %s", got, tc.ready)
			}
			for _, text := range []string{"raft metadata transport secured with mutual TLS", tc.logged} {
				if !node.Logged(text) {
					t.Errorf("the log lacks %q", text)
				}
			}
			if metrics := get(t, node.URL+"/metrics"); strings.Count(metrics, "\nnarad_raft_tls_cert_not_after_seconds{") != 2 {
				t.Error("the expiry of leaf and CA is not exported")
			}
		})
	}
}

func get(t *testing.T, url string) string {
	t.Helper()
	resp, err := http.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}
