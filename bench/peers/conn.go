package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
)

const (
	// readBufferSize also bounds the length of a line.
	readBufferSize = 64 << 10
	// maxBodySize bounds a length that a server announces.
	maxBodySize = 16 << 20
)

// A conn is the transport of all three clients. It collects requests and sends them with one write.
// What it reads is valid until the next read.
type conn struct {
	socket net.Conn
	in     *bufio.Reader
	out    []byte
	body   []byte
}

// dial returns a connection that closes when ctx ends.
func dial(ctx context.Context, addr string) (*conn, error) {
	socket, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { socket.Close() })
	return &conn{socket: socket, in: bufio.NewReaderSize(socket, readBufferSize)}, nil
}

func (c *conn) text(parts ...string) {
	for _, part := range parts {
		c.out = append(c.out, part...)
	}
}

func (c *conn) bytes(data []byte) { c.out = append(c.out, data...) }

// count appends n and ends the line.
func (c *conn) count(n int) { c.out = append(strconv.AppendInt(c.out, int64(n), 10), "\r\n"...) }

func (c *conn) flush() error {
	_, err := c.socket.Write(c.out)
	c.out = c.out[:0]
	return err
}

// line reads a line and returns it without its ending.
func (c *conn) line() ([]byte, error) {
	line, err := c.in.ReadSlice('\n')
	return bytes.TrimRight(line, "\r\n"), err
}

// readBody reads n more bytes into c.body.
func (c *conn) readBody(n int) error {
	have := len(c.body)
	if n < 0 || n > maxBodySize-have {
		return fmt.Errorf("the server announced %d bytes", n)
	}
	c.body = slices.Grow(c.body, n)[:have+n]
	_, err := io.ReadFull(c.in, c.body[have:])
	return err
}

// block reads n bytes and the line ending after them.
func (c *conn) block(n int) ([]byte, error) {
	c.body = c.body[:0]
	if err := c.readBody(n); err != nil {
		return nil, err
	}
	_, err := c.in.Discard(len("\r\n"))
	return c.body, err
}
