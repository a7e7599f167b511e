package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
)

// A natsConn speaks the NATS client protocol, with one subscription for all responses.
type natsConn struct {
	*conn
	inbox   string
	version string // of the server
	reply   []byte // the reply subject of the latest message
}

func dialNATS(ctx context.Context, addr string, auth bool) (*natsConn, error) {
	socket, err := dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	greeting, err := socket.line()
	if err != nil {
		return nil, err
	}
	var info struct{ Version string }
	if err := json.Unmarshal(bytes.TrimPrefix(greeting, []byte("INFO ")), &info); err != nil {
		return nil, err
	}
	c := &natsConn{conn: socket, inbox: "_INBOX." + rand.Text()[:12], version: info.Version}
	c.text(`CONNECT {"verbose":false,"headers":true,"no_responders":true`)
	if auth {
		c.text(`,"user":"`, username, `","pass":"`, password, `"`)
	}
	c.text("}\r\nSUB ", c.inbox, " 1\r\n")
	return c, c.flush()
}

// publish appends a message. If confirm is set, the response comes to the inbox.
func (c *natsConn) publish(subject, payload []byte, confirm bool) {
	c.text("PUB ")
	c.bytes(subject)
	if confirm {
		c.text(" ", c.inbox)
	}
	c.text(" ")
	c.count(len(payload))
	c.bytes(payload)
	c.text("\r\n")
}

// errNoMore is the status that ends a pull which got fewer messages than it asked for.
var errNoMore = errors.New("no more messages")

// next returns the payload of the next message, and sets c.reply. A status message is an error.
func (c *natsConn) next() ([]byte, error) {
	for {
		line, err := c.line()
		if err != nil {
			return nil, err
		}
		verb, args, _ := bytes.Cut(line, []byte(" "))
		switch string(verb) {
		case "MSG", "HMSG": // subject, subscription, reply subject if any, size of the headers if any, size
			sizeAt := bytes.LastIndexByte(args, ' ') + 1
			size, err := strconv.Atoi(string(args[sizeAt:]))
			if err != nil {
				return nil, err
			}
			_, reply, _ := bytes.Cut(args[:sizeAt], []byte(" 1 "))
			c.reply = append(c.reply[:0], bytes.TrimSpace(reply)...)
			isStatus := verb[0] == 'H' // the driver's own messages have no headers
			payload, err := c.block(size)
			switch {
			case err != nil || !isStatus:
				return payload, err
			case bytes.HasPrefix(payload, []byte("NATS/1.0 404")), bytes.HasPrefix(payload, []byte("NATS/1.0 408")):
				return nil, errNoMore
			}
			return nil, fmt.Errorf("status %q", bytes.TrimSpace(payload))
		case "PING":
			c.text("PONG\r\n")
			if err := c.flush(); err != nil {
				return nil, err
			}
		case "INFO":
		default:
			return nil, fmt.Errorf("unexpected line %q", line)
		}
	}
}

// exchange sends what was appended and returns the first response.
func (c *natsConn) exchange() ([]byte, error) {
	if err := c.flush(); err != nil {
		return nil, err
	}
	return c.next()
}

// api calls the JetStream API.
func (c *natsConn) api(subject, request string, into any) error {
	c.publish([]byte("$JS.API."+subject), []byte(request), true)
	response, err := c.exchange()
	if err == nil && bytes.Contains(response, []byte(`"error":`)) {
		err = errors.New(string(response))
	}
	if err != nil {
		return fmt.Errorf("%s: %w", subject, err)
	}
	return json.Unmarshal(response, into)
}
