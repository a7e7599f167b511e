package httpapi

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/narad-mq/narad/internal/api/httpserver"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/rawjson"
	"github.com/narad-mq/narad/internal/service/queue"
	"github.com/narad-mq/narad/internal/service/request"
)

const typeJSONLines = "application/x-ndjson"

// streamWriteBytes is the size from which the lines collected so far are written. The client has
// http.write_timeout to read each such part.
const streamWriteBytes = 64 << 10

var errStreamStopped = fmt.Errorf("%w: open the stream again, through another node or once this one is back", model.ErrShuttingDown)

// parseStream returns the window of a stream, or 0 if the query asks for none.
func parseStream(p *[len(consumeParams)]param) (window int, err error) {
	stream, err := boolParam("stream", p[paramStream])
	switch {
	case err != nil:
		return 0, err
	case !stream && p[paramWindow].set:
		return 0, request.Invalid("window needs stream=true; to get a batch, use max")
	case !stream:
		return 0, nil
	case p[paramMax].set, p[paramWait].set:
		return 0, request.Invalid("stream excludes max and wait: a stream waits until it is closed, and window limits its messages")
	case p[paramOffset].set, p[paramSince].set:
		return 0, request.Invalid("stream excludes offset and since: GET /v1/topics/{topic}/replay reads stored messages")
	}
	return intParam("window", p[paramWindow], queue.StreamWindowDefault, 1, model.StreamWindowMax)
}

// stream serves a consume with stream=true (C-31 to C-36).
func (a *API) stream(c *call, be *Backends, consumer *queue.Consumer, q consumeQuery) error {
	if a.stopping.Err() != nil {
		return errStreamStopped
	}
	c.resp.Header().Set("Connection", "close") // no other request may inherit DropIfStalled
	ctx, cancel := context.WithCancelCause(c.req.Context())
	defer cancel(nil)
	defer context.AfterFunc(a.stopping, func() { cancel(errStreamStopped) })()
	httpserver.DropIfStalled(ctx, 2*be.Queue.WriteTimeout()) // a blocked write reaches its deadline first
	w := lineWriter{out: c.longResponse(typeJSONLines, be.Queue.WriteTimeout()), form: a.formFor(c.req)}
	err := consumer.Stream(ctx, q.ConsumeRequest, q.window, &w)
	if c.status == 0 {
		return err
	}
	if !w.broken && c.req.Context().Err() == nil {
		r := request.Translate(c.route.op, err)
		if request.LogServerError(a.log, a.limiter, c.route.op, c.topic, r) {
			a.metrics.serverErrors.Inc()
		}
		_, _ = w.out.Write(appendEnd(nil, r))
	}
	c.start = c.start.Add(a.clock.Now().Sub(w.began)) // the request's duration is the time to its response
	return nil
}

// lineWriter writes the lines of a stream.
type lineWriter struct {
	out    longResponse
	form   messageForm
	began  time.Time // of the response
	broken bool      // a write has failed
}

// WriteDeliveries implements queue.StreamWriter.
func (w *lineWriter) WriteDeliveries(ds []model.Delivery) (n int, err error) {
	c := w.out.c
	buf := c.api.buffers.get(0)
	defer c.api.buffers.put(buf)
	if c.status == 0 {
		w.began = c.api.clock.Now()
		c.resp.Header().Set("X-Accel-Buffering", "no") // or nginx would hold the lines back
		c.resp.Header().Set("X-Content-Type-Options", "nosniff")
	} else if len(ds) == 0 {
		*buf = append(*buf, '\n')
	}
	for next := 0; ; n, *buf = next, (*buf)[:0] {
		for ; next < len(ds) && len(*buf) < streamWriteBytes; next++ {
			*buf = appendLine(*buf, &ds[next], w.form)
		}
		_, err := w.out.Write(*buf)
		switch w.broken = err != nil; {
		case errors.Is(err, os.ErrDeadlineExceeded):
			return n, queue.ErrStalled
		case err != nil:
			return n, request.ErrClientGone
		case next == len(ds):
			return next, nil
		}
	}
}

// appendLine appends a delivery as one line. A JSON payload is the only place where a message object can have line
// breaks, and they are white space there. They become spaces, and payload_text keeps the exact text (C-33).
func appendLine(dst []byte, d *model.Delivery, form messageForm) []byte {
	from := len(dst)
	dst = appendDelivery(dst, d, form)
	if line := dst[from:]; hasLineBreak(line) {
		for i, b := range line {
			if b == '\n' || b == '\r' {
				line[i] = ' '
			}
		}
		dst = append(dst[:len(dst)-1], `,"payload_text":`...)
		dst = append(rawjson.AppendString(dst, d.Payload), '}')
	}
	return append(dst, '\n')
}

func hasLineBreak(b []byte) bool {
	return bytes.IndexByte(b, '\n') >= 0 || bytes.IndexByte(b, '\r') >= 0
}

// appendEnd appends the last line of a stream (C-34).
func appendEnd(dst []byte, r *apiError) []byte {
	dst = strconv.AppendInt(append(dst, `{"end":{"status":`...), int64(r.Status), 10)
	dst = rawjson.AppendString(append(dst, `,"code":`...), cmp.Or(r.Code, request.CodeInternal))
	dst = rawjson.AppendString(append(dst, `,"error":`...), strings.ToValidUTF8(r.Text, "\ufffd"))
	return append(dst, "}}\n"...)
}
