package httpapi

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/config"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// connect opens one connection. What it returns asks over it, and gives the status, or 0 once
// the connection is closed.
func connect(t *testing.T, addr string) func(path, header string) int {
	t.Helper()
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	answers := bufio.NewReader(conn)
	return func(path, header string) int {
		_, _ = fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: x\r\n%s\r\n\r\n", path, header)
		resp, err := http.ReadResponse(answers, nil)
		if err != nil {
			return 0
		}
		defer resp.Body.Close()
		_, _ = io.Copy(io.Discard, resp.Body)
		return resp.StatusCode
	}
}

func TestAUTH16_AGuesserIsNotToldWhichGuessIsRight(t *testing.T) {
	n := newSecuredNode(t, nil)
	service, guesser := connect(t, n.addr), connect(t, n.addr)
	if got := service("/v1/topics", as("alice")); got != 200 {
		t.Fatal(got)
	}
	for i := range 100 {
		guesser("/v1/topics", basic("alice", fmt.Sprint("guess", i)))
	}
	if got := guesser("/v1/topics", as("alice")); got != 429 {
		t.Errorf("the right guess: %d", got)
	}
	if got := connect(t, n.addr)("/v1/topics", as("alice")); got != 429 {
		t.Errorf("the right guess on a new connection: %d", got)
	}
	if got := service("/v1/topics", as("alice")); got != 200 {
		t.Errorf("who was let in before: %d", got)
	}
}

func TestAUTH18_BusyStrangersKeepNobodyOut(t *testing.T) {
	for name, ask := range map[string][2]string{
		"no credentials": {"/v1/topics", "X-None: 1"},
		"wrong ones":     {"/v1/topics", basic("nobody", "x")},
		"none needed":    {"/healthz", "X-None: 1"},
	} {
		t.Run(name, func(t *testing.T) {
			n := newSecuredNode(t, func(c *config.HTTP) { c.MaxConnections = 2 })
			service := connect(t, n.addr) // the older of the two
			service("/v1/topics", as("alice"))
			stranger, late := connect(t, n.addr), connect(t, n.addr)
			testutil.Eventually(t, 5*time.Second, func() bool {
				if got := service("/v1/topics", as("alice")); got != 200 {
					t.Fatalf("a busy user: %d", got)
				}
				return stranger(ask[0], ask[1]) == 0
			}, "the stranger to lose its place")
			if got := late("/v1/topics", as("bob")); got != 200 {
				t.Errorf("who waited for a place: %d", got)
			}
		})
	}
}
