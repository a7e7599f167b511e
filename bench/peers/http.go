package main

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
)

// An httpConn is a keep-alive HTTP/1.1 connection to a Narad node.
type httpConn struct {
	*conn
	headers string // the end of the request line, and the headers of every request
}

// A head is what the driver needs from the header of a response.
type head struct {
	status, length int
	chunked, acked bool // acked: the consume's ack parameter settled a message
}

// dialHTTP connects as user, or without credentials if user is empty.
func dialHTTP(ctx context.Context, addr, user string) (*httpConn, error) {
	c, err := dial(ctx, addr)
	headers := " HTTP/1.1\r\nHost: " + addr + "\r\nX-Narad-Client: peers\r\n"
	if user != "" {
		headers += "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password)) + "\r\n"
	}
	return &httpConn{c, headers}, err
}

// send completes a request whose method and target the caller has appended, and reads the response's header.
func (c *httpConn) send(body []byte) (h head, err error) {
	c.text(c.headers)
	if len(body) > 0 {
		c.text("Content-Type: application/json\r\n")
	}
	if c.out[0] != 'G' {
		c.text("Content-Length: ")
		c.count(len(body))
	}
	c.text("\r\n")
	c.bytes(body)
	if err := c.flush(); err != nil {
		return h, err
	}

	line, err := c.line()
	if err != nil {
		return h, err
	}
	status, ok := bytes.CutPrefix(line, []byte("HTTP/1.1 "))
	if !ok || len(status) < 3 {
		return h, fmt.Errorf("unexpected status line %q", line)
	}
	h.status, err = strconv.Atoi(string(status[:3]))
	for err == nil {
		if line, err = c.line(); len(line) == 0 {
			break
		}
		name, value, _ := bytes.Cut(line, []byte(": "))
		if bytes.EqualFold(name, []byte("Content-Length")) {
			h.length, err = strconv.Atoi(string(value))
		} else if bytes.EqualFold(name, []byte("Transfer-Encoding")) {
			h.chunked = true
		} else if bytes.EqualFold(name, []byte("X-Narad-Ack")) {
			h.acked = string(value) == "204"
		}
	}
	return h, err
}

// readChunk appends the next chunk to c.body, and reports whether the response has more.
func (c *httpConn) readChunk() (more bool, err error) {
	line, err := c.line()
	if err != nil {
		return false, err
	}
	size, err := strconv.ParseInt(string(line), 16, 32)
	if err != nil {
		return false, err
	}
	if err := c.readBody(int(size)); err != nil {
		return false, err
	}
	_, err = c.line()
	return size > 0, err
}

// finish reads the body of a response, whose status must be one of those given.
func (c *httpConn) finish(h head, statuses ...int) ([]byte, error) {
	c.body = c.body[:0]
	err := c.readBody(h.length)
	for more := h.chunked; more && err == nil; {
		more, err = c.readChunk()
	}
	if err == nil && !slices.Contains(statuses, h.status) {
		err = fmt.Errorf("status %d: %.300s", h.status, bytes.TrimSpace(c.body))
	}
	return c.body, err
}

// do is send and finish.
func (c *httpConn) do(body []byte, statuses ...int) ([]byte, error) {
	h, err := c.send(body)
	if err != nil {
		return nil, err
	}
	return c.finish(h, statuses...)
}

func (c *httpConn) getJSON(target string, into any) error {
	c.text("GET ", target)
	body, err := c.do(nil, 200)
	if err != nil {
		return err
	}
	return json.Unmarshal(body, into)
}
