package httpapi

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"testing"
	"time"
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
