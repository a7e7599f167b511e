package httpapi

import (
	"bufio"
	"cmp"
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	promtest "github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/narad-mq/narad/internal/api/httpserver"
	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/config"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/cluster/metastore"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/queue/ingress"
	"github.com/narad-mq/narad/internal/queue/router"
	"github.com/narad-mq/narad/internal/service/admin"
	"github.com/narad-mq/narad/internal/service/queue"
	"github.com/narad-mq/narad/internal/service/request"
	"github.com/narad-mq/narad/internal/service/topics"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// fake stands in for the floors below where a test needs an answer they give only
// when something is broken. Its zero value knows topic "t" with 3 partitions.
type fake struct {
	queue.Router // nil: the fake has no peek, purge or seek
	admin.Topics // nil: nor SQS queues
	admin.Stats  // nil: nor their counts

	stats    []model.PartitionStats          // of whatever is described
	degraded []string                        // of Health
	err      error                           // answered by every operation
	deliver  []model.Delivery                // what a consume returns
	message  *model.Message                  // what a replay returns
	accept   func(ctx context.Context) error // called by Accept and AcceptMany
	consume  func(ctx context.Context) ([]model.Delivery, error)

	mu       sync.Mutex // guards the rest
	accepted []ingress.Message
	released []model.Handle
}

func (f *fake) view() *model.TopicView {
	return &model.TopicView{
		Topic:  model.Topic{Name: "t", ID: "00112233aabbccdd", Partitions: 3, RetentionMS: 1, VisibilityTimeoutMS: 2, MaxInFlight: 3, MaxAckedAhead: 4, CreatedAt: 5},
		Owners: []string{"n", "n", "n"},
	}
}

func (f *fake) Topic(name string) (*model.TopicView, bool) { return f.view(), name == "t" }

func (*fake) ConfirmGone(context.Context, string, model.Incarnation) (metastore.Confirmation, error) {
	return metastore.Live, nil
}

func (f *fake) ListTopics(string, int) ([]*model.TopicView, bool) {
	return []*model.TopicView{f.view()}, false
}

func (f *fake) Create(context.Context, topics.CreateRequest) (*model.TopicView, error) {
	return f.view(), f.err
}

func (f *fake) Alter(context.Context, string, topics.AlterRequest) (*model.TopicView, error) {
	return f.view(), f.err
}

func (f *fake) Delete(context.Context, string, access.Identity) error { return f.err }

func (f *fake) CheckCreate(topics.CreateRequest) error { return nil }

func (f *fake) Consume(ctx context.Context, _ model.ConsumeRequest) ([]model.Delivery, error) {
	if f.consume != nil {
		return f.consume(ctx)
	}
	return f.deliver, f.err
}

func (f *fake) Read(context.Context, string, int, int64) (model.Message, bool, error) {
	if f.err != nil || f.message == nil {
		return model.Message{}, false, f.err
	}
	return *f.message, true, nil
}

func (f *fake) Release(_ context.Context, _ string, ds []model.Delivery) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i := range ds {
		f.released = append(f.released, ds[i].Handle)
	}
}

func (f *fake) releases() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.released)
}

func (f *fake) Settle(context.Context, string, model.Settlement) error { return f.err }

func (f *fake) SettleMany(_ context.Context, _ string, hs []model.Settlement) ([]error, error) {
	errs := make([]error, len(hs))
	for i := range errs {
		errs[i] = f.err
	}
	return errs, nil
}

func (f *fake) CountRejected(string) {}

func (f *fake) Describe(context.Context, string, int) (router.Details, error) {
	return router.Details{View: f.view(), Stats: append([]model.PartitionStats{}, f.stats...)}, f.err
}

func (f *fake) Accept(ctx context.Context, topic string, m ingress.Message) error {
	return f.AcceptMany(ctx, topic, []ingress.Message{m})
}

func (f *fake) CommitStream(ctx context.Context, topic string, _ ingress.Stream, ms []ingress.Message) error {
	return f.AcceptMany(ctx, topic, ms)
}

func (f *fake) AcceptMany(ctx context.Context, _ string, ms []ingress.Message) error {
	if f.accept != nil {
		if err := f.accept(ctx); err != nil {
			return err
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.err == nil {
		f.accepted = append(f.accepted, ms...)
	}
	return f.err
}

func (f *fake) Commit(ctx context.Context, topic string, m ingress.Message) (ingress.Position, error) {
	return ingress.Position{}, f.Accept(ctx, topic, m)
}

func (f *fake) CommitMany(ctx context.Context, topic string, ms []ingress.Message) ([]ingress.Position, error) {
	return make([]ingress.Position, len(ms)), f.AcceptMany(ctx, topic, ms)
}

func (f *fake) Ready() error { return f.err }

func (f *fake) Degraded() []string { return f.degraded }

func (f *fake) backends() parts {
	return parts{
		Backends{Queue: f.queue(queue.Options{Config: config.Default().HTTP}), Health: f},
		admin.Options{Directory: f, Topics: f, Stats: f},
	}
}

// queue returns a service over f.
func (f *fake) queue(o queue.Options) *queue.Service {
	o.Directory, o.Router, o.Clock, o.Logger = f, f, clock.Real(), telemetry.Discard()
	if o.Ingress == nil {
		o.Ingress = f
	}
	return queue.New(o)
}

// server is a real HTTP server over an API.
type server struct {
	api   *API
	parts parts // as last opened
	cfg   config.HTTP
	addr  string
	reg   *prometheus.Registry
	log   *lockedBuffer
	stop  func() // idempotent
}

// lockedBuffer collects log lines.
type lockedBuffer struct {
	mu sync.Mutex // guards b
	b  strings.Builder
}

func (l *lockedBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *lockedBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

// serve starts a server that has not begun.
func serve(t testing.TB, edit func(*config.HTTP)) *server {
	t.Helper()
	return serveWith(t, edit, false)
}

func serveWith(t testing.TB, edit func(*config.HTTP), secured bool) *server {
	t.Helper()
	cfg := config.Default().HTTP
	if edit != nil {
		edit(&cfg)
	}
	s := &server{cfg: cfg, reg: prometheus.NewRegistry(), log: &lockedBuffer{}}
	log, err := telemetry.NewLogger(s.log, "info", "json")
	if err != nil {
		t.Fatal(err)
	}
	s.api = New(Options{
		Config: cfg, Secured: secured, Clock: clock.Real(), Logger: log, Registry: s.reg,
		Metrics: promhttp.HandlerFor(s.reg, promhttp.HandlerOpts{}),
	})
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s.addr = l.Addr().String()
	srv := httpserver.New(s.api, cfg, s.api.log, nil)
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = srv.Serve(httpserver.LimitListener(l, cfg.MaxConnections, clock.Real()))
	}()
	s.stop = func() {
		_ = srv.Close()
		<-done
		http.DefaultClient.CloseIdleConnections()
	}
	t.Cleanup(s.stop)
	return s
}

// serveFake starts a server over a fake.
func serveFake(t testing.TB, f *fake, edit func(*config.HTTP)) *server {
	t.Helper()
	s := serve(t, edit)
	s.begin(f, queue.Options{})
	return s
}

// parts are the backends of an API, with the options of its admin service.
type parts struct {
	Backends
	admin.Options
}

// open opens the routes, again if need be. Without a Leader, this node is the leader.
func (s *server) open(p parts) {
	s.parts = p
	p.Secured, p.Timeout, p.Clock, p.Logger = s.api.secured, s.cfg.ChangeTimeout(), clock.Real(), s.api.log
	p.Leader = cmp.Or[admin.Leader](p.Leader, &hop{leads: true})
	p.Nodes = cmp.Or[admin.Nodes](p.Nodes, &nodes{})
	p.Admin = admin.New(p.Options)
	s.api.Begin(p.Backends)
}

// change forwards a change to this node.
func (s *server) change(ctx context.Context, op noderpc.Op, ch peer.Change) peer.Answer {
	return s.api.serving.Load().Admin.Change(ctx, op, ch)
}

// begin opens the routes over a fake. The service has the server's settings.
func (s *server) begin(f *fake, o queue.Options) {
	be := f.backends()
	o.Config, o.Registry = s.cfg, s.reg
	be.Queue = f.queue(o)
	s.open(be)
}

// holdBatchBudget takes size bytes of the budget for batch bodies, as a request that is being read does.
func (s *server) holdBatchBudget(t testing.TB, size int64) (release func()) {
	t.Helper()
	p, err := s.api.serving.Load().Queue.AdmitProduce(request.Caller{Caller: access.SecurityOff()}, "t", true)
	if err := cmp.Or(err, p.Body.Grow(size)); err != nil {
		t.Fatalf("%d bytes of the batch budget are not free: %v", size, err)
	}
	return p.Close
}

// expectFreeBatchBudget fails the test if finished requests still hold any of that budget.
func (s *server) expectFreeBatchBudget(t testing.TB) {
	t.Helper()
	s.idle(t)
	s.holdBatchBudget(t, s.cfg.MaxBatchBodyBytesInFlight)()
}

// idle waits until every request is recorded, which is after its answer was sent.
func (s *server) idle(t testing.TB) {
	t.Helper()
	testutil.Eventually(t, 5*time.Second, func() bool { return promtest.ToFloat64(s.api.metrics.inFlight) == 0 }, "requests to end")
}

// answer is a response read to its end.
type answer struct {
	status int
	header http.Header
	body   string
}

// do sends one request with the client header. header holds "Name: value" lines;
// a line "-Name" leaves a default header out.
func (s *server) do(t testing.TB, method, path, body string, header ...string) answer {
	t.Helper()
	var rd io.Reader
	if body != "" {
		rd = strings.NewReader(body)
	}
	req, err := http.NewRequest(method, "http://"+s.addr+path, rd)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set(clientHeader, "test")
	for _, h := range header {
		if name, ok := strings.CutPrefix(h, "-"); ok {
			req.Header.Del(name)
			continue
		}
		name, value, _ := strings.Cut(h, ": ")
		req.Header.Set(name, value)
	}
	client := http.Client{
		Timeout:       20 * time.Second,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	resp, err := client.Do(req)
	if err != nil {
		t.Fatalf("%s %s: %v", method, path, err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatalf("%s %s: read body: %v", method, path, err)
	}
	return answer{resp.StatusCode, resp.Header, string(b)}
}

// raw sends bytes on a fresh connection and returns all that comes back until the
// server closes it or d passes.
func (s *server) raw(t testing.TB, d time.Duration, parts ...string) string {
	t.Helper()
	conn, err := net.Dial("tcp", s.addr)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(d))
	for _, p := range parts {
		if _, err := io.WriteString(conn, p); err != nil {
			break // refused while sending: the answer tells
		}
	}
	var out strings.Builder
	_, _ = io.Copy(&out, bufio.NewReader(conn))
	return out.String()
}

// expect compares status and text of an answer; a text of "" is an empty body.
func (a answer) expect(t testing.TB, status int, text string) {
	t.Helper()
	if a.status != status {
		t.Fatalf("status %d (body %s), want %d", a.status, a.body, status)
	}
	if text == "" && a.body != "" || !strings.Contains(a.body, text) {
		t.Fatalf("body %q, want %q in it", a.body, text)
	}
}

func (f *fake) DescribeAll(_ context.Context, views []*model.TopicView) ([]router.Details, error) {
	return make([]router.Details, len(views)), f.err
}

// noMessages is the depth of what is empty.
const noMessages = `"messages":{"ready":0,"leased":0,"delayed":0,"oldest_ready_age_ms":0,"oldest_unsettled_age_ms":0}`
