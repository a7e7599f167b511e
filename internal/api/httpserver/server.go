// Package httpserver manages the connections of the API port: their limit, their timeouts and TLS, and
// whether net/http or the fast path serves them. DESIGN.md describes the fast path.
package httpserver

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/narad-mq/narad/internal/base/config"
	"github.com/narad-mq/narad/internal/base/telemetry"
)

// headerTimeout is how long a client may take to send the headers of a request.
const headerTimeout = 5 * time.Second

// headerSlop is what net/http reads past MaxHeaderBytes before it rejects a request.
const headerSlop = 4096

// Handler serves requests, and may keep something for each connection.
type Handler interface {
	http.Handler
	// Connected returns the context of all requests of a new connection from addr.
	Connected(ctx context.Context, addr string) context.Context
	// Hot reports, from its request line and headers, whether a request may take the fast path. Its handler
	// must then declare the Content-Length of a response body, and keep neither the request nor its header
	// map. The request's context ends with the connection, not with the request.
	Hot(r *http.Request) bool
}

// Server is the server of the API port. The embedded server holds the settings of both paths.
type Server struct {
	*http.Server
	handler  Handler
	log      *slog.Logger
	fast     *fastConns // nil = http.fast_path is off
	returned *returnListener

	fastRequests, standardRequests prometheus.Counter
}

// New makes the server of the API port. The read timeout bounds headers and body, and is lifted once the
// body is read, so a long poll may outlast it. The caller serves it on one LimitListener and shuts it down.
// reg may be nil.
func New(h Handler, cfg config.HTTP, log *slog.Logger, reg prometheus.Registerer) *Server {
	requests := telemetry.CounterVec(reg, "narad_http_path_requests_total", "Requests on the API port, by the code path that served them.", "path")
	s := &Server{handler: h, log: log, fastRequests: requests.WithLabelValues("fast"), standardRequests: requests.WithLabelValues("standard")}
	s.Server = &http.Server{
		Handler:                      http.HandlerFunc(s.serveStandard),
		ConnContext:                  s.connected,
		ReadHeaderTimeout:            headerTimeout,
		ReadTimeout:                  cfg.ReadTimeout,
		WriteTimeout:                 cfg.WriteTimeout,
		IdleTimeout:                  cfg.IdleTimeout,
		MaxHeaderBytes:               max(cfg.MaxHeaderBytes-headerSlop, 1),
		DisableGeneralOptionsHandler: true, // OPTIONS * is not a route
		ErrorLog:                     slog.NewLogLogger(log.Handler(), slog.LevelDebug),
	}
	if cfg.FastPath {
		s.fast, s.returned = newFastConns(), newReturnListener()
	}
	return s
}

// Serve accepts connections from l until Shutdown or Close.
func (s *Server) Serve(l net.Listener) error {
	if s.fast != nil {
		s.returned.addr = l.Addr()
		go func() { _ = s.Server.Serve(s.returned) }() // it fails only when the server stops
	}
	return s.Server.Serve(l)
}

// Shutdown closes the listener and the idle connections, and waits for the others to finish their requests.
func (s *Server) Shutdown(ctx context.Context) error {
	if s.fast == nil {
		return s.Server.Shutdown(ctx)
	}
	open := s.fast.stop()
	go func() { // closing a TLS connection writes to it, which a client can stall
		for _, c := range open {
			c.closeIfIdle()
		}
	}()
	return errors.Join(s.Server.Shutdown(ctx), s.fast.wait(ctx))
}

// Close closes the listener and all connections.
func (s *Server) Close() error {
	if s.fast != nil {
		for _, c := range s.fast.stop() {
			_ = c.conn.Close() // its goroutine may have closed it already
		}
	}
	return s.Server.Close()
}

// client is the state of a connection that outlasts its moves between the two paths.
type client struct {
	conn    net.Conn
	ctx     context.Context
	limited *limitConn           // nil if the listener is no LimitListener
	tls     *tls.ConnectionState // nil without TLS, and until the first request
	// declined says that the next request is the one for which the fast path returned the connection.
	declined bool
}

type clientKey struct{}

// connected makes the context of a connection that net/http has accepted.
func (s *Server) connected(ctx context.Context, conn net.Conn) context.Context {
	if back, ok := conn.(*returnedConn); ok {
		return back.client.ctx
	}
	c := &client{conn: conn}
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn()
	}
	c.limited, _ = conn.(*limitConn)
	c.ctx = context.WithValue(s.handler.Connected(ctx, conn.RemoteAddr().String()), clientKey{}, c)
	return c.ctx
}

// serveStandard takes a request that net/http has parsed. A hot one moves its connection to the fast path.
func (s *Server) serveStandard(w http.ResponseWriter, r *http.Request) {
	c := r.Context().Value(clientKey{}).(*client)
	if c.tls == nil {
		c.tls = r.TLS
	}
	r.TLS = c.tls // net/http does not see the TLS below a returned connection
	declined := c.declined
	c.declined = false
	if s.fast != nil && !declined && isPlain(r) && s.handler.Hot(r) && s.adopt(c, w, r) {
		return
	}
	s.standardRequests.Inc()
	s.handle(c, w, r)
}

// handle runs the handler, for both paths, and marks the connection as busy meanwhile. The connection counts
// as idle while headers arrive slowly, and while the remainder of a rejected body does.
func (s *Server) handle(c *client, w http.ResponseWriter, r *http.Request) {
	if l := c.limited; l != nil {
		l.before = l.since.Swap(0)
		defer l.markIdle()
	}
	s.handler.ServeHTTP(w, r)
}
