package remote

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"log"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

const (
	topic, child, west = "orders", "orders-west", "west" // west is the target's cluster, as the source calls it
	password           = "a password of these tests only"
	patience           = 90 * time.Second // for one step on a busy machine
)

// region is a secured cluster, and its admin's client.
type region struct {
	*client.Client
	nodes []*testutil.Node
	urls  []string
}

var regions atomic.Int32

// launch starts the nodes of a region; open waits for them.
func launch(t testing.TB, size int, env ...string) *region {
	t.Helper()
	if size > 1 && runtime.GOOS != "linux" {
		t.Skip("gives every node an address of its own: Linux only")
	}
	r, number := &region{}, regions.Add(1)
	host := func(i int) string { return fmt.Sprintf("127.%d.%d.%d", 2+os.Getpid()%60, number, i+1) }
	var peers []string
	for i := range size {
		peers = append(peers, fmt.Sprintf("n%d@%s:7953/7952", i+1, host(i)))
	}
	for i := range size {
		n := testutil.NewNode(t, t.TempDir())
		n.Env = append([]string{
			"NARAD_SECURITY_ENABLED=true", "NARAD_SECURITY_ALLOW_PLAINTEXT_RAFT=true", "NARAD_HTTP_METRICS_UNAUTHENTICATED=true",
			"NARAD_ADMIN_PASSWORD=" + password, fmt.Sprintf("NARAD_CLUSTER_SECRET=%x", sha256.Sum256([]byte(host(0)))),
		}, env...)
		if size > 1 {
			n.ID, n.Addr = fmt.Sprint("n", i+1), host(i)+":7952"
			n.Env = append(n.Env, "NARAD_CLUSTER_ADDR="+host(i)+":7953", "NARAD_CLUSTER_ADVERTISE_ADDR="+host(i)+":7953", "NARAD_CLUSTER_PEERS="+strings.Join(peers, ","))
		}
		if !n.Launch() {
			t.Fatalf("%s exited: %s", n.ID, n.LastWords())
		}
		r.nodes, r.urls = append(r.nodes, n), append(r.urls, n.URL)
	}
	return r
}

// open waits until the region serves, and makes the topic with a copy on every node.
func (r *region) open(t testing.TB) {
	t.Helper()
	for _, n := range r.nodes {
		testutil.Eventually(t, patience, n.Ready, n.ID+" to become ready")
	}
	r.Client = must(client.New(strings.Join(r.urls, ","), client.WithBasicAuth("admin", password), client.WithLogger(slog.New(slog.DiscardHandler))))(t)
	t.Cleanup(r.Close)
	r.create(t)
}

func (r *region) create(t testing.TB) {
	t.Helper()
	until(t, func() error {
		_, err := r.EnsureTopic(t.Context(), client.CreateTopic{Name: topic, Partitions: 3, Replicas: len(r.nodes), Retention: 72 * time.Hour})
		return err
	})
}

// end is how many messages the topic has, once every partition answers.
func (r *region) end(t testing.TB) (total int64) {
	t.Helper()
	until(t, func() error {
		d, err := r.DescribeTopic(t.Context(), topic)
		total = 0
		for _, p := range d.PartitionStats {
			if total += p.HighWatermark; !p.Answered() {
				return fmt.Errorf("partition %d: %s", p.Index, p.Status)
			}
		}
		return err
	})
	return total
}

// stored consumes all that the topic has, and returns it by partition and offset.
func (r *region) stored(t testing.TB) []client.Delivery {
	t.Helper()
	total, all := r.end(t), map[client.Place]client.Delivery{}
	until(t, func() error {
		for int64(len(all)) < total {
			got, err := r.Receive(t.Context(), topic, client.ReceiveOptions{Max: 100, Wait: time.Second})
			if len(got) == 0 {
				return cmp.Or(err, fmt.Errorf("%d of %d messages", len(all), total))
			}
			var handles []string
			for _, d := range got {
				all[client.Place{Partition: d.Partition, Offset: d.Offset}], handles = d, append(handles, d.Handle)
			}
			_, _ = r.AckBatch(t.Context(), topic, handles) // what is not acked comes again
		}
		return nil
	})
	return slices.SortedFunc(maps.Values(all), func(a, b client.Delivery) int {
		return cmp.Or(a.Partition-b.Partition, cmp.Compare(a.Offset, b.Offset))
	})
}

// exchange is a request on the link.
type exchange struct {
	http.ResponseWriter
	req    *http.Request
	body   []byte
	target http.Handler
}

// records is how many the request carries; checks have none.
func (x *exchange) records() int { return bytes.Count(x.body, []byte(`"payload":`)) }

// pass lets the target answer.
func (x *exchange) pass() {
	x.req.Body = io.NopCloser(bytes.NewReader(x.body))
	x.target.ServeHTTP(x.ResponseWriter, x.req)
}

// refuse answers in the target's place, as it would.
func (x *exchange) refuse(status int, text string) {
	x.Header().Set("Content-Type", "application/json")
	x.WriteHeader(status)
	fmt.Fprintf(x, `{"error":%q,"code":"refused"}`, text)
}

// refuseAsOlder is refuse by a release that gives no codes.
func (x *exchange) refuseAsOlder(status int, text string) {
	x.Header().Set("Content-Type", "application/json")
	x.WriteHeader(status)
	fmt.Fprintf(x, `{"error":%q}`, text)
}

// cut ends the connection without an answer.
func (*exchange) cut() { panic(http.ErrAbortHandler) }

// unheard is the same request, whose answer nobody gets.
func (x *exchange) unheard(ctx context.Context) *exchange {
	return &exchange{httptest.NewRecorder(), x.req.Clone(ctx), x.body, x.target}
}

func slowed(by time.Duration) func(*exchange) {
	return func(x *exchange) {
		<-time.After(by)
		x.pass()
	}
}

// pair is two regions with the topic, of which the source knows the target as a remote.
type pair struct {
	t              testing.TB
	source, target *region
	url            string // of the link: a balancer before the target's nodes
	fault          atomic.Pointer[func(*exchange)]
}

func newPair(t testing.TB, size int) *pair {
	t.Helper()
	p := &pair{t: t, target: launch(t, size)}
	p.link((*exchange).pass)
	var turn atomic.Int64
	balancer := &httputil.ReverseProxy{
		Transport: &http.Transport{MaxIdleConnsPerHost: 64}, ErrorLog: log.New(io.Discard, "", 0),
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(&url.URL{Scheme: "http", Host: strings.TrimPrefix(p.target.urls[turn.Add(1)%int64(size)], "http://")})
		},
	}
	link := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if body, err := io.ReadAll(r.Body); err == nil {
			(*p.fault.Load())(&exchange{w, r, body, balancer})
		}
	}))
	t.Cleanup(link.Close)
	p.url = link.URL
	p.source = launch(t, size, "NARAD_REMOTES_ALLOW_ADDRESSES=127.0.0.0/8", "NARAD_REMOTES_ALLOWED_PORTS="+must(url.Parse(link.URL))(t).Port())
	p.target.open(t)
	p.source.open(t)
	must(p.target.CreateUser(t.Context(), "replicator", password, client.Grant{Action: client.ActionProduce, Patterns: []string{topic}}))(t)
	p.addRemote()
	return p
}

func (p *pair) addRemote() {
	must(p.source.CreateRemote(p.t.Context(), west, client.RemoteSettings{URL: p.url, Username: "replicator", Password: password}))(p.t)
}

// link sets what becomes of requests from now on.
func (p *pair) link(f func(*exchange)) { p.fault.Store(&f) }

func (p *pair) attach(lanes int) {
	p.t.Helper()
	must(p.source.AttachRemote(p.t.Context(), topic, child, client.AttachRemote{Remote: west, From: client.FromEarliest, Lanes: lanes}))(p.t)
}

// produce commits payloads to partition 0 of the source, under one key.
func (p *pair) produce(payloads ...string) {
	p.t.Helper()
	var ms []client.Message
	for _, payload := range payloads {
		ms = append(ms, client.Message{Key: []byte("k"), Payload: []byte(payload), Pin: client.Partition(0)})
	}
	must(p.source.ProduceBatchCommitted(p.t.Context(), topic, ms))(p.t)
}

// await waits until the child is in a state with so many messages behind.
func (p *pair) await(state string, lag int64) (c client.ChildStatus) {
	p.t.Helper()
	until(p.t, func() error {
		list, err := p.source.Children(p.t.Context(), topic)
		if err != nil {
			return err
		}
		if c = list.Children[0]; c.State != state || c.LagMessages != lag || !c.LagComplete {
			return fmt.Errorf("%+v, want %s with a lag of %d", c, state, lag)
		}
		return nil
	})
	return c
}

// arrived holds the target to these payloads, in this order.
func (p *pair) arrived(want ...string) {
	p.t.Helper()
	p.await("running", 0)
	var got []string
	for _, d := range p.target.stored(p.t) {
		got = append(got, string(d.Payload))
	}
	if !slices.Equal(got, want) {
		p.t.Fatalf("the target has %d messages, want %d:\n%.20q\n%.20q", len(got), len(want), got, want)
	}
}

// same holds the target to the source: every message once, and those of one key and partition in order.
// Payloads have to differ from each other.
func (p *pair) same() (messages int) {
	p.t.Helper()
	missing, last := map[string]client.Delivery{}, map[string]int64{}
	source, target := p.source.stored(p.t), p.target.stored(p.t)
	for _, d := range source {
		missing[string(d.Payload)] = d
	}
	for _, d := range target {
		was, ok := missing[string(d.Payload)]
		sequence := fmt.Sprint(was.Partition, was.Key)
		switch {
		case !ok:
			p.t.Fatalf("the target has %.40q twice, or from nowhere; %d messages, the source %d", d.Payload, len(target), len(source))
		case !bytes.Equal(d.Key, was.Key):
			p.t.Fatalf("%.40q has the key %q, want %q", d.Payload, d.Key, was.Key)
		case d.Key != nil && was.Offset < last[sequence]:
			p.t.Fatalf("key %q: offset %d of the source came after %d", d.Key, was.Offset, last[sequence])
		}
		last[sequence] = was.Offset
		delete(missing, string(d.Payload))
	}
	if len(missing) > 0 {
		p.t.Fatalf("the target lacks %d of %d messages", len(missing), len(source))
	}
	return len(target)
}

// numbered are messages of about 100 bytes that differ from all others, every fifth without a key.
func numbered(n int) []client.Message {
	ms := make([]client.Message, n)
	for i := range ms {
		number := numbers.Add(1)
		ms[i].Payload = fmt.Appendf(nil, `{"n":%d,"text":"%80s"}`, number, "")
		if number%5 != 0 {
			ms[i].Key = fmt.Append(nil, "key-", number%997)
		}
	}
	return ms
}

var numbers atomic.Int64

// until tries until there is no error.
func until(t testing.TB, try func() error) {
	t.Helper()
	var err error
	defer func() {
		if err != nil {
			t.Log(err)
		}
	}()
	testutil.Eventually(t, patience, func() bool { err = try(); return err == nil }, "the end of this error:")
}

func must[T any](v T, err error) func(testing.TB) T {
	return func(t testing.TB) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}
