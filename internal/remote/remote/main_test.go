package remote

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/goleak"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/config"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/metastore"
	"github.com/narad-mq/narad/internal/testing/clocktest"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	secret   = "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f"
	password = "a-password-of-a-remote-user"
	host     = "west.narad.test"
	targetID = "00000000000000aa"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantErr(t testing.TB, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("got error %v, want %v", err, want)
	}
}

func wantClass(t testing.TB, err error, want Class) {
	t.Helper()
	if ClassOf(err) != want {
		t.Fatalf("got %v, want class %q", err, want)
	}
}

// rig is a registry over a real metastore, with a DNS server of its own and a remote west, which is
// an HTTPS server.
type rig struct {
	*Registry
	t     *testing.T
	clk   *clocktest.Fake
	admin *access.Caller
	dns   *dnsServer
	ca    testutil.Authority
	west  Fields

	handler  atomic.Pointer[http.HandlerFunc]
	cert     atomic.Pointer[tls.Certificate]
	requests atomic.Int64
}

func newRig(t *testing.T) *rig {
	g := newRigWithoutRemotes(t)
	must(t, g.create("west", g.west))
	return g
}

func newRigWithoutRemotes(t *testing.T) *rig {
	t.Parallel()
	g := &rig{t: t, clk: clocktest.NewFake(time.Now()), dns: newDNSServer(t), ca: testutil.NewAuthority(t, time.Now().Add(time.Hour))}
	g.serve(func(w http.ResponseWriter, _ *http.Request) { say(w, 202, `{"accepted":1}`) })
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		g.requests.Add(1)
		(*g.handler.Load())(w, r)
	}))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.TLS = &tls.Config{GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return g.cert.Load(), nil }}
	server.StartTLS()
	t.Cleanup(server.Close)
	port := server.Listener.Addr().(*net.TCPAddr).Port

	store, err := metastore.Open(t.Context(), metastore.Options{
		Dir: t.TempDir(), NodeID: "n1", BindAddr: "127.0.0.1:0", APIAddr: "127.0.0.1:1", Clock: clock.Real(), Logger: telemetry.Discard(),
	})
	must(t, err)
	t.Cleanup(func() { must(t, store.Close()) })
	must(t, store.WaitReady(t.Context()))
	hash := "$2a$10$" + strings.Repeat("a", 53)
	must(t, store.Propose(t.Context(), catalog.CreateUser{Username: "admin", PasswordHash: hash, Root: true}))
	g.admin, err = access.LeaderCaller(store, access.Identity{Username: "admin", Stamp: access.StampOf(hash)})
	must(t, err)
	g.open(Options{
		Config:   config.Remotes{AllowedHosts: []string{"*.narad.test"}, AllowedPorts: []int{port}, AllowAddresses: []string{"127.0.0.1/32"}},
		Security: config.Security{Enabled: true}, Secret: secret, Node: "n1", Store: store, Resolver: g.dns.resolver(), Clock: g.clk, Logger: telemetry.Discard(),
	})
	g.west = Fields{
		URL: new(fmt.Sprintf("https://%s:%d", host, port)), Username: new("east"), Password: new(password),
		CAPEM: new(g.present(g.ca, host, time.Hour)), Private: true,
	}
	return g
}

func (g *rig) open(o Options) {
	o.Registry = prometheus.NewRegistry()
	r, err := Open(o)
	must(g.t, err)
	g.t.Cleanup(func() { must(g.t, r.Close()) })
	g.Registry = r
}

// restart opens the registry again with other settings.
func (g *rig) restart(edit func(*Options)) {
	must(g.t, g.Close())
	o := g.opts
	edit(&o)
	g.open(o)
}

// present has the server show a new certificate, and answers the PEM of its CA.
func (g *rig) present(ca testutil.Authority, name string, life time.Duration) string {
	certFile, keyFile, caFile := ca.Files(g.t, name, time.Now().Add(life), ca)
	cert, err := tls.LoadX509KeyPair(certFile, keyFile)
	must(g.t, err)
	g.cert.Store(&cert)
	pem, err := os.ReadFile(caFile)
	must(g.t, err)
	return string(pem)
}

func (g *rig) serve(h http.HandlerFunc) { g.handler.Store(&h) }

func (g *rig) create(name string, f Fields) error {
	_, err := g.Create(g.t.Context(), g.admin, name, f)
	return err
}

func (g *rig) update(f Fields) error {
	_, err := g.Update(g.t.Context(), g.admin, "west", f)
	return err
}

var oneMessage = `{"messages":[{"payload":"` + strings.Repeat("a", 1000) + `"}]}`

func (g *rig) produce() error {
	c, err := g.Client("west")
	if err != nil {
		return err
	}
	slot, err := c.Slot(g.t.Context())
	if err != nil {
		return err
	}
	defer slot.Release()
	return slot.Produce(g.t.Context(), "orders", []byte(oneMessage), 1)
}

func (g *rig) check() Verdict {
	v, err := g.Check(g.t.Context(), CheckRequest{Remote: "west", Topic: "orders"})
	must(g.t, err)
	return v
}

func say(w http.ResponseWriter, status int, body string) {
	if strings.HasPrefix(body, "{") {
		w.Header().Set("Content-Type", "application/json")
	}
	w.WriteHeader(status)
	_, _ = io.WriteString(w, body)
}

// olderRelease answers like a Narad without origins, compression, large batches and parent ids. What
// this release answers is checked against its binary, in tests/conformance.
type olderRelease struct {
	children     string
	open, single bool // security is off; it has no batch produce
}

func (o olderRelease) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	switch _, given, _ := r.BasicAuth(); {
	case given != password && !o.open:
		say(w, 401, `{"error":"authentication required"}`)
	case r.URL.Path == "/v1/users":
		say(w, 403, `{"error":"admin required"}`)
	case strings.HasSuffix(r.URL.Path, "/children"):
		say(w, 200, `{"parent":"orders","children":`+cmp.Or(o.children, "[]")+`}`)
	case r.Method == http.MethodGet:
		say(w, 200, `{"name":"orders","id":"`+targetID+`"}`)
	case o.single:
		http.NotFound(w, r)
	case !strings.HasPrefix(string(body), `{"messages"`):
		say(w, 400, `{"error":"invalid json: unknown"}`)
	case string(body) == oneMessage:
		say(w, 202, `{"accepted":1}`)
	case strings.Count(string(body), "{}") > olderBatchMax:
		say(w, 400, `{"error":"too many messages: more than 100"}`)
	default:
		say(w, 400, `{"error":"message 0: message required"}`)
	}
}
