package remote

import (
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"path"
	"regexp"
	"strconv"
	"strings"

	"github.com/narad-mq/narad/internal/base/model"
)

// Bounds of a URL, in bytes.
const (
	urlMax  = 2048
	hostMax = 253
)

var (
	hostName = regexp.MustCompile(`^[a-z0-9_-]{1,63}(\.[a-z0-9_-]{1,63})*$`)
	// Some resolvers read a name that ends in a number as an address: 0x7f.1, 2130706433.
	endsInNumber = regexp.MustCompile(`(^|\.)([0-9]+|0x[0-9a-f]*)$`)
)

var defaultPorts = map[string]int{"https": 443, "http": 80}

// location is the URL of a remote, in the canonical form in which it is stored and compared.
type location struct {
	scheme, host string
	port         int
	path         string // decoded, without a slash at its end
}

// invalid rejects a field. It never quotes the value, which might be a misplaced password.
func invalid(format string, args ...any) error {
	return fmt.Errorf("%w: %s", model.ErrInvalid, fmt.Sprintf(format, args...))
}

func parseURL(raw string) (location, error) {
	u, err := url.Parse(raw)
	if err != nil || defaultPorts[u.Scheme] == 0 || u.Host == "" || u.User != nil || strings.ContainsAny(raw, "?#") {
		return location{}, invalid("url must be https://host[:port][/path], without user, query or fragment")
	}
	l := location{scheme: u.Scheme, port: defaultPorts[u.Scheme], path: strings.TrimSuffix(u.Path, "/")}
	var ok bool
	if l.host, ok = canonicalHost(u.Hostname()); !ok {
		return l, invalid("url: the host must be an IP address without zone or a DNS name in ASCII (xn-- for an international one)")
	}
	if u.Port() != "" {
		port, err := strconv.ParseUint(u.Port(), 10, 16)
		if l.port = int(port); err != nil || port == 0 {
			return l, invalid("url: the port must be 1 to 65535")
		}
	}
	if l.path == "/" || l.path != "" && l.path != path.Clean(l.path) || strings.Contains(strings.ToLower(raw), "%2f") {
		return l, invalid(`url: the path must have no empty, "." or ".." segment and no encoded slash`)
	}
	if n := max(len(raw), len(l.String())); n > urlMax {
		return l, invalid("url has %d bytes, at most %d", n, urlMax)
	}
	return l, nil
}

func canonicalHost(host string) (_ string, ok bool) {
	host = strings.TrimSuffix(strings.ToLower(host), ".")
	if addr, err := netip.ParseAddr(host); err == nil {
		return addr.Unmap().String(), addr.Zone() == ""
	}
	return host, len(host) <= hostMax && hostName.MatchString(host) && !endsInNumber.MatchString(host)
}

func (l location) endpoint() string { return net.JoinHostPort(l.host, strconv.Itoa(l.port)) }

func (l location) String() string {
	host := strings.TrimSuffix(l.endpoint(), ":"+strconv.Itoa(defaultPorts[l.scheme]))
	return (&url.URL{Scheme: l.scheme, Host: host, Path: l.path}).String()
}

// Endpoint returns a remote's canonical host:port.
func Endpoint(r model.Remote) string {
	l, _ := parseURL(r.URL) // it was checked before it was stored
	return l.endpoint()
}
