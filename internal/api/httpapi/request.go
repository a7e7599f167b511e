package httpapi

import (
	"bytes"
	"context"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/service/request"
)

const typeJSON = request.TypeJSON

// call is the state of one request on its way through the core. Calls are
// pooled: nothing may hold one after Serve has returned.
type call struct {
	api      *API
	req      *http.Request
	resp     http.ResponseWriter
	path     string          // as sent, percent-encoded, without the query
	query    string          // as sent, without the question mark
	stopping context.Context // of the API
	start    time.Time
	caller   *access.Caller // nil only where no credentials are needed
	identity string         // whom limits count against
	route    *route
	topic    string  // from the path, percent-decoded
	child    string  // likewise, of a fan-out link
	user     string  // likewise; on the cluster routes the member, on those of remotes the remote
	body     []byte  // of a request whose body is JSON
	onBehalf bool    // a change that another node sent here for a client
	shownBy  Forward // of a change: who tells when the other nodes show it; nil = of no change, or nobody
	status   int     // of the answer sent or recorded; 0 = none yet
	sent     int     // body bytes
}

// send answers with the whole of a body, which it does not keep. A failed write is returned
// and the status is kept: the answer was decided, whether or not it arrived. A node that
// stops ends the connection with the answer.
func (c *call) send(status int, contentType string, body []byte) error {
	c.status = status
	c.waitUntilShown()
	h := c.resp.Header()
	if c.stopping.Err() != nil {
		h.Set("Connection", "close")
	}
	if len(body) == 0 { // net/http sets the length
		c.resp.WriteHeader(status)
		return nil
	}
	if contentType == typeJSON {
		h["Content-Type"] = jsonHeader
	} else {
		h.Set("Content-Type", contentType)
	}
	h.Set("Content-Length", strconv.Itoa(len(body)))
	c.resp.WriteHeader(status)
	if c.req.Method == http.MethodHead {
		return nil
	}
	if _, err := c.resp.Write(body); err != nil {
		return err
	}
	c.sent = len(body)
	// An error of the write would otherwise pass unseen. It costs no system call: the
	// connection's buffer is written now instead of after the handler.
	return http.NewResponseController(c.resp).Flush()
}

// Header values that all responses share; net/http does not write to them.
var (
	jsonHeader    = []string{typeJSON}
	noStoreHeader = []string{"no-store"} // a cached consume would hand one lease to many clients (SRV-6)
)

// empty answers without a body. Its write error has no consequence.
func (c *call) empty(status int) { _ = c.send(status, "", nil) }

// target is the request target as sent, split at the query.
func target(r *http.Request) (path, query string) {
	if strings.HasPrefix(r.RequestURI, "/") {
		path, query, _ = strings.Cut(r.RequestURI, "?")
		return path, query
	}
	return r.URL.EscapedPath(), r.URL.RawQuery // absolute form, or none
}

// remoteHost is the address of the connection's other end without its port.
func remoteHost(addr string) string {
	if host, _, err := net.SplitHostPort(addr); err == nil {
		return host
	}
	return addr
}

// recorder is an http.ResponseWriter that keeps the answer.
type recorder struct {
	header http.Header
	status int
	body   bytes.Buffer
}

// Header implements http.ResponseWriter.
func (r *recorder) Header() http.Header { return r.header }

// WriteHeader implements http.ResponseWriter.
func (r *recorder) WriteHeader(status int) { r.status = status }

// Write implements http.ResponseWriter.
func (r *recorder) Write(p []byte) (int, error) { return r.body.Write(p) }

// Flush implements http.Flusher.
func (r *recorder) Flush() {}
