package httpserver

import (
	"bytes"
	"net/http"
	"strconv"
	"sync"
	"time"
)

// oneWriteBytesMax is the longest response whose body is copied behind its headers, so that one write sends both.
const oneWriteBytesMax = 32 << 10

// writeSlack is the share of the write timeout, as a divisor, by which a write may outlast it. Within that
// slack, the requests of a connection share one deadline.
const writeSlack = 128

// response is the http.ResponseWriter of a fastConn. It writes the bytes that net/http writes, except that a
// body without a Content-Length ends with the connection instead of being chunked.
type response struct {
	conn   *fastConn
	header http.Header

	status   int           // 0 until WriteHeader
	out      *bytes.Buffer // what is yet to be sent; nil until WriteHeader
	headOpen bool          // out lacks the last headers and the empty line
	left     int64         // declared body bytes that the handler has not written; -1 = none declared
	closes   bool          // the connection closes after this response
	saidSo   bool          // and the handler's headers say so
	until    time.Time     // the deadline of the response
	err      error         // of a failed write

	deadline time.Time // the socket's
	date     []byte    // the Date header of the second dateAt
	dateAt   int64
}

// outBuffers lends memory to the responses of all connections, so that an idle connection holds none.
type outBuffers struct{ pool sync.Pool }

func (b *outBuffers) get() *bytes.Buffer {
	if out, ok := b.pool.Get().(*bytes.Buffer); ok {
		out.Reset()
		return out
	}
	return new(bytes.Buffer)
}

func (w *response) reset(until time.Time) {
	clear(w.header)
	w.status, w.until = 0, until
}

// Header implements http.ResponseWriter.
func (w *response) Header() http.Header { return w.header }

func (w *response) allowsBody() bool {
	return w.status != http.StatusNoContent && w.status != http.StatusNotModified
}

// WriteHeader implements http.ResponseWriter, for final statuses.
func (w *response) WriteHeader(status int) {
	if w.status != 0 {
		return
	}
	w.status, w.headOpen, w.left = status, true, -1
	if !w.allowsBody() {
		delete(w.header, "Content-Length")
		w.left = 0
	} else if v := w.header["Content-Length"]; len(v) > 0 {
		if n, err := strconv.ParseInt(v[0], 10, 64); err == nil && n >= 0 {
			w.left = n
		} else {
			delete(w.header, "Content-Length")
		}
	}
	connection := w.header["Connection"]
	w.saidSo = len(connection) > 0 && connection[0] == "close"
	w.closes = w.saidSo
	w.out = w.conn.server.fast.buffers.get()
	line := strconv.AppendInt(append(w.out.AvailableBuffer(), "HTTP/1.1 "...), int64(status), 10)
	if text := http.StatusText(status); text != "" {
		line = append(append(line, ' '), text...)
	} else {
		line = strconv.AppendInt(append(line, " status code "...), int64(status), 10)
	}
	w.out.Write(append(line, "\r\n"...))
	_ = w.header.Write(w.out) // a buffer does not fail
}

// endHead completes the headers. Like net/http, it first reads the rest of the request's body, because some
// clients read nothing before they have sent everything.
func (w *response) endHead(handlerDone bool) {
	w.WriteHeader(http.StatusOK)
	if !w.headOpen {
		return
	}
	w.headOpen = false
	c := w.conn
	w.closes = w.closes || c.server.fast.stopping.Load() || !c.body.discard()
	if now := c.clock.Now(); now.Unix() != w.dateAt {
		w.dateAt = now.Unix()
		w.date = append(now.UTC().AppendFormat(append(w.date[:0], "Date: "...), http.TimeFormat), "\r\n"...)
	}
	w.out.Write(w.date)
	if w.left < 0 && handlerDone {
		w.left = 0
		w.out.WriteString("Content-Length: 0\r\n")
	}
	if w.closes = w.closes || w.left < 0; w.closes && !w.saidSo {
		w.out.WriteString("Connection: close\r\n")
	}
	w.out.WriteString("\r\n")
}

// Write implements http.ResponseWriter.
func (w *response) Write(p []byte) (int, error) {
	if w.WriteHeader(http.StatusOK); len(p) == 0 {
		return 0, nil
	}
	w.endHead(false)
	switch {
	case !w.allowsBody():
		return 0, http.ErrBodyNotAllowed
	case w.left < 0:
	case int64(len(p)) > w.left:
		return 0, http.ErrContentLength
	default:
		w.left -= int64(len(p))
	}
	if w.out.Len()+len(p) <= oneWriteBytesMax {
		w.out.Write(p)
	} else if w.FlushError() == nil {
		w.send(p)
	}
	if w.err != nil {
		return 0, w.err
	}
	return len(p), nil
}

// FlushError sends what has been written; http.ResponseController calls it.
func (w *response) FlushError() error {
	w.endHead(false)
	w.send(w.out.Bytes())
	w.out.Reset()
	return w.err
}

// SetReadDeadline sets the deadline of the request's body; http.ResponseController calls it.
func (w *response) SetReadDeadline(t time.Time) error {
	w.conn.body.until = orNever(t, w.conn.clock.Now())
	return nil
}

// SetWriteDeadline sets the deadline of the response; http.ResponseController calls it.
func (w *response) SetWriteDeadline(t time.Time) error {
	w.until = orNever(t, w.conn.clock.Now())
	return nil
}

func (w *response) send(p []byte) {
	if w.err != nil || len(p) == 0 {
		return
	}
	c := w.conn
	slack := c.server.WriteTimeout / writeSlack
	if late := w.deadline.Sub(w.until); late < 0 || late > slack {
		w.deadline = w.until.Add(slack)
		_ = c.conn.SetWriteDeadline(w.deadline) // it fails only on a closed connection, whose writes fail too
	}
	if _, w.err = c.conn.Write(p); w.err != nil {
		c.cancel()
	}
	if c.client.tls != nil { // a read of TLS may write, and an expired deadline would break the connection
		w.deadline = time.Time{}
		_ = c.conn.SetWriteDeadline(w.deadline)
	}
}

// finish follows the handler, and reports whether the connection can take another request.
func (w *response) finish() bool {
	w.endHead(true)
	err := w.FlushError()
	w.conn.server.fast.buffers.pool.Put(w.out)
	w.out = nil
	return err == nil && !w.closes && w.left == 0
}
