package httpserver

import (
	"net"
	"net/http"
	"strings"
	"time"
)

// Target is the request target as sent, split at the query.
func Target(r *http.Request) (path, query string) {
	if strings.HasPrefix(r.RequestURI, "/") {
		path, query, _ = strings.Cut(r.RequestURI, "?")
		return path, query
	}
	return r.URL.EscapedPath(), r.URL.RawQuery // absolute form, or none
}

// RemoteHost is an address without its port, if it has one.
func RemoteHost(addr string) string {
	if host, _, err := net.SplitHostPort(addr); err == nil {
		return host
	}
	return addr
}

// RestartReadTimeout gives the client its whole time to send the body again, after a wait that was
// not its fault.
func RestartReadTimeout(w http.ResponseWriter, r *http.Request, now time.Time) {
	if s, ok := r.Context().Value(http.ServerContextKey).(*http.Server); ok && s.ReadTimeout > 0 {
		_ = http.NewResponseController(w).SetReadDeadline(now.Add(s.ReadTimeout))
	}
}
