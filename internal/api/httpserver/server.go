// Package httpserver manages the connections of the API port: their limit, their timeouts
// and TLS. Package httpapi serves the requests.
package httpserver

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/narad-mq/narad/internal/base/config"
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
}

// New makes the server of the API port. The read timeout bounds headers and
// body; net/http lifts it once the body is read, so a long poll may outlast it.
// The caller serves it on LimitListener and shuts it down.
func New(h Handler, cfg config.HTTP, log *slog.Logger) *http.Server {
	connected := func(ctx context.Context, conn net.Conn) context.Context {
		return h.Connected(withConn(ctx, conn), conn.RemoteAddr().String())
	}
	return &http.Server{
		Handler:                      trackBusy{h},
		ConnContext:                  connected,
		ReadHeaderTimeout:            headerTimeout,
		ReadTimeout:                  cfg.ReadTimeout,
		WriteTimeout:                 cfg.WriteTimeout,
		IdleTimeout:                  cfg.IdleTimeout,
		MaxHeaderBytes:               max(cfg.MaxHeaderBytes-headerSlop, 1),
		DisableGeneralOptionsHandler: true, // OPTIONS * is not a route
		ErrorLog:                     slog.NewLogLogger(log.Handler(), slog.LevelDebug),
	}
}
