package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/pprof"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/narad-mq/narad/internal/api/httpserver"
	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/config"
)

// listeners are the node's HTTP ports: the API, and where configured the metrics and pprof
// ports.
type listeners struct {
	log     *slog.Logger
	clock   clock.Clock
	reg     prometheus.Registerer
	fail    func(error)             // called by a listener that fails
	cert    *httpserver.Certificate // of the API; nil without TLS
	api     net.Listener
	servers []server
}

// server is the server of one port.
type server interface {
	Serve(net.Listener) error
	Shutdown(context.Context) error
	Close() error
}

// bindTries is how many system-chosen API ports to try, in case the UDP port with the same number is taken.
const bindTries = 16

// open binds every listener and serves on it. listenRPC binds the node RPC port at the API's address. After a
// failure, close closes whatever was bound.
func (l *listeners) open(api apiPort, cfg config.HTTP, listenRPC func(addr string) error) error {
	if cfg.MetricsAddr != "" {
		mux := http.NewServeMux()
		mux.Handle("/", api.OpsHandler())
		if cfg.PprofAddr == cfg.MetricsAddr {
			addPprof(mux)
		}
		if err := l.listen("http.metrics_addr", cfg.MetricsAddr, opsServer(mux, cfg)); err != nil {
			return err
		}
	}
	if cfg.PprofAddr != "" && cfg.PprofAddr != cfg.MetricsAddr {
		mux := http.NewServeMux()
		addPprof(mux)
		if err := l.listen("http.pprof_addr", cfg.PprofAddr, opsServer(mux, cfg)); err != nil {
			return err
		}
	}
	if err := l.bindAPI(cfg.Addr, listenRPC); err != nil {
		return err
	}
	clients := httpserver.LimitListener(l.api, cfg.MaxConnections, l.clock)
	if l.cert != nil {
		clients = l.cert.Listener(clients)
	}
	l.serve("http.addr", clients, httpserver.New(api, cfg, l.log, l.reg))
	return nil
}

// bindAPI binds the API's TCP port and the node RPC's UDP port with the same number.
func (l *listeners) bindAPI(addr string, listenRPC func(addr string) error) error {
	_, port, err := net.SplitHostPort(addr)
	if err != nil {
		return fmt.Errorf("http.addr: %w", err)
	}
	tries := 1
	if port == "0" {
		tries = bindTries
	}
	for try := 1; ; try++ {
		api, err := net.Listen("tcp", addr)
		if err != nil {
			return fmt.Errorf("http.addr: %w", err)
		}
		if err = listenRPC(api.Addr().String()); err == nil {
			l.api = api
			return nil
		}
		if err = errors.Join(err, api.Close()); try == tries {
			return fmt.Errorf("http.addr, for other nodes (UDP): %w", err)
		}
	}
}

func (l *listeners) listen(key, addr string, s *http.Server) error {
	bound, err := net.Listen("tcp", addr)
	if err != nil {
		return fmt.Errorf("%s: %w", key, err)
	}
	l.serve(key, bound, s)
	return nil
}

func (l *listeners) serve(key string, bound net.Listener, s server) {
	l.servers = append(l.servers, s)
	go func() {
		if err := s.Serve(bound); !errors.Is(err, http.ErrServerClosed) {
			l.fail(fmt.Errorf("%s: %w", key, err))
		}
	}()
}

// close drains for at most grace, then closes the remaining connections.
func (l *listeners) close(grace time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), grace)
	defer cancel()
	var errs []error
	for i := len(l.servers) - 1; i >= 0; i-- { // the API first, the probes' port last
		err := l.servers[i].Shutdown(ctx)
		if errors.Is(err, context.DeadlineExceeded) {
			l.log.Warn("requests were still running when http.shutdown_grace expired; closing their connections", "grace", grace)
			err = l.servers[i].Close()
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

func opsServer(h http.Handler, cfg config.HTTP) *http.Server {
	return &http.Server{Handler: h, ReadHeaderTimeout: 5 * time.Second, IdleTimeout: cfg.IdleTimeout, MaxHeaderBytes: cfg.MaxHeaderBytes}
}

func addPprof(mux *http.ServeMux) {
	mux.HandleFunc("/debug/pprof/", pprof.Index)
	mux.HandleFunc("/debug/pprof/cmdline", pprof.Cmdline)
	mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
}
