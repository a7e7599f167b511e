package remote

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"syscall"

	"github.com/narad-mq/narad/internal/base/config"
)

// guard decides where this node may connect (REM-4), so that a user who may add a remote cannot use it to reach
// local services or a cloud's metadata service.
type guard struct {
	hosts    []string // exact, or a suffix that begins with a dot; none = any
	ports    []int
	exempt   []netip.Prefix
	resolver *net.Resolver
}

func newGuard(c config.Remotes, resolver *net.Resolver) (*guard, error) {
	g := &guard{ports: c.AllowedPorts, resolver: resolver}
	for _, pattern := range c.AllowedHosts {
		name, wild := strings.CutPrefix(pattern, "*.")
		host, ok := canonicalHost(name)
		if !ok {
			return nil, fmt.Errorf("config: remotes.allowed_hosts: %q is neither a host nor *.suffix", pattern)
		}
		if wild {
			host = "." + host
		}
		g.hosts = append(g.hosts, host)
	}
	for _, cidr := range c.AllowAddresses {
		p, err := netip.ParsePrefix(cidr)
		if err != nil {
			return nil, fmt.Errorf("config: remotes.allow_addresses: %q is not a CIDR such as 127.0.0.0/8", cidr)
		}
		g.exempt = append(g.exempt, p)
	}
	return g, nil
}

// blind reports whether any host may be a remote. Then users see only the class of a response; otherwise a node
// could be used to scan its network.
func (g *guard) blind() bool { return len(g.hosts) == 0 }

// guardError says that the guard blocked an address.
type guardError struct {
	reason string // the label of the metric
	text   string
}

func (e *guardError) Error() string { return e.text }

func (g *guard) checkName(l location) error {
	if !slices.Contains(g.ports, l.port) {
		return &guardError{"port", fmt.Sprintf("port %d is not in remotes.allowed_ports %v", l.port, g.ports)}
	}
	matches := func(h string) bool { return h == l.host || h[0] == '.' && strings.HasSuffix(l.host, h) }
	if !g.blind() && !slices.ContainsFunc(g.hosts, matches) {
		return &guardError{"host", "the host is not in remotes.allowed_hosts"}
	}
	return nil
}

func (g *guard) checkAddress(l location, a netip.Addr) error {
	a = a.Unmap().WithZone("")
	switch {
	case slices.ContainsFunc(g.exempt, func(p netip.Prefix) bool { return p.Contains(a) }):
		return nil
	case inside(a):
		return &guardError{"address", "the host has a loopback, link-local, multicast or metadata address that is not in remotes.allow_addresses"}
	case l.scheme != "https":
		return &guardError{"address", "http is only for addresses in remotes.allow_addresses; use https"}
	}
	return nil
}

// insideRanges are "this network", broadcast, and the metadata services that are not link-local.
var insideRanges = [...]string{
	"0.0.0.0/8", "255.255.255.255/32", "100.100.100.200/32", "168.63.129.16/32", "192.0.0.192/32", "fd00:ec2::/32", "fd20:ce::254/128",
	"fd00:c1::a9fe:a9fe/128", "fd00:a9fe:a9fe::1/128", "fd00:42::42/128",
}

// embeddings are the IPv6 ranges that stand for an IPv4 address, and the byte at which it begins.
var embeddings = map[string]int{"::/96": 12, "::ffff:0:0:0/96": 12, "64:ff9b::/96": 12, localNAT64: 12, "2002::/16": 2}

// localNAT64 is where a network may choose a prefix of 48, 56 or 64 bits as well as of 96 (RFC 8215).
const localNAT64 = "64:ff9b:1::/48"

func inside(a netip.Addr) bool {
	within := func(cidr string) bool { return netip.MustParsePrefix(cidr).Contains(a) }
	if within(localNAT64) {
		b := slices.Delete(a.AsSlice(), 8, 9) // the address skips this byte (RFC 6052, 2.2)
		for _, at := range [...]int{6, 7, 8} {
			if b[at] != 0 && inside(netip.AddrFrom4([4]byte(b[at:]))) { // a zero is part of a longer prefix
				return true
			}
		}
	}
	for cidr, at := range embeddings {
		if within(cidr) {
			return inside(netip.AddrFrom4([4]byte(a.AsSlice()[at:])))
		}
	}
	return a.IsLoopback() || a.IsLinkLocalUnicast() || a.IsMulticast() || slices.ContainsFunc(insideRanges[:], within)
}

// admit checks a URL that is to be stored, with all the addresses that its host has now.
func (g *guard) admit(ctx context.Context, l location) error {
	if err := g.checkName(l); err != nil {
		return invalid("url: %v", err)
	}
	addrs, err := g.resolver.LookupNetIP(ctx, "ip", l.host)
	if err != nil {
		return invalid("url: the host does not resolve on this node")
	}
	for _, a := range addrs {
		if err := g.checkAddress(l, a); err != nil {
			return invalid("url: %v", err)
		}
	}
	return nil
}

// dial connects. The address is checked between the lookup and the connect, so no DNS response can bypass the guard.
func (g *guard) dial(ctx context.Context, l location) (net.Conn, error) {
	if err := g.checkName(l); err != nil {
		return nil, err
	}
	d := net.Dialer{Resolver: g.resolver, Control: func(_, address string, _ syscall.RawConn) error {
		to, err := netip.ParseAddrPort(address)
		if err != nil {
			return err
		}
		return g.checkAddress(l, to.Addr())
	}}
	return d.DialContext(ctx, "tcp", l.endpoint())
}
