package sqsapi

import (
	"encoding/binary"
	"math/rand/v2"
	"net/http"
	"reflect"
	"strconv"

	"github.com/narad-mq/narad/internal/api/httpserver"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/service/request"
)

// bufferKeepMax is the capacity up to which the memory of a response is reused.
const bufferKeepMax = 256 << 10

// Header values that all responses share; net/http does not write to them.
var (
	jsonHeader    = []string{"application/x-amz-json-1.0"}
	xmlHeader     = []string{"text/xml"}
	noStoreHeader = []string{"no-store"} // a cached receive would hand one lease to many clients (SRV-6)
	noSniffHeader = []string{"nosniff"}
)

// newRequestID returns a random UUID (SQS-7). It need not be secret.
func newRequestID() string {
	var id model.MessageID
	binary.LittleEndian.PutUint64(id[:], rand.Uint64())
	binary.LittleEndian.PutUint64(id[8:], rand.Uint64())
	id[6], id[8] = id[6]&0x0f|0x40, id[8]&0x3f|0x80 // version 4, variant 1
	return id.String()
}

// respond sends the result of an action.
func (c *call) respond(output reflect.Value) {
	if c.json {
		c.out = appendJSONResult(c.out[:0], c.action, output)
	} else {
		c.out = appendXMLResult(c.out[:0], c.action, output, c.id)
	}
	c.outcome = outcomeClientGone
	if c.send(200) == nil {
		c.outcome = outcomeOK
	}
}

// reject sends an error (SQS-85, SQS-86).
func (c *call) reject(err error) {
	if c.caller == nil {
		httpserver.Stranger(c.ctx()) // before the response, which a client can stall (AUTH-18)
	}
	e, h := translate(err), c.resp.Header()
	c.outcome = e.kind.code()
	if r := e.refusal; r != nil {
		if request.LogServerError(c.api.log, c.api.limiter, "sqs "+c.actionName(), c.name, r) {
			c.api.metrics.serverErrors.Inc()
		}
		if r.RetryAfter != "" {
			h.Set("Retry-After", r.RetryAfter)
		}
		if request.ClosesConnection(r) {
			h.Set("Connection", "close")
		}
		if r.Status == request.ErrClientGone.Status {
			c.outcome = outcomeClientGone
		}
	}
	h["X-Content-Type-Options"] = noSniffHeader
	if c.json {
		h["x-amzn-query-error"] = []string{e.kind.code() + ";" + e.kind.fault()}
		c.out = appendJSONError(c.out[:0], e)
	} else {
		c.out = appendXMLError(c.out[:0], e, c.id)
	}
	_ = c.send(e.kind.status())
}

// send writes c.out as the response. net/http adds the Date header.
func (c *call) send(status int) error {
	h := c.resp.Header()
	h["Content-Type"] = xmlHeader
	if c.json {
		h["Content-Type"] = jsonHeader
	}
	h["Content-Length"] = []string{strconv.Itoa(len(c.out))}
	h["Cache-Control"] = noStoreHeader
	h["x-amzn-RequestId"] = []string{c.id} // in Amazon's case, for clients that compare it exactly
	if c.api.stopping.Err() != nil {
		h.Set("Connection", "close")
	}
	c.resp.WriteHeader(status)
	if _, err := c.resp.Write(c.out); err != nil {
		return err
	}
	return http.NewResponseController(c.resp).Flush() // or a write error would go unnoticed
}
