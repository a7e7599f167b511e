package config

import (
	"strings"
	"testing"
)

// What one node refuses to start with (CFG-5).
func TestCheckPosture(t *testing.T) {
	const plaintext = "config: security is enabled and the raft transport has no TLS, but cluster.addr %s is not a loopback address"
	const unadvertised = "local bind address is not advertisable"
	for _, tc := range []struct {
		name               string
		secured, allow     bool
		addr, advertise    string
		refusals, allowing []string
	}{
		{name: "no host", secured: true, addr: ":7943", refusals: []string{plaintext, unadvertised}},
		{name: "loopback v4", secured: true, addr: "127.0.0.1:7943", allowing: []string{plaintext, unadvertised}},
		{name: "loopback v4, another", secured: true, addr: "127.9.9.9:7943", allowing: []string{plaintext}},
		{name: "loopback v6", secured: true, addr: "[::1]:7943", allowing: []string{plaintext, unadvertised}},
		{name: "localhost", secured: true, addr: "localhost:7943", allowing: []string{plaintext, unadvertised}},
		{name: "routable", secured: true, addr: "10.0.0.7:7943", refusals: []string{plaintext}, allowing: []string{unadvertised}},
		{name: "host name", secured: true, addr: "narad-0.narad:7943", refusals: []string{plaintext}},
		{name: "routable, fenced", secured: true, allow: true, addr: "10.0.0.7:7943", allowing: []string{plaintext, unadvertised}},
		{name: "wildcard, fenced", secured: true, allow: true, addr: "0.0.0.0:7943", refusals: []string{unadvertised}, allowing: []string{plaintext}},
		{name: "wildcard v6, fenced", secured: true, allow: true, addr: "[::]:7943", refusals: []string{unadvertised}},
		{name: "wildcard, advertised, fenced", secured: true, allow: true, addr: ":7943", advertise: "10.0.0.7:7943", allowing: []string{plaintext, unadvertised}},
		{name: "security off", addr: "10.0.0.7:7943", allowing: []string{plaintext, unadvertised}},
		{name: "security off, wildcard", addr: ":7943", refusals: []string{unadvertised}, allowing: []string{plaintext}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := Default()
			c.Security = Security{Enabled: tc.secured, AllowPlaintextRaft: tc.allow}
			c.Cluster.Addr, c.Cluster.AdvertiseAddr = tc.addr, tc.advertise
			got := ""
			if err := c.CheckPosture(false); err != nil {
				got = err.Error()
			}
			for _, want := range tc.refusals {
				if !strings.Contains(got, strings.ReplaceAll(want, "%s", tc.addr)) {
					t.Errorf("%q lacks %q", got, want)
				}
			}
			for _, not := range tc.allowing {
				if strings.Contains(got, strings.ReplaceAll(not, "%s", tc.addr)) {
					t.Errorf("%q has %q", got, not)
				}
			}
		})
	}
}

func TestCheckPostureOfRaftTLS(t *testing.T) {
	for files, want := range map[int]string{0: "the raft transport has no TLS", 1: "must be set together: 1 of 3 are set", 2: "must be set together: 2 of 3 are set", 3: ""} {
		c := Default()
		c.Cluster.Addr = "10.0.0.7:7943"
		for i, f := range []*string{&c.Security.ClusterTLSCertFile, &c.Security.ClusterTLSKeyFile, &c.Security.ClusterTLSCAFile} {
			if i < files {
				*f = "file.pem"
			}
		}
		err := c.CheckPosture(false)
		if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%d files: got %v, want %q", files, err, want)
		}
	}
}

func TestPlaintextReason(t *testing.T) {
	for _, tc := range []struct {
		security Security
		addr     string
		want     string
	}{
		{Security{}, "127.0.0.1:1", "security.enabled is off"},
		{Security{Enabled: true, AllowPlaintextRaft: true}, "10.0.0.7:1", "security.allow_plaintext_raft is set"},
	} {
		c := Default()
		c.Security, c.Cluster.Addr = tc.security, tc.addr
		if got := c.PlaintextReason(); got != tc.want {
			t.Errorf("%+v at %s: %q, want %q", tc.security, tc.addr, got, tc.want)
		}
	}
}

func TestCFG8RaftOfANodeAloneStaysOnLoopback(t *testing.T) {
	for advertise, want := range map[string]string{"": "127.0.0.1:7943", "10.0.0.7:7943": ":7943"} {
		c := Default()
		c.Cluster.AdvertiseAddr = advertise
		if err := c.Validate(); err != nil || c.Cluster.Addr != want {
			t.Errorf("advertised as %q: bound to %s, want %s: %v", advertise, c.Cluster.Addr, want, err)
		}
		if err := c.CheckPosture(false); (err == nil) != (advertise == "") {
			t.Errorf("advertised as %q, without TLS: %v", advertise, err)
		}
	}
}

func TestRefusalsSayTheWayOut(t *testing.T) {
	c := Default()
	c.HTTP.TLSKeyFile = "key.pem"
	if err := c.Set("cluster.peers", "n1@host:7943,n2@host:7945,n3@host:7947"); err != nil {
		t.Fatal(err)
	}
	err := c.Validate()
	for _, want := range []string{"set both or neither", "n2@host:7945/<port of its http.addr>", `"api_port"`} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v lacks %q", err, want)
		}
	}
}

func TestCFG8PasswordsInTheClear(t *testing.T) {
	for key, value := range map[string]string{"http.addr": "127.0.0.1:7942", "http.tls_cert_file": "cert.pem", "security.enabled": "false"} {
		c := Default()
		before := c.PasswordsInTheClear()
		if err := c.Set(key, value); err != nil || !before || c.PasswordsInTheClear() {
			t.Errorf("by default %v, with %s=%s %v: %v", before, key, value, c.PasswordsInTheClear(), err)
		}
	}
}
