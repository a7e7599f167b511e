package client

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// pipes is a listener in memory. Over it a test runs in fake time, where a timeout ends only what
// hangs, however slow the machine is.
type pipes chan net.Conn

func (p pipes) Accept() (net.Conn, error) {
	if conn, ok := <-p; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (p pipes) Close() error   { close(p); return nil }
func (p pipes) Addr() net.Addr { return &net.UnixAddr{Name: fmt.Sprintf("pipes-%p:80", p)} }

// newPipedScript is newScript for a synctest bubble.
func newPipedScript(t *testing.T, steps ...step) *script {
	s, l := &script{}, make(pipes)
	s.Server = &httptest.Server{URL: "http://" + l.Addr().String(), Listener: l, Config: &http.Server{Handler: s.play(steps)}}
	go func() { _ = s.Config.Serve(l) }()
	t.Cleanup(func() { _ = s.Config.Close() })
	return s
}

// over is quick for scripts, piped or not.
func over(t *testing.T, nodes []*script, opts ...Option) *Client {
	t.Helper()
	urls, piped := []string{}, map[string]pipes{}
	for _, s := range nodes {
		urls = append(urls, s.URL)
		if l, ok := s.Listener.(pipes); ok {
			piped[l.Addr().String()] = l
		}
	}
	c := quick(t, strings.Join(urls, ","), opts...)
	if len(piped) > 0 {
		c.http.Transport = &http.Transport{DialContext: func(_ context.Context, _, addr string) (net.Conn, error) {
			near, far := net.Pipe()
			piped[addr] <- far
			return near, nil
		}}
	}
	return c
}

func TestHangingNodeIsLeftOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		bad, good := newPipedScript(t, hangs), newPipedScript(t, answers(202, ""))
		c := over(t, []*script{bad, good}, WithTimeout(30*time.Millisecond), WithBreaker(2, time.Hour))
		for range 10 {
			if err := c.Produce(context.Background(), "t", Message{Payload: []byte("x")}); err != nil {
				t.Fatal(err)
			}
		}
		if n := bad.calls.Load(); n != 2 {
			t.Errorf("the hanging node got %d requests, want 2", n)
		}
	})
}

// A node that hangs does not use up the time in which another one extends a lease.
func TestHangingNodeCostsNoLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		bad, good := newPipedScript(t, hangs), newPipedScript(t, answers(200, `{"results":[{"status":204}]}`))
		c := over(t, []*script{bad, good})
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		errs, err := c.ExtendBatch(ctx, "t", []string{"0:1:2"})
		if err != nil || errs[0] != nil {
			t.Errorf("extended through another node: %v, %v", errs, err)
		}
		if bad.calls.Load() == 0 {
			t.Error("the hanging node was not asked: the test proves nothing")
		}
	})
}

// A caller's own short deadline shows a node that hangs, too; a cancel shows nothing.
func TestDeadlinesCountCancelsDoNot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newPipedScript(t, hangs)
		c := over(t, []*script{s}, WithBreaker(2, time.Hour))
		for range 3 {
			ctx, cancel := context.WithCancel(context.Background())
			time.AfterFunc(20*time.Millisecond, cancel)
			err := c.Produce(ctx, "t", Message{Payload: []byte("x")})
			if !errors.Is(err, context.Canceled) || !Uncertain(err) || Retryable(err) {
				t.Errorf("cancelled: %v", err)
			}
		}
		if c.nodes.all[0].failures != 0 {
			t.Errorf("%d failures counted for what the caller cancelled", c.nodes.all[0].failures)
		}
		for range 2 {
			ctx, cancel := context.WithTimeout(context.Background(), 20*time.Millisecond)
			if err := c.Produce(ctx, "t", Message{Payload: []byte("x")}); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("deadline: %v", err)
			}
			cancel()
		}
		if !c.nodes.all[0].open {
			t.Error("a node that lets deadlines pass is not left out")
		}
	})
}
