package node

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/config"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/queue/ingress"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

func TestAUTH15SecurityIsTurnedOffOnlyOnPurpose(t *testing.T) {
	cfg := settings(t)
	run := func(f func(*Node)) error {
		n, err := start(t.Context(), cfg)
		if err != nil {
			return err
		}
		defer n.Close()
		f(n)
		return nil
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	peers := []config.Peer{{ID: "n1", RaftAddr: cfg.Cluster.Addr, APIAddr: cfg.HTTP.Addr}}
	must(run(func(n *Node) {
		n.stopRecovery()
		must(n.store.Propose(t.Context(), catalog.CreateUser{Username: model.RootUsername, PasswordHash: "x", Root: true}))
		n.security.open.Store(false)
		request(t, n, 200, "GET", "/v1/topics", "") // alone it is its operator's

		n.cfg.Cluster.Peers = peers
		n.security.open.Store(true)
		request(t, n, 200, "GET", "/v1/topics", "") // it ran before the cluster was secured

		n.security.open.Store(false) // it hears of root while it catches up
		request(t, n, 503, "GET", "/v1/topics", "")
		must(n.recoverOwned(t.Context()))
		if err := n.Wait(t.Context()); !errors.Is(err, errDowngrade) {
			t.Errorf("caught up: %v", err)
		}
	}))

	cfg.Cluster.Peers = peers
	if err := run(func(*Node) {}); !errors.Is(err, errDowngrade) {
		t.Errorf("started again: %v", err)
	}
	cfg.Security.AllowDowngrade = true
	must(run(func(*Node) {}))
}

// A request is let in while the replica knows no root admin, and sends its body once it does.
func TestAUTH15NoBodyIsHeldBackPastTheRefusal(t *testing.T) {
	cfg := settings(t)
	cfg.HTTP.ReadTimeout, cfg.HTTP.WriteTimeout = time.Hour, time.Hour
	n, err := start(t.Context(), cfg)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(err)
	defer n.Close()
	request(t, n, 201, "POST", "/v1/topics", `{"name":"t"}`)
	n.stopRecovery()
	n.cfg.Cluster.Peers = []config.Peer{{ID: "n1", RaftAddr: cfg.Cluster.Addr, APIAddr: cfg.HTTP.Addr}}
	n.security.open.Store(false)
	var finish []func()
	for route, body := range map[string]string{"purge": `{}`, "seek": `{"to":"newest"}`, "produce": `1`, "produce/batch": `{"messages":[{"payload":1}]}`} {
		conn, err := net.Dial("tcp", n.listeners.api.Addr().String())
		must(err)
		defer conn.Close()
		answers := bufio.NewReader(conn)
		send := func(text string, want int) {
			_, err := io.WriteString(conn, text)
			must(err)
			resp, err := http.ReadResponse(answers, nil)
			must(err)
			if must(resp.Body.Close()); resp.StatusCode != want {
				t.Errorf("%s: %d, want %d", route, resp.StatusCode, want)
			}
		}
		send(fmt.Sprintf("POST /v1/topics/t/%s HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n"+
			"Content-Length: %d\r\nExpect: 100-continue\r\n\r\n", route, len(body)), 100)
		finish = append(finish, func() { send(body, 503) })
	}
	must(n.store.Propose(t.Context(), catalog.CreateUser{Username: model.RootUsername, PasswordHash: "x", Root: true}))
	for _, f := range finish {
		f()
	}
}

// Its users were made with security off, so it never got a root admin.
func TestAUTH15AClusterWithoutARootIsSecuredAllTheSame(t *testing.T) {
	cfg := settings(t)
	n, err := start(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	request(t, n, 201, "POST", "/v1/users", `{"username":"ann","password":"prepared beforehand"}`)
	_ = n.Close()
	member := cfg
	member.Cluster.Peers = []config.Peer{{ID: "n1", RaftAddr: cfg.Cluster.Addr, APIAddr: cfg.HTTP.Addr}}
	secured := cfg
	secured.Security.Enabled = true
	for i, step := range []struct {
		cfg  config.Config
		want error
	}{{member, nil}, {secured, nil}, {member, errDowngrade}, {cfg, nil}, {member, errDowngrade}} {
		n, err := start(t.Context(), step.cfg)
		if !errors.Is(err, step.want) {
			t.Errorf("start %d: %v, want %v", i, err, step.want)
		}
		if err == nil {
			if len(step.cfg.Cluster.Peers) == 0 {
				testutil.Eventually(t, time.Minute, n.members.Registered, "a heartbeat")
			}
			_ = n.Close()
		}
	}
}

// A consume parks while the replica knows no root admin, and is handed a message once it does.
func TestAUTH15NoConsumeWaitsPastTheRefusal(t *testing.T) {
	cfg := settings(t)
	n, err := start(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	request(t, n, 201, "POST", "/v1/topics", `{"name":"t"}`)
	n.stopRecovery()
	n.cfg.Cluster.Peers = []config.Peer{{ID: "n1", RaftAddr: cfg.Cluster.Addr, APIAddr: cfg.HTTP.Addr}}
	n.security.open.Store(false)
	admitted, done := make(chan struct{}), make(chan struct{})
	answer := watchedAnswer{httptest.NewRecorder(), sync.OnceFunc(func() { close(admitted) })}
	go func() {
		defer close(done)
		n.api.ServeHTTP(answer, httptest.NewRequestWithContext(t.Context(), "GET", "http://localhost/v1/topics/t/consume?wait=1h", nil))
	}()
	<-admitted // it is being told that its wait was clamped
	if err := n.store.Propose(t.Context(), catalog.CreateUser{Username: model.RootUsername, PasswordHash: "x", Root: true}); err != nil {
		t.Fatal(err)
	}
	if _, err := n.ingress.Commit(t.Context(), "t", ingress.Message{Content: model.Content{Payload: []byte("1")}, Partition: ingress.AnyPartition}); err != nil {
		t.Fatal(err)
	}
	if <-done; answer.Code != 503 {
		t.Errorf("%d %s, want 503", answer.Code, answer.Body)
	}
}

// watchedAnswer tells when its header is touched.
type watchedAnswer struct {
	*httptest.ResponseRecorder
	touched func()
}

func (w watchedAnswer) Header() http.Header {
	w.touched()
	return w.ResponseRecorder.Header()
}
