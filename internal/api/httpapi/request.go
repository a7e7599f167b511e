package httpapi

import (
	"bytes"
	"net/http"
	"strconv"
	"time"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/service/request"
)

const typeJSON = request.TypeJSON

// call is the state of one request. Calls are pooled, so nothing may keep one after serve returns.
type call struct {
	api      *API
	req      *http.Request
	resp     http.ResponseWriter
	path     string // as sent, percent-encoded, without the query
	query    string // as sent, without the question mark
	start    time.Time
	caller   *access.Caller // nil only where no credentials are needed
	identity string         // whom limits count against
	route    *route
	name     string // the first name in the path, percent-decoded: a topic, user, remote or member
	topic    string // the same, under /v1/topics only
	child    string // the second name: a child topic, a partition or an access key
	status   int    // of the response; 0 = none yet
	sent     int    // body bytes

	messageID model.MessageID // of a single produce; here, so that it takes no allocation
}

// send writes a complete response and does not keep body. The status is recorded even if the write
// fails. A node that is stopping closes the connection after the response.
func (c *call) send(status int, contentType string, body []byte) error {
	c.status = status
	h := c.resp.Header()
	if c.api.stopping.Err() != nil {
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
	// Without the flush, a write error would go unnoticed. It costs no system call: the
	// connection's buffer is written now instead of after the handler.
	return http.NewResponseController(c.resp).Flush()
}

// Header values that all responses share; net/http does not write to them.
var (
	jsonHeader    = []string{typeJSON}
	noStoreHeader = []string{"no-store"} // a cached consume would hand one lease to many clients (SRV-6)
)

// empty sends a response without a body, and ignores a write error.
func (c *call) empty(status int) { _ = c.send(status, "", nil) }

// recorder is an http.ResponseWriter that keeps the response.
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
