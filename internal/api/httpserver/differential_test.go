package httpserver

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/config"
)

const (
	getHot  = "GET /hot HTTP/1.1\r\nHost: a\r\n\r\n"
	getCold = "GET /cold HTTP/1.1\r\nHost: a\r\n\r\n"
)

// post is a request with a body of its declared length.
func post(target, body string) string {
	return fmt.Sprintf("POST %s HTTP/1.1\r\nHost: a\r\nContent-Length: %d\r\n\r\n%s", target, len(body), body)
}

// withLines is a hot request with further header lines.
func withLines(lines string) string { return "POST /hot HTTP/1.1\r\nHost: a\r\n" + lines + "\r\n" }

func headOfSize(n int) string {
	return withLines("X: " + strings.Repeat("x", n-len(withLines("X: \r\n"))) + "\r\n")
}

// accepted and declined are heads within and outside the parser's subset.
func accepted() []string {
	return []string{
		getHot, "GET /hot? HTTP/1.1\r\nhost:[::1]:80\r\n\r\n", "GET //hot/../x?a=%zz&b=?; HTTP/1.1\r\nHost: a\r\n\r\n",
		withLines("x-a_b:  1 \r\nX-A_b:\r\nX-C: caf\xc3\xa9\r\nx-a_b: 3\r\n"), withLines("Connection: Keep-Alive\r\n"),
		withLines("Content-Length: 00\r\n"), withLines(fmt.Sprintf("Content-Length: %d\r\n", bodyBytesMax)),
		headOfSize(headBytesMax), withLines(strings.Repeat("X: 1\r\n", headerLinesMax-1)),
	}
}

func declined() []string {
	heads := []string{
		"", getHot[:len(getHot)-1], "\r\n" + getHot, "GET /hot HTTP/1.1\r\n\r\n", "GET /hot HTTP/1.1\nHost: a\n\n",
		"GET /hot HTTP/1.1\r\nHost:\r\nHost: a\r\n\r\n", "GET /hot HTTP/1.1\r\nHost: a b\r\n\r\n",
		headOfSize(headBytesMax + 1), withLines(strings.Repeat("X: 1\r\n", headerLinesMax)),
	}
	for _, line := range []string{
		"HEAD /hot HTTP/1.1", "get /hot HTTP/1.1", "GET /hot HTTP/1.0", "GET  /hot HTTP/1.1", "GET /hot HTTP/1.1 ",
		"GET http://a/hot HTTP/1.1", "GET /hot%41 HTTP/1.1", "GET /hot?a#b HTTP/1.1", "GET /hot?\x7f HTTP/1.1", "GET ?a HTTP/1.1",
	} {
		heads = append(heads, line+"\r\nHost: a\r\n\r\n")
	}
	for _, lines := range []string{
		"Host: a", "X : 1", ": 1", "X", "X: 1\r\n 2", "X: 1\n2", "X: 1\r2", "X: \x00", "X: \t1",
		"Content-Length: +0", "Content-Length:", "Content-Length: 0, 0", "Content-Length: 0\r\ncontent-length: 0",
		fmt.Sprint("Content-Length: ", bodyBytesMax+1), "transfer-encoding: chunked", "Trailer: X", "Expect: 100-continue",
		"Connection: close", "Connection: a close", "Connection: \u212aeep-alive", "Upgrade: h2c", "Pragma: no-cache",
	} {
		heads = append(heads, withLines(lines+"\r\n"))
	}
	return heads
}

func newParser() *parser {
	return &parser{classes: newByteClasses(), req: &http.Request{Header: http.Header{}}}
}

func TestParserTakesOnlyItsSubset(t *testing.T) {
	p := newParser()
	for _, head := range accepted() {
		if n := p.parse([]byte(head + getHot)); n != len(head) {
			t.Errorf("%.100q: a head of %d bytes, want %d", head, n, len(head))
		}
	}
	for _, head := range declined() {
		if p.parse([]byte(head)) != 0 {
			t.Errorf("%.100q is accepted", head)
		}
	}
}

// FuzzParser: of whatever the parser accepts, net/http makes the same request from the same number of bytes.
func FuzzParser(f *testing.F) {
	for _, head := range append(accepted(), declined()...) {
		f.Add([]byte(head))
	}
	f.Fuzz(func(t *testing.T, in []byte) {
		p := newParser()
		p.parse([]byte("POST /earlier?a HTTP/1.1\r\nHost: b\r\nContent-Length: 7\r\nX: 0\r\n\r\n")) // must leave no trace
		n := p.parse(in)
		if n == 0 {
			return
		}
		rest := bufio.NewReader(bytes.NewReader(in))
		want, err := http.ReadRequest(rest)
		if err != nil {
			t.Fatalf("net/http rejects it: %v", err)
		}
		want.Body = nil
		if !reflect.DeepEqual(p.req, want) || !isPlain(want) {
			t.Errorf("got  %+v\nwant %+v", p.req, want)
		}
		if left, _ := io.ReadAll(rest); len(in)-len(left) != n {
			t.Errorf("a head of %d bytes, want %d", n, len(in)-len(left))
		}
	})
}

// echo describes the request in its response. Words in the query choose how it reads and responds.
func echo(w http.ResponseWriter, r *http.Request) {
	has := func(word string) bool { return strings.Contains(r.URL.RawQuery, word) }
	if has("watch") {
		r.Context().Done()
	}
	out := fmt.Appendf(nil, "%s %q %#v %s %q %q %d %q", r.Method, r.RequestURI, *r.URL, r.Proto, r.Host, r.Header, r.ContentLength, r.TransferEncoding)
	if !has("unread") {
		body, err := io.ReadAll(r.Body)
		out = fmt.Appendf(out, " %q %t", body, err == nil)
	}
	if has("close") {
		w.Header().Set("Connection", "close")
	}
	w.Header()["x-query"] = []string{r.URL.RawQuery, " a\r\nb "}
	switch {
	case has("202"):
		w.WriteHeader(202)
	case has("204"):
		w.WriteHeader(204)
	case has("499"):
		w.WriteHeader(499)
	default:
		w.Header().Set("Content-Type", "text/plain")
		w.Header().Set("Content-Length", strconv.Itoa(len(out)))
		_, _ = w.Write(out)
		if has("flush") {
			_ = http.NewResponseController(w).Flush()
		}
	}
}

// scripted is a connection whose client sends its bytes in pieces of one size, and then closes its half.
type scripted struct {
	net.Conn
	piece  int
	closed chan struct{}

	mu      sync.Mutex
	in, out []byte
}

func (c *scripted) Read(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.in) == 0 {
		return 0, io.EOF
	}
	n := copy(p[:min(len(p), c.piece)], c.in)
	c.in = c.in[n:]
	return n, nil
}

func (c *scripted) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.out = append(c.out, p...)
	return len(p), nil
}

func (c *scripted) Close() error {
	select {
	case c.closed <- struct{}{}:
	default:
	}
	return nil
}

func (c *scripted) LocalAddr() net.Addr              { return &net.TCPAddr{} }
func (c *scripted) RemoteAddr() net.Addr             { return &net.TCPAddr{} }
func (c *scripted) SetDeadline(time.Time) error      { return nil }
func (c *scripted) SetReadDeadline(time.Time) error  { return nil }
func (c *scripted) SetWriteDeadline(time.Time) error { return nil }

var dateLine = regexp.MustCompile(`Date: \w+, \d+ \w+ \d+ [\d:]+ GMT\r\n`)

// transcript returns all that a server sends in response to in, without the dates.
func (s *testServer) transcript(in []byte, piece int) string {
	c := &scripted{in: in, piece: piece, closed: make(chan struct{}, 1)}
	s.arrivals.conns <- c
	<-c.closed
	c.mu.Lock()
	defer c.mu.Unlock()
	return dateLine.ReplaceAllString(string(c.out), "Date\r\n")
}

// FuzzBothPaths: whatever a client sends, a server responds with the same bytes with and without the fast path.
func FuzzBothPaths(f *testing.F) {
	for _, request := range append(append(accepted(), declined()...),
		post("/hot?flush", "body"), post("/hot?unread", getHot), post("/hot?watch&202", "body")+"\r\n", post("/hot?204", "")+"\r\n\r\n\r\n",
		post("/hot?499", "x"), post("/hot?close&unread", "body"), post("/cold", "body"), getCold+getHot+getCold, "GE",
		post("/hot", strings.Repeat("x", 2*oneWriteBytesMax)), withLines("Transfer-Encoding: chunked\r\n")+"1\r\nx\r\n0\r\n\r\n",
	) {
		f.Add([]byte(request), uint16(headBytesMax))
		f.Add([]byte(request+getHot+request), uint16(headBytesMax))
		f.Add([]byte(request+getHot+request), uint16(len(getHot)))
	}
	fast := start(f, echo, nil)
	standard := start(f, echo, func(cfg *config.HTTP) { cfg.FastPath = false })
	f.Fuzz(func(t *testing.T, requests []byte, piece uint16) {
		in := append([]byte(getHot), requests...) // the first request moves the connection to the fast path
		size := max(int(piece), 1)
		if got, want := fast.transcript(in, size), standard.transcript(in, size); got != want {
			t.Errorf("got  %.2000q\nwant %.2000q", got, want)
		}
	})
}
