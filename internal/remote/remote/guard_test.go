package remote

import (
	"bytes"
	"context"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"

	promtest "github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/narad-mq/narad/internal/base/config"
	"github.com/narad-mq/narad/internal/base/model"
)

// dnsServer gives every name the same addresses 127.0.0.x.
type dnsServer struct {
	conn net.PacketConn
	last atomic.Pointer[[]byte] // the x of each
}

func newDNSServer(t *testing.T) *dnsServer {
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	s := &dnsServer{conn: conn}
	s.response(1)
	go func() {
		const header, typeA = 12, 1 // RFC 1035, 4.1
		for buf := make([]byte, 1500); ; {
			_, from, err := conn.ReadFrom(buf)
			if err != nil {
				return
			}
			question := buf[header : header+bytes.IndexByte(buf[header:], 0)+5]
			reply := append([]byte{buf[0], buf[1], 0x85, 0x80, 0, 1, 0, 0, 0, 0, 0, 0}, question...)
			for _, x := range *s.last.Load() {
				if question[len(question)-3] == typeA {
					reply = append(reply, 0xc0, header, 0, typeA, 0, 1, 0, 0, 0, 0, 0, 4, 127, 0, 0, x)
					reply[7]++
				}
			}
			_, _ = conn.WriteTo(reply, from)
		}
	}()
	return s
}

func (s *dnsServer) response(last ...byte) { s.last.Store(&last) }

func (s *dnsServer) resolver() *net.Resolver {
	return &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		return net.Dial("udp", s.conn.LocalAddr().String())
	}}
}

// A name that was harmless when the remote was added comes to lead to a server that must not be reached.
func TestREM4DNSThatTurnsInside(t *testing.T) {
	g := newRig(t)
	g.restart(func(o *Options) { o.Config.AllowAddresses = []string{"127.0.0.2/32"} })
	for _, addresses := range [][]byte{{1}, {2, 1}, {}} {
		g.dns.response(addresses...)
		wantErr(t, g.update(g.west), model.ErrInvalid)
	}
	g.dns.response(2)
	must(t, g.update(g.west))
	g.dns.response(1)
	wantClass(t, g.produce(), DestinationRefused)
	if v := g.check(); v.Class != DestinationRefused || g.requests.Load() != 0 || promtest.ToFloat64(g.metrics.refused.WithLabelValues("west", "address")) != 2 {
		t.Errorf("%+v, and %d requests arrived", v, g.requests.Load())
	}
}

func TestREM4ConnectionsFollowDNSAtTheirAge(t *testing.T) {
	g := newRig(t)
	must(t, g.produce())
	g.dns.response(2)
	g.clk.Advance(millis(defaultLimits().ConnMaxAgeMS))
	wantClass(t, g.produce(), DestinationRefused)
	g.dns.response(1)
	must(t, g.produce())
}

func TestREM4NarrowerSettingsBindRemotesThatExist(t *testing.T) {
	g := newRig(t)
	wide := g.opts.Config
	for _, narrow := range []func(*config.Remotes){
		func(c *config.Remotes) { c.AllowedPorts = []int{443} },
		func(c *config.Remotes) { c.AllowedHosts = []string{"narad.test", "*." + host, "*.arad.test"} },
		func(c *config.Remotes) { c.AllowAddresses = nil },
	} {
		g.restart(func(o *Options) { o.Config = wide; narrow(&o.Config) })
		wantClass(t, g.produce(), DestinationRefused)
		wantErr(t, g.create("other", g.west), model.ErrInvalid)
	}
}

func TestREM4Addresses(t *testing.T) {
	var g guard
	for pass, list := range map[bool]string{
		true: `10.0.0.1 192.168.1.1 192.0.2.1 fd00::1 2001:db8::1 ::ffff:10.0.0.1 64:ff9b::192.0.2.1 2002:c000:201::
			::ffff:0:c000:201 64:ff9b:1::192.0.2.1 64:ff9b:1:1::192.0.2.1 64:ff9b:1:0:c0:2:100:0`,
		false: `127.9.9.9 ::1 0.0.0.0 0.1.2.3 :: 169.254.169.254 fe80::1%eth0 224.0.0.1 ff02::1 255.255.255.255 fd00:ec2::254%1 100.100.100.200
			168.63.129.16 192.0.0.192 fd20:ce::254 ::ffff:127.0.0.1 ::ffff:168.63.129.16 ::127.0.0.1 64:ff9b::169.254.169.254 64:ff9b:1::7f00:1 2002:7f00:1::
			::ffff:0:a9fe:a9fe 64:ff9b:1:a9fe:a9:fe00:808:808 64:ff9b:1:1a9:fe:a9fe:808:808 64:ff9b:1:101:a9:fea9:fe08:808 64:ff9b:1::
			64:ff9b:1:101:64:6464:c808:808 fd00:c1::a9fe:a9fe fd00:a9fe:a9fe::1 fd00:42::42`,
	} {
		for text := range strings.FieldsSeq(list) {
			a := netip.MustParseAddr(text)
			if err := g.checkAddress(location{scheme: "https"}, a); (err == nil) != pass {
				t.Errorf("%s: %v", a, err)
			}
			if g.checkAddress(location{scheme: "http"}, a) == nil {
				t.Errorf("%s may be reached without TLS", a)
			}
		}
	}
}

func TestREM3URLs(t *testing.T) {
	longest := "https://a/" + strings.Repeat("p", urlMax-10)
	for raw, want := range map[string]string{
		"HTTPS://West.Example.COM.:443/a/B/": "https://west.example.com/a/B", "https://a:0444/": "https://a:444", "http://a:443": "http://a:443",
		"https://[2001:DB8:0::1]:443": "https://[2001:db8::1]", "https://[::ffff:10.0.0.1]": "https://10.0.0.1", longest: longest,
	} {
		if l, err := parseURL(raw); err != nil || l.String() != want {
			t.Errorf("%s is %s, %v; want %s", raw, l, err, want)
		}
	}
	for raw := range strings.FieldsSeq(longest + `p a ftp://a https:a https:// https://u@a https://a? https://a# https://a:0 https://a:65536 https://a// https://a//b
		https://a/./b https://a/b/%2e%2e https://a/b%2Fc https://0x7f.1 https://2130706433 https://127.1 https://010.0.0.1 https://[fe80::1%25eth0] https://ü.example https://a..b`) {
		if l, err := parseURL(raw); err == nil {
			t.Errorf("%s passes as %s", raw, l)
		}
	}
}

// What is stored leads where what was checked does.
func FuzzParseURL(f *testing.F) {
	f.Add("https://West.example.com.:8443/a%20b/")
	f.Add("http://[::ffff:7f00:1]")
	f.Fuzz(func(t *testing.T, raw string) {
		if l, err := parseURL(raw); err == nil {
			if again, err := parseURL(l.String()); err != nil || again != l {
				t.Errorf("%q is %s, and then %s, %v", raw, l, again, err)
			}
		}
	})
}
