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
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/service/admin"
	"github.com/narad-mq/narad/internal/service/queue"
	"github.com/narad-mq/narad/internal/service/request"
)

// Backends is what the routes call.
type Backends struct {
	Auth   Authenticator // only used with security on
	Admin  *admin.Service
	Queue  *queue.Service
	Health Health
	// Current returns nil once this node may act on its metadata: at once, unless it has been out of
	// contact with the others. model.ErrBehind means that it cannot catch up. A nil Current allows all.
	Current func(context.Context) error
}

// Options configures an API.
type Options struct {
	Config   config.HTTP
	Secured  bool // security.enabled: requests need credentials
	Clock    clock.Clock
	Logger   *slog.Logger
	Registry prometheus.Registerer // nil = metrics are kept but not exported
	Metrics  http.Handler          // serves /metrics; nil = 404
	// Starting returns why the node is not ready before Begin, if it knows. It may be nil.
	Starting func() error
}

// API is the HTTP interface of a node. It serves requests as soon as it exists. Until Begin, only the
// health routes work, and all others return 503 "not ready". After Stop, /healthz returns 503 but
// requests are still served, so that a drain can finish (H-2). It starts no goroutine.
type API struct {
	clock   clock.Clock
	log     *slog.Logger
	limiter *telemetry.Limiter
	metrics *metrics

	scrape      http.Handler   // /metrics; nil = 404
	scrapeOnly  bool           // /metrics is on the separate listener alone
	openMetrics bool           // /metrics on the API port needs no credentials
	secured     bool           // security.enabled
	everybody   *access.Caller // the caller of every request while security is off

	legacyClients []string // http.legacy_clients

	starting func() error
	serving  atomic.Pointer[Backends] // nil until Begin
	stopping context.Context          // done from Stop on
	stop     context.CancelFunc

	calls    sync.Pool // *call
	buffers  buffers
	decoders decoders
}

// errorLogPeriod limits the log lines about 5xx responses to one per operation and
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

// Stop marks the beginning of a graceful stop. Requests are still served, but each
// response closes its connection, and a backup ends.
func (a *API) Stop() { a.stop() }

// ServeHTTP serves one request on the API port.
func (a *API) ServeHTTP(w http.ResponseWriter, r *http.Request) { a.serve(w, r, false) }

// Connected implements httpserver.Handler: failed logins are counted by client address (AUTH-16).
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
	*c = call{api: a, req: r, resp: w, start: a.clock.Now(), route: &unmatched}
	c.path, c.query = httpserver.Target(r)
	w.Header()["Cache-Control"] = noStoreHeader
	a.metrics.inFlight.Inc()
	defer a.finish(c)
	if err := a.handle(c, ops); err != nil {
		c.markIfAnonymous()
		a.reject(c, err)
	}
}

// markIfAnonymous lets the listener evict the connection of an unauthenticated request. It comes before
// the response, which a client can stall (AUTH-18).
func (c *call) markIfAnonymous() {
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
	if c.name, c.child = names[0], names[1]; strings.HasPrefix(c.path, "/v1/topics") {
		c.topic = c.name
	}
	known := r != nil && r.takes(c.req.Method)
	if known {
		c.route = r
	}
	if be != nil && (r == nil || !r.ops) {
		if err := c.checkCurrent(be); err != nil {
			return err
		}
	}
	if err := a.authenticate(c, r, ops, be); err != nil {
		return err
	}
	c.markIfAnonymous()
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
	if err := c.rejectUnsupported(); err != nil {
		return err
	}
	return r.handle(a, c, be)
}

// finish recovers from a panic and records the request. It is deferred, so it runs after the handler's
// own deferred calls.
func (a *API) finish(c *call) {
	if v := recover(); v != nil {
		a.log.Error("http handler panicked",
			slog.String("op", c.route.op), slog.Any("panic", v), slog.String("stack", string(debug.Stack())))
		if c.status == 0 {
			a.reject(c, errPanic)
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

// reject sends an error response.
func (a *API) reject(c *call, err error) {
	r := request.Translate(c.route.op, err)
	if request.LogServerError(a.log, a.limiter, c.route.op, c.topic, r) {
		a.metrics.serverErrors.Inc()
	}
	if r.RetryAfter != "" {
		c.resp.Header().Set("Retry-After", r.RetryAfter)
	}
	if r.Status == 401 {
		c.resp.Header().Set("WWW-Authenticate", c.challenge())
	}
	if request.ClosesConnection(r) {
		c.resp.Header().Set("Connection", "close")
	}
	if r.Status == 405 {
		c.resp.Header().Set("Allow", allowed(c.path))
	}
	c.resp.Header().Set("X-Content-Type-Options", "nosniff")
	contentType, body := request.ErrorBody(r)
	_ = c.send(r.Status, contentType, body)
}
