package httpapi

import (
	"context"
	"log/slog"
	"net/http"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/narad-mq/narad/internal/api/httpserver"
	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/config"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/queue/router"
	"github.com/narad-mq/narad/internal/remote/remote"
	"github.com/narad-mq/narad/internal/service/queue"
	"github.com/narad-mq/narad/internal/service/request"
	"github.com/narad-mq/narad/internal/service/users"
)

// Router reaches whatever node owns a partition: package router.
type Router interface {
	// Describe reports a topic with the state of its partitions.
	Describe(ctx context.Context, topic string, partition int) (router.Details, error)
	DescribeAll(ctx context.Context, views []*model.TopicView) ([]router.Details, error)
}

// Backends is what the routes work on. Every field is required, Auth only while
// security is on, Forward and Nodes only with peers: without them this node decides.
type Backends struct {
	Auth      Authenticator
	Directory Directory
	Topics    Topics
	Schemas   Schemas
	Users     Users
	Remotes   *remote.Registry
	Links     Links
	Children  Children
	Router    Router
	Queue     *queue.Service
	Health    Health
	Members   Members
	Nodes     Nodes
	Duties    Duties
	Forward   Forward
	Authority users.Leader // decides changes of users while this node leads
}

// Options is what an API is made of.
type Options struct {
	Config   config.HTTP
	Secured  bool // security.enabled: requests need credentials
	Clock    clock.Clock
	Logger   *slog.Logger
	Registry prometheus.Registerer // nil = metrics are kept but not exported
	Metrics  http.Handler          // serves /metrics; nil = 404
	// Starting is why the node is not ready before Begin, if it can tell; it may be nil.
	Starting func() error
}

// API is the HTTP interface of a node. It answers from the moment it is made:
// until Begin, health is served and every other route is 503 "not ready"; after
// Stop, /healthz turns 503 and requests are still served, so that a drain can
// finish (H-2). It starts no goroutine.
type API struct {
	clock   clock.Clock
	log     *slog.Logger
	limiter *telemetry.Limiter
	metrics *metrics

	scrape      http.Handler   // /metrics; nil = nowhere
	scrapeOnly  bool           // /metrics is on the separate listener alone
	openMetrics bool           // /metrics on the API port needs no credentials
	secured     bool           // security.enabled
	everybody   *access.Caller // of each request while security is off

	legacyClients []string // http.legacy_clients

	writeBudget time.Duration // of a metadata change, see changeContext

	starting func() error
	serving  atomic.Pointer[Backends] // nil until Begin
	stopping context.Context          // done from Stop on
	stop     context.CancelFunc

	calls    sync.Pool // *call
	buffers  buffers
	decoders decoders
}

// errorLogPeriod limits the log lines about 5xx answers: one per operation and
// code in this time. All of them are counted.
const errorLogPeriod = time.Second

// New makes an API that is not ready yet; see Begin.
func New(o Options) *API {
	a := &API{
		clock: o.Clock, log: o.Logger, starting: o.Starting,
		limiter:     telemetry.NewLimiter(o.Clock, errorLogPeriod),
		metrics:     newMetrics(o.Registry),
		scrape:      o.Metrics,
		scrapeOnly:  o.Config.MetricsAddr != "",
		openMetrics: o.Config.MetricsUnauthenticated && o.Config.MetricsAddr == "",
		secured:     o.Secured,
		writeBudget: o.Config.ChangeTimeout(),

		legacyClients: o.Config.LegacyClients,
	}
	if !a.secured {
		a.everybody = access.SecurityOff()
	}
	a.stopping, a.stop = context.WithCancel(context.Background())
	a.calls.New = func() any { return new(call) }
	return a
}

// Begin opens the routes: the node's startup work is done.
func (a *API) Begin(be Backends) { a.serving.Store(&be) }

// Stop marks the beginning of a graceful stop. Requests are served on, each
// answer closing its connection; a backup ends.
func (a *API) Stop() { a.stop() }

// ServeHTTP answers one request on the API port.
func (a *API) ServeHTTP(w http.ResponseWriter, r *http.Request) { a.serve(w, r, false) }

// Connected implements httpserver.Handler: guesses are counted by where they come from (AUTH-16).
func (a *API) Connected(ctx context.Context, addr string) context.Context {
	return access.WithConn(ctx, addr)
}

// OpsHandler is the handler of the separate metrics listener: /metrics, /healthz
// and /readyz alone.
func (a *API) OpsHandler() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { a.serve(w, r, true) })
}

func (a *API) serve(w http.ResponseWriter, r *http.Request, ops bool) {
	c := a.calls.Get().(*call)
	*c = call{api: a, req: r, resp: w, stopping: a.stopping, start: a.clock.Now(), route: &unmatched}
	c.path, c.query = target(r)
	w.Header()["Cache-Control"] = noStoreHeader
	a.metrics.inFlight.Inc()
	defer a.finish(c)
	if err := a.handle(c, ops); err != nil {
		c.yieldIfStranger()
		a.refuse(c, err)
	}
}

// yieldIfStranger comes before an answer, which a client can hold up: who was not let in has no
// claim to a connection (AUTH-18).
func (c *call) yieldIfStranger() {
	if c.caller == nil {
		httpserver.Stranger(c.req.Context())
	}
}

// handle takes the steps of the request pipeline that all routes share (PIPE-1 to PIPE-11).
// ops is the separate metrics listener.
func (a *API) handle(c *call, ops bool) error {
	be := a.serving.Load()
	r, names := resolve(c.req.Method, c.path)
	if r != nil && (ops && !r.ops || !ops && a.scrapeOnly && r.path == metricsPath) {
		r = nil // not on this listener
	}
	if strings.HasPrefix(c.path, "/v1/topics") {
		c.topic, c.child = names[0], names[1]
	} else {
		c.user = names[0]
	}
	known := r != nil && r.takes(c.req.Method)
	if known {
		c.route = r
	}
	if be != nil && (r == nil || !r.ops) {
		if err := c.mayAct(be); err != nil {
			return err
		}
	}
	if err := a.admit(c, r, ops, be); err != nil {
		return err
	}
	c.yieldIfStranger()
	switch {
	case crossSite(c.req):
		return errCrossSite
	case r == nil:
		return errNoRoute
	case !known:
		return errMethod
	case be == nil && !r.ops:
		return request.ErrNotReady
	}
	if err := a.rejectUnsupported(c, be); err != nil {
		return err
	}
	if r.change != 0 {
		c.shownBy = be.Forward
	}
	err := r.handle(a, c, be)
	if err != nil && a.readmit(c, be, err) {
		return r.handle(a, c, be)
	}
	return err
}

// finish contains a panic of the request and records it. It runs deferred, after
// every deferred release of the handlers.
func (a *API) finish(c *call) {
	if v := recover(); v != nil {
		a.log.Error("http handler panicked",
			slog.String("op", c.route.op), slog.Any("panic", v), slog.String("stack", string(debug.Stack())))
		if c.status == 0 {
			a.refuse(c, errPanic)
		}
	}
	took := a.clock.Now().Sub(c.start)
	a.metrics.observe(c, took)
	if a.log.Enabled(context.Background(), slog.LevelDebug) {
		a.log.Debug("http request", slog.String("method", c.req.Method), slog.String("route", c.route.label()),
			slog.Int("status", c.status), slog.Duration("took", took))
	}
	*c = call{}
	a.calls.Put(c)
}

// refuse answers with an error.
func (a *API) refuse(c *call, err error) {
	r := request.Translate(c.route.op, err)
	if r.Status >= 500 {
		a.serverError(c, r)
	}
	if r.RetryAfter != "" {
		c.resp.Header().Set("Retry-After", r.RetryAfter)
	}
	if r.Status == 401 {
		c.resp.Header().Set("WWW-Authenticate", challenge)
	}
	if r.Status == request.ErrClientGone.Status || aboutNode(r) {
		c.resp.Header().Set("Connection", "close")
	}
	if r.Status == 405 {
		c.resp.Header().Set("Allow", allowed(c.path))
	}
	c.resp.Header().Set("X-Content-Type-Options", "nosniff")
	contentType, body := request.ErrorBody(r)
	_ = c.send(r.Status, contentType, body)
}

// serverError counts and logs a 5xx. A probe that finds a node not ready is told
// so, which is no error of the node.
func (a *API) serverError(c *call, r *refusal) {
	if r.Code == request.CodeNotReady || r.Code == "shutting_down" {
		return
	}
	if !c.onBehalf { // counted where the client arrived
		a.metrics.serverErrors.Inc()
	}
	op := c.route.op
	if !a.limiter.Allow(op + "/" + r.Code) {
		return
	}
	var err error = r
	if r.Cause != nil {
		err = r.Cause
	}
	attrs := []any{slog.String("op", op), slog.Any("err", err)}
	if c.topic != "" {
		attrs = append(attrs, slog.String("topic", c.topic))
	}
	a.log.Error("http server error", attrs...)
}
