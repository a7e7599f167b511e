package sqsapi

import (
	"context"
	"log/slog"
	"net/http"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/narad-mq/narad/internal/api/httpserver"
	"github.com/narad-mq/narad/internal/api/sigv4"
	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/config"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/service/admin"
	"github.com/narad-mq/narad/internal/service/queue"
	"github.com/narad-mq/narad/internal/service/request"
)

// Backends is what the actions call.
type Backends struct {
	Admin     *admin.Service
	Queue     *queue.Service
	Directory queue.Directory
	Keys      AccessKeys // not used with security off
	// Current returns nil once this node may act on its metadata. A nil Current allows all.
	Current func(context.Context) error
}

// Options configures an API.
type Options struct {
	Config   config.SQS
	Secured  bool // security.enabled: requests need a signature
	Clock    clock.Clock
	Logger   *slog.Logger
	Registry prometheus.Registerer // nil = metrics are kept but not exported

	// ClusterSecret signs receipt handles while security is on. Those signed with PreviousSecret stay valid.
	ClusterSecret, PreviousSecret string
}

// API is the SQS interface of a node. Until Begin every action fails with ServiceUnavailable. After
// Stop, requests are still served, so that a drain can finish. It starts no goroutine.
type API struct {
	config  config.SQS
	clock   clock.Clock
	log     *slog.Logger
	limiter *telemetry.Limiter
	metrics *metrics

	secured   bool           // security.enabled
	everybody *access.Caller // the caller of every request while security is off

	serving  atomic.Pointer[Backends] // nil until Begin
	stopping context.Context          // done from Stop on
	stop     context.CancelFunc

	receiptKeys receiptKeys
	attempts    attempts

	calls sync.Pool // *call
}

// errorLogPeriod limits the log lines about server errors to one per action and code in this time.
const errorLogPeriod = time.Second

// New makes an API that is not ready yet; see Begin.
func New(o Options) *API {
	a := &API{
		config: o.Config, clock: o.Clock, log: o.Logger, secured: o.Secured,
		limiter: telemetry.NewLimiter(o.Clock, errorLogPeriod),
		metrics: newMetrics(o.Registry),
	}
	a.receiptKeys = newReceiptKeys(o.ClusterSecret, o.PreviousSecret)
	if !a.secured {
		a.everybody, a.receiptKeys = access.SecurityOff(), newReceiptKeys("", "")
	}
	a.stopping, a.stop = context.WithCancel(context.Background())
	a.calls.New = func() any { return new(call) }
	return a
}

// Begin opens the actions: the node's startup work is done.
func (a *API) Begin(be Backends) { a.serving.Store(&be) }

// Stop marks the beginning of a graceful stop. From then on each response closes its connection.
func (a *API) Stop() { a.stop() }

// Handles reports whether a request on the API port is for this API (SQS-1). With security on, one that
// has neither an action nor a signature is left to the native API, which asks for credentials (PIPE-3):
// a health check of GET / may expect that 401.
func (a *API) Handles(r *http.Request) bool {
	if !a.config.Enabled {
		return false
	}
	if path, _ := httpserver.Target(r); path != "/" && queueInPath(path) == "" {
		return false
	}
	return !a.secured || !NamesNoAction(r) || sigv4.Present(r)
}

// ServeHTTP serves one request that Handles has accepted.
func (a *API) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c := a.calls.Get().(*call)
	*c = call{api: a, be: a.serving.Load(), req: r, resp: w, start: a.clock.Now(), id: newRequestID(), out: c.out}
	c.path, c.query = httpserver.Target(r)
	c.json = r.Header[targetHeader] != nil
	a.metrics.inFlight.Inc()
	defer a.finish(c)
	if err := c.serve(); err != nil {
		c.reject(c.explainRefusal(err))
	}
}

// serve takes the steps that all actions share, and sends the result.
func (c *call) serve() error {
	if err := c.checkForm(); err != nil {
		return err
	}
	if c.be == nil {
		return request.ErrNotReady
	}
	if err := c.admit(); err != nil {
		return err
	}
	input, err := c.decode()
	if err != nil {
		return err
	}
	output, err := c.action.run(c, input)
	if err != nil {
		return err
	}
	c.respond(output)
	return nil
}

// admit identifies the caller and reads the body. A signature covers the body, so a caller counts as
// a stranger, whose connection may be evicted, until all of the body has arrived (AUTH-18).
func (c *call) admit() error {
	if err := c.checkCurrent(); err != nil {
		return err
	}
	if !c.api.secured {
		if fromWebPage(c.req) {
			return errWebPage
		}
		c.caller, c.identity = c.api.everybody, httpserver.RemoteHost(c.req.RemoteAddr)
		return c.readBody()
	}
	httpserver.Stranger(c.ctx())
	if err := c.authenticate(); err != nil {
		return err
	}
	httpserver.Authenticated(c.ctx())
	return nil
}

// finish recovers from a panic, returns what the request holds, and records it.
func (a *API) finish(c *call) {
	if v := recover(); v != nil {
		a.log.Error("sqs handler panicked",
			slog.String("action", c.actionName()), slog.Any("panic", v), slog.String("stack", string(debug.Stack())))
		if c.outcome == "" {
			c.reject(errPanic)
		}
	}
	if c.afterResponse != nil {
		c.afterResponse(c.outcome == outcomeOK)
	}
	c.releaseBody()
	took := a.clock.Now().Sub(c.start)
	a.metrics.observe(c.actionName(), c.outcome, took)
	if a.log.Enabled(context.Background(), slog.LevelDebug) {
		a.log.Debug("sqs request", slog.String("action", c.actionName()), slog.String("code", c.outcome),
			slog.String("request_id", c.id), slog.Duration("took", took))
	}
	c.discardBody()
	out := c.out[:0]
	if cap(out) > bufferKeepMax {
		out = nil
	}
	*c = call{out: out}
	a.calls.Put(c)
}
