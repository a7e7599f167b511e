package config

import (
	"errors"
	"net"
)

// DowngradeRefusal ends the error that tells a node with security off that its cluster is secured.
const DowngradeRefusal = "and with security off this node would serve unauthenticated clients: " +
	"turn security.enabled on, or set security.allow_downgrade (NARAD_SECURITY_ALLOW_DOWNGRADE=true)"

// CheckPosture rejects settings that are valid one by one but unsafe or unusable together. It covers the rows of
// CFG-5 that depend only on the settings and on whether there is a cluster secret. Every problem is reported, one
// per line.
func (c *Config) CheckPosture(secret bool) error {
	var p problems
	cl, sec := &c.Cluster, &c.Security
	several := len(cl.Peers) > 0
	files := 0
	for _, f := range []string{sec.ClusterTLSCertFile, sec.ClusterTLSKeyFile, sec.ClusterTLSCAFile} {
		if f != "" {
			files++
		}
	}
	p.check(files == 0 || files == 3, "security.cluster_tls_cert_file, security.cluster_tls_key_file and security.cluster_tls_ca_file "+
		"must be set together: %d of 3 are set", files)
	if sec.Enabled {
		fenced := c.RaftTLS() || sec.AllowPlaintextRaft
		p.check(fenced || several || loopback(cl.Addr),
			"security is enabled and the raft transport has no TLS, but cluster.addr %s is not a loopback address: "+
				"set the security.cluster_tls files, bind it to 127.0.0.1, or block the port with a firewall and set security.allow_plaintext_raft (NARAD_SECURITY_ALLOW_PLAINTEXT_RAFT=true)", cl.Addr)
		p.check(fenced || !several,
			"security is enabled and the raft transport has no TLS, but cluster.peers has %d nodes: "+
				"set the security.cluster_tls files, or block the port with a firewall and set security.allow_plaintext_raft (NARAD_SECURITY_ALLOW_PLAINTEXT_RAFT=true)", len(cl.Peers))
		p.check(secret || !several, "security is enabled and cluster.peers has %d nodes, but NARAD_CLUSTER_SECRET is not set: "+
			"give every node the same secret", len(cl.Peers))
	} else {
		p.check(!several || sec.AllowInsecureCluster, "security is off and cluster.peers has %d nodes: "+
			"turn security.enabled on, or set security.allow_insecure_cluster (NARAD_SECURITY_ALLOW_INSECURE_CLUSTER=true)", len(cl.Peers))
	}
	p.check(cl.Advertise() != "" || !wildcard(cl.Addr),
		"cluster.addr %s: local bind address is not advertisable: give it a host, or set cluster.advertise_addr", cl.Addr)
	return errors.Join(p.errs...)
}

// RaftTLS reports whether Raft's transport is to run mutual TLS.
func (c *Config) RaftTLS() bool { return c.Security.ClusterTLSCertFile != "" }

// PlaintextReason says why CheckPosture allows a Raft transport without TLS, for the startup log line of a node that
// is not Standalone.
func (c *Config) PlaintextReason() string {
	if !c.Security.Enabled {
		return "security.enabled is off"
	}
	return "security.allow_plaintext_raft is set"
}

// Standalone reports whether the node has no peers, and a Raft port that no other machine reaches.
func (c *Cluster) Standalone() bool { return len(c.Peers) == 0 && loopback(c.Addr) }

// PasswordsInTheClear reports whether clients on other machines would send credentials without TLS.
func (c *Config) PasswordsInTheClear() bool {
	return c.Security.Enabled && !c.HTTP.TLS() && !loopback(c.HTTP.Addr)
}

// loopback reports whether addr can be reached from this machine only.
func loopback(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	return err == nil && (host == "localhost" || net.ParseIP(host).IsLoopback())
}

// wildcard reports whether addr names a port on every address.
func wildcard(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	return err == nil && (host == "" || net.ParseIP(host).IsUnspecified())
}
