package httpserver

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	promtest "github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/config"
)

// testServer serves a function on connections in memory. Paths that begin with /hot are hot.
type testServer struct {
	*Server
	arrivals    *returnListener
	connections atomic.Int32
}

type testHandler struct {
	http.HandlerFunc
	connections *atomic.Int32
}

func (h testHandler) Hot(r *http.Request) bool { return strings.HasPrefix(r.URL.Path, "/hot") }

func (h testHandler) Connected(ctx context.Context, _ string) context.Context {
	h.connections.Add(1)
	return ctx
}

func start(t testing.TB, h http.HandlerFunc, edit func(*config.HTTP)) *testServer {
	return startBehind(t, func(l net.Listener) net.Listener { return l }, h, edit)
}

func startBehind(t testing.TB, wrap func(net.Listener) net.Listener, h http.HandlerFunc, edit func(*config.HTTP)) *testServer {
	cfg := config.Default().HTTP
	if edit != nil {
		edit(&cfg)
	}
	s := &testServer{arrivals: newReturnListener()}
	s.Server = New(testHandler{h, &s.connections}, cfg, slog.New(slog.DiscardHandler), nil)
	go func() { _ = s.Serve(wrap(LimitListener(s.arrivals, cfg.MaxConnections, clock.Real()))) }()
	t.Cleanup(func() { _ = s.Close() })
	return s
}

// testClient is the client's end of a connection.
type testClient struct {
	net.Conn
	t  *testing.T
	in *bufio.Reader
}

func (s *testServer) dial(t *testing.T) *testClient {
	ours, theirs := net.Pipe()
	s.arrivals.conns <- theirs
	t.Cleanup(func() { _ = ours.Close() })
	return &testClient{ours, t, bufio.NewReader(ours)}
}

// warm returns a connection that has had a hot request, so that the fast path parses the next one if it is on.
func (s *testServer) warm(t *testing.T) *testClient {
	c := s.dial(t)
	c.ask(getHot)
	return c
}

func (c *testClient) send(text string) {
	c.t.Helper()
	if _, err := io.WriteString(c, text); err != nil {
		c.t.Fatal(err)
	}
}

func (c *testClient) receive() (*http.Response, string) {
	c.t.Helper()
	resp, err := http.ReadResponse(c.in, nil)
	if err != nil {
		c.t.Fatal(err)
	}
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		c.t.Fatal(err)
	}
	return resp, string(body)
}

func (c *testClient) ask(request string) (*http.Response, string) {
	c.t.Helper()
	c.send(request)
	return c.receive()
}

// closesAfter checks when the server closes the connection, on the clock of a bubble.
func (c *testClient) closesAfter(want time.Duration) {
	c.t.Helper()
	began := time.Now()
	_, _ = io.Copy(io.Discard, c.in)
	if took := time.Since(began); took != want {
		c.t.Errorf("closed after %s, want %s", took, want)
	}
}

// pass advances the clock of a bubble, and lets the server react.
func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// stall holds a handler up without a look at its context.
func stall(d time.Duration) { clock.Sleep(context.Background(), clock.Real(), d) }

// onBothPaths runs a test in a bubble, with the fast path on and off.
func onBothPaths(t *testing.T, h func() http.HandlerFunc, test func(*testing.T, *testServer)) {
	for name, on := range map[string]bool{"fast": true, "standard": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				test(t, start(t, h(), func(cfg *config.HTTP) { cfg.FastPath, cfg.MaxConnections = on, 2 }))
			})
		})
	}
}

// waiting is a handler that reads the body and then waits for the duration in the query, or for its client to leave.
func waiting() http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if _, err := io.ReadAll(r.Body); errors.Is(err, os.ErrDeadlineExceeded) {
			w.WriteHeader(408)
			return
		}
		if wait, err := time.ParseDuration(r.URL.RawQuery); err == nil {
			if r.URL.Path == "/hot/extended" {
				_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(wait + time.Second))
			}
			if !clock.Sleep(r.Context(), clock.Real(), wait) {
				w.WriteHeader(499)
			}
		}
	}
}

func TestAConnectionMovesBetweenThePaths(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(t, echo, nil)
		c := s.dial(t)
		outside := withLines("Pragma: no-cache\r\n")
		var fast, standard float64
		for i, step := range []struct {
			request string
			count   *float64
		}{
			{getCold, &standard}, {getHot, &fast}, {post("/hot", "x"), &fast}, {getCold, &standard}, {getCold, &standard},
			{getHot, &fast}, {outside, &standard}, {getHot, &fast}, {post("/hot", strings.Repeat("x", bodyBytesMax)), &fast},
			{post("/hot", strings.Repeat("x", bodyBytesMax+1)), &standard}, {post("/hot", strings.Repeat("x", bodyBytesMax+1)), &standard},
		} {
			c.ask(step.request)
			*step.count++
			if f, n := promtest.ToFloat64(s.fastRequests), promtest.ToFloat64(s.standardRequests); f != fast || n != standard {
				t.Fatalf("after request %d: %v fast and %v standard, want %v and %v", i, f, n, fast, standard)
			}
		}
		if n := s.connections.Load(); n != 1 {
			t.Errorf("the handler saw %d connections", n)
		}
	})
}

func TestTheFastPathCanBeOff(t *testing.T) {
	s := start(t, echo, func(cfg *config.HTTP) { cfg.FastPath = false })
	s.warm(t).ask(getHot)
	if n := promtest.ToFloat64(s.standardRequests); n != 2 {
		t.Errorf("net/http served %v of 2 requests", n)
	}
}

func TestIdleTimeout(t *testing.T) {
	onBothPaths(t, waiting, func(t *testing.T, s *testServer) {
		for _, request := range []string{getHot, post("/hot?1s", "x")} {
			c := s.warm(t)
			for range 3 {
				pass(s.IdleTimeout - time.Millisecond)
				c.ask(request)
			}
			c.closesAfter(s.IdleTimeout)
		}
	})
}

func TestHeaderTimeout(t *testing.T) {
	onBothPaths(t, waiting, func(t *testing.T, s *testServer) {
		c := s.warm(t)
		pass(time.Minute)
		c.send("GET /hot HTTP/1.1\r\n")
		c.closesAfter(headerTimeout)
	})
}

// The read timeout counts from the start of a request, also of the one that moves its connection.
func TestReadTimeout(t *testing.T) {
	onBothPaths(t, waiting, func(t *testing.T, s *testServer) {
		request := post("/hot", "body")
		for _, connect := range []func(*testing.T) *testClient{s.dial, s.warm} {
			for _, first := range []int{10, len(request) - 3} {
				c, began := connect(t), time.Now()
				c.send(request[:first])
				pass(time.Second)
				resp, _ := c.ask(request[first : len(request)-1])
				if took := time.Since(began); resp.StatusCode != 408 || !resp.Close || took != s.ReadTimeout {
					t.Errorf("status %d after %s, closes: %v", resp.StatusCode, took, resp.Close)
				}
				c.closesAfter(0)
			}
		}
	})
}

func TestRestartedReadTimeout(t *testing.T) {
	late := func() http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			stall(15 * time.Second)
			RestartReadTimeout(w, r, time.Now())
			waiting()(w, r)
		}
	}
	onBothPaths(t, late, func(t *testing.T, s *testServer) {
		c := s.warm(t)
		c.send(withLines("Content-Length: 1\r\n"))
		pass(20 * time.Second)
		if resp, _ := c.ask("x"); resp.StatusCode != 200 {
			t.Errorf("status %d", resp.StatusCode)
		}
	})
}

func TestWriteTimeout(t *testing.T) {
	onBothPaths(t, waiting, func(t *testing.T, s *testServer) {
		c := s.warm(t)
		if resp, _ := c.ask(post("/hot/extended?10m", "x")); resp.StatusCode != 200 { // it outlasts every timeout
			t.Errorf("status %d", resp.StatusCode)
		}
		c.send(getHot)
		pass(s.WriteTimeout - time.Millisecond)
		c.receive()
		c.send(getHot)
		pass(s.WriteTimeout + s.WriteTimeout/writeSlack + time.Millisecond)
		if n, err := c.Read(make([]byte, 1)); err != io.EOF {
			t.Errorf("a client that did not read gets %d bytes, %v", n, err)
		}
	})
}

func TestARequestNoticesItsClientLeaving(t *testing.T) {
	var ended atomic.Int32
	handler := func() http.HandlerFunc {
		ended.Store(0)
		return func(_ http.ResponseWriter, r *http.Request) {
			ctx := r.Context()
			switch r.URL.RawQuery {
			case "":
				return
			case "early": // before the body is read
				ctx.Done()
				_, _ = io.ReadAll(r.Body)
				stall(time.Millisecond)
			case "select":
				<-ctx.Done()
			case "disk":
				stall(time.Second)
			}
			if ctx.Err() != nil {
				ended.Add(1)
			}
		}
	}
	onBothPaths(t, handler, func(t *testing.T, s *testServer) {
		for i, tc := range []struct {
			request string
			within  time.Duration
		}{{post("/hot?select", ""), 0}, {post("/hot?early", "x"), time.Millisecond}, {post("/hot?disk", ""), time.Second}} {
			c := s.warm(t)
			c.send(tc.request)
			_ = c.Close()
			pass(tc.within)
			if int(ended.Load()) != i+1 {
				t.Fatalf("%q has not noticed", tc.request)
			}
		}
	})
}

func TestRequestsArriveDuringAWait(t *testing.T) {
	onBothPaths(t, waiting, func(t *testing.T, s *testServer) {
		c, wait := s.warm(t), post("/hot?1s", "x")
		for _, pieces := range [][]string{{wait + getHot}, {wait, getHot}, {wait + getCold[:9], getCold[9:]}, {wait + wait}} {
			go func() {
				for _, piece := range pieces {
					_, _ = io.WriteString(c, piece) // the responses show a failure
				}
			}()
			began := time.Now()
			first, _ := c.receive()
			second, _ := c.receive()
			if took := time.Since(began); first.StatusCode != 200 || second.StatusCode != 200 || took > 2*time.Second {
				t.Errorf("%q: %d and %d after %s", pieces, first.StatusCode, second.StatusCode, took)
			}
			c.ask(getHot)
		}
	})
}

func TestShutdownFinishesRunningRequests(t *testing.T) {
	onBothPaths(t, waiting, func(t *testing.T, s *testServer) {
		idle, busy := s.warm(t), s.warm(t)
		busy.send(post("/hot?3s", ""))
		synctest.Wait()
		stopped := make(chan error, 1)
		go func() { stopped <- s.Shutdown(t.Context()) }()
		idle.closesAfter(0)
		if pass(2 * time.Second); len(stopped) > 0 {
			t.Error("Shutdown has returned during a request")
		}
		if resp, _ := busy.receive(); resp.StatusCode != 200 || !resp.Close {
			t.Errorf("status %d, closes: %v", resp.StatusCode, resp.Close)
		}
		if err := <-stopped; err != nil {
			t.Error(err)
		}
	})
}

func TestCloseEndsRequestsThatOutlastShutdown(t *testing.T) {
	onBothPaths(t, waiting, func(t *testing.T, s *testServer) {
		c := s.warm(t)
		c.send(post("/hot?1h", ""))
		synctest.Wait()
		grace, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := s.Shutdown(grace); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Shutdown: %v", err)
		}
		if err := s.Close(); err != nil {
			t.Error(err)
		}
		c.closesAfter(0)
	})
}

// AUTH-18
func TestOnlyAnIdleConnectionIsEvicted(t *testing.T) {
	onBothPaths(t, waiting, func(t *testing.T, s *testServer) {
		busy := s.warm(t)
		busy.send(post("/hot?3s", ""))
		pass(time.Second)
		idle := s.warm(t)
		pass(time.Second)
		s.warm(t)
		idle.closesAfter(0)
		if resp, _ := busy.receive(); resp.StatusCode != 200 {
			t.Errorf("status %d", resp.StatusCode)
		}
	})
}

func TestAPanicClosesOnlyItsConnection(t *testing.T) {
	handler := func() http.HandlerFunc {
		return func(_ http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPost {
				panic("a bug")
			}
		}
	}
	onBothPaths(t, handler, func(t *testing.T, s *testServer) {
		c := s.warm(t)
		c.send(post("/hot", ""))
		c.closesAfter(0)
		s.warm(t)
	})
}

func TestABodyWithoutLengthEndsWithTheConnection(t *testing.T) {
	s := start(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "text") }, nil)
	if resp, body := s.dial(t).ask(getHot); body != "text" || !resp.Close {
		t.Errorf("body %q, closes: %v", body, resp.Close)
	}
}

func TestTheSweepStopsWhileRequestsAreParked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(t, waiting(), nil)
		s.warm(t).send(post("/hot?20s", ""))
		if pass(3 * sweepEvery); s.fast.sweeping.Load() {
			t.Error("the sweep still runs")
		}
	})
}

func TestTLSOnBothPaths(t *testing.T) {
	cert, err := LoadCertificate(certificateUntil(t, time.Now().Add(time.Hour)), clock.Real(), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		s := startBehind(t, cert.Listener, func(w http.ResponseWriter, r *http.Request) {
			if waiting()(w, r); r.TLS == nil {
				w.WriteHeader(400)
			}
		}, nil)
		ours, theirs := net.Pipe()
		defer ours.Close()
		s.arrivals.conns <- theirs
		secure := tls.Client(ours, &tls.Config{InsecureSkipVerify: true})
		c := &testClient{secure, t, bufio.NewReader(secure)}
		for _, request := range []string{getHot, post("/hot?1s", "x"), getCold, post("/hot?1s", "x") + getHot, getCold} {
			c.send(request)
			for range strings.Count(request, "HTTP/1.1") {
				if resp, _ := c.receive(); resp.StatusCode != 200 {
					t.Errorf("%q: status %d", request, resp.StatusCode)
				}
			}
			pass(s.IdleTimeout - time.Second)
		}
		if n := promtest.ToFloat64(s.fastRequests); n != 4 {
			t.Errorf("the fast path served %v requests, want 4", n)
		}
	})
}
