package httpserver

import (
	"bytes"
	"net/http"
	"net/textproto"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// Bounds of a request on the fast path. net/http serves any larger one.
const (
	// headBytesMax bounds the request line and the headers. http.max_header_bytes is never less.
	headBytesMax = 4096
	// headerLinesMax bounds the number of header lines.
	headerLinesMax = 32
	// bodyBytesMax is the longest unread body that net/http discards to keep a connection open.
	bodyBytesMax = 256<<10 - 1
)

// Classes of bytes.
const (
	inPath = 1 << iota
	inQuery
	inName
	inValue
	inHost
)

// byteClasses says where in a head each byte may appear.
type byteClasses [256]uint8

func newByteClasses() *byteClasses {
	classes := new(byteClasses)
	const alphanumeric = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
	for class, marks := range map[uint8]string{inPath: "-._~/", inName: "-_", inHost: "-._:[]"} {
		for _, b := range []byte(alphanumeric + marks) {
			classes[b] |= class
		}
	}
	for b := range classes {
		if b > ' ' && b <= '~' && b != '#' {
			classes[b] |= inQuery
		}
		if b >= ' ' && b != 0x7f {
			classes[b] |= inValue
		}
	}
	return classes
}

// span splits s after its longest prefix of bytes of a class.
func (c *byteClasses) span(s string, class uint8) (prefix, rest string) {
	i := 0
	for i < len(s) && c[s[i]]&class != 0 {
		i++
	}
	return s[:i], s[i:]
}

// isPlain reports whether the fast path can serve a request that net/http has parsed.
func isPlain(r *http.Request) bool {
	return (r.Method == http.MethodGet || r.Method == http.MethodPost) && r.Proto == "HTTP/1.1" &&
		r.ContentLength >= 0 && r.ContentLength <= bodyBytesMax && r.TransferEncoding == nil && r.Header["Expect"] == nil &&
		!slices.ContainsFunc(r.Header["Connection"], func(v string) bool { return !isKeepAlive(v) })
}

// isKeepAlive compares the length too, because EqualFold takes some letters outside ASCII for a k.
func isKeepAlive(connection string) bool {
	return len(connection) == len("keep-alive") && strings.EqualFold(connection, "keep-alive")
}

// parser parses a strict subset of HTTP/1.1 into the request that net/http makes of the same bytes. It never
// rejects a request: it declines whatever is outside the subset, and net/http decides. Each request reuses the
// memory of the previous one, except for its strings.
type parser struct {
	classes *byteClasses
	req     *http.Request
	url     url.URL
	values  []string // backs the values of req.Header
}

// parse reads the head at the start of in, and returns its length. It returns 0 if it declines, which it also
// does for a head that is incomplete.
func (p *parser) parse(in []byte) int {
	end := bytes.Index(in[:min(len(in), headBytesMax)], []byte("\r\n\r\n"))
	if end < 0 {
		return 0
	}
	headers, ok := p.requestLine(string(in[:end+len("\r\n")]))
	if !ok || !p.headers(headers) {
		return 0
	}
	return end + len("\r\n\r\n")
}

func (p *parser) requestLine(head string) (rest string, ok bool) {
	method, target, _ := strings.Cut(head, " ")
	if method != http.MethodGet && method != http.MethodPost || !strings.HasPrefix(target, "/") {
		return "", false
	}
	p.url = url.URL{}
	p.url.Path, rest = p.classes.span(target, inPath)
	if strings.HasPrefix(rest, "?") {
		p.url.RawQuery, rest = p.classes.span(rest[1:], inQuery)
		p.url.ForceQuery = p.url.RawQuery == ""
	}
	r := p.req
	r.Method, r.RequestURI, r.URL = method, target[:len(target)-len(rest)], &p.url
	r.Proto, r.ProtoMajor, r.ProtoMinor = "HTTP/1.1", 1, 1
	return strings.CutPrefix(rest, " HTTP/1.1\r\n")
}

// headers parses lines that each end with CRLF.
func (p *parser) headers(lines string) bool {
	r := p.req
	clear(r.Header)
	r.Host, r.ContentLength, p.values = "", 0, p.values[:0]
	for count := 0; lines != ""; count++ {
		name, rest := p.classes.span(lines, inName)
		if count == headerLinesMax || name == "" || !strings.HasPrefix(rest, ":") {
			return false
		}
		value, rest := p.classes.span(rest[1:], inValue)
		var ok bool
		if lines, ok = strings.CutPrefix(rest, "\r\n"); !ok || !p.header(textproto.CanonicalMIMEHeaderKey(name), textproto.TrimString(value)) {
			return false
		}
	}
	return r.Host != ""
}

func (p *parser) header(name, value string) bool {
	r := p.req
	earlier := r.Header[name]
	switch name {
	case "Host":
		host, rest := p.classes.span(value, inHost)
		first := r.Host == ""
		r.Host = host
		return first && host != "" && rest == ""
	case "Content-Length":
		n, err := strconv.ParseUint(value, 10, 32)
		if err != nil || n > bodyBytesMax || earlier != nil {
			return false
		}
		r.ContentLength = int64(n)
	case "Connection":
		if !isKeepAlive(value) {
			return false
		}
	case "Transfer-Encoding", "Trailer", "Expect", "Upgrade", "Pragma": // net/http acts on these
		return false
	}
	if earlier != nil {
		r.Header[name] = append(earlier, value)
		return true
	}
	p.values = append(p.values, value)
	n := len(p.values)
	r.Header[name] = p.values[n-1 : n : n]
	return true
}
