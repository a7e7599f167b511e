// Package client is the Go client for Narad, a durable work queue over HTTP.
//
// A [Client] talks to one cluster through one or more base URLs. It spreads requests over the nodes, avoids
// nodes that keep failing, and retries requests when that is safe (see [Retryable], [Uncertain] and
// [WithCautiousRetries]). It is safe for concurrent use; create one per process.
//
// # Producing
//
// [Client.Produce] and [Client.ProduceBatch] send one request. A [Producer] collects messages into batches in
// the background.
//
// # Consuming
//
// A received message is leased: other consumers do not get it until the topic's visibility timeout ends.
// [Client.Consume] runs a handler in a pool of workers, extends the leases, and acks or nacks each message.
// For manual control use [Client.Receive], [Client.Ack], [Client.Extend] and [Client.Nack].
// [Client.AckAndReceive] and [Client.Stream] need fewer requests. [Client.Replay] reads stored messages without
// leasing them.
//
// Delivery is at least once, so handlers must be idempotent.
package client

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"
)

// Client sends requests to the nodes of one cluster.
type Client struct {
	nodes *nodes
	http  *http.Client
	opt   options
	auth  string // Authorization header, "" = none

	closed        atomic.Bool
	noBatchReads  atomic.Pointer[time.Time] // when a server last turned out not to support batch reads
	noReceiveAcks atomic.Pointer[time.Time] // the same for acks in a receive request
}

// New returns a client for a comma-separated list of base URLs, such as
// "http://10.0.0.1:7942,http://10.0.0.2:7942". The default scheme is http, or https with [WithTLS] or
// [WithCAFile]. New opens no connection. It returns [ErrNoNodes] if the list is empty.
func New(addrs string, opts ...Option) (*Client, error) {
	o := defaults()
	for _, set := range opts {
		set(&o)
	}
	if err := errors.Join(o.validate(), o.loadCAFile()); err != nil {
		return nil, err
	}
	var bases []string
	for a := range strings.SplitSeq(addrs, ",") {
		if a = strings.TrimSpace(a); a == "" {
			continue
		}
		base, err := o.baseURL(a)
		if err != nil {
			return nil, err
		}
		bases = append(bases, base)
	}
	if len(bases) == 0 {
		return nil, ErrNoNodes
	}
	c := &Client{
		nodes: newNodes(bases, &o), opt: o,
		http: &http.Client{
			Transport:     newTransport(o, len(bases)),
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		},
	}
	if o.sessionToken != "" {
		c.auth = "Bearer " + o.sessionToken
	} else if o.user != "" || o.password != "" {
		c.auth = "Basic " + base64.StdEncoding.EncodeToString([]byte(o.user+":"+o.password))
	}
	return c, nil
}

func newTransport(o options, nodes int) *http.Transport {
	return &http.Transport{
		DialContext:         (&net.Dialer{Timeout: dialTimeout, KeepAlive: 30 * time.Second}).DialContext,
		TLSClientConfig:     o.tls,
		TLSHandshakeTimeout: dialTimeout,
		MaxIdleConns:        o.idleConnections * nodes,
		MaxIdleConnsPerHost: o.idleConnections,
		IdleConnTimeout:     time.Minute,
		DisableCompression:  true,
		WriteBufferSize:     writeBufferBytes,
		Proxy:               http.ProxyFromEnvironment,
	}
}

// baseURL validates an address and normalizes it to scheme://host[:port][/path].
func (o *options) baseURL(addr string) (string, error) {
	switch {
	case strings.Contains(addr, "://"):
	case o.tls != nil:
		addr = "https://" + addr
	default:
		addr = "http://" + addr
	}
	u, err := url.Parse(addr)
	if err != nil {
		if bad, ok := errors.AsType[*url.Error](err); ok { // its text quotes the address, which may hold a password
			err = bad.Err
		}
		return "", fmt.Errorf("narad client: base URL: %w", err)
	}
	if u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.RawQuery != "" || u.Fragment != "" || u.User != nil {
		return "", fmt.Errorf("narad client: base URL %q: want http(s)://host[:port][/path]; pass credentials with WithBasicAuth", u.Redacted())
	}
	return strings.TrimRight(u.String(), "/"), nil
}

// Close closes the idle connections. Requests in flight continue, and later calls fail with [ErrClosed]. Close
// every Producer and cancel every Consume first.
func (c *Client) Close() {
	c.closed.Store(true)
	c.http.CloseIdleConnections()
}

// Nodes returns the client's base URLs, in the order given to New.
func (c *Client) Nodes() []string { return c.nodes.bases() }

// Ping checks whether the node with the given base URL is ready for requests, and returns the reason if it is
// not. It makes one attempt, and the result does not affect which nodes the client uses.
func (c *Client) Ping(ctx context.Context, node string) error {
	base, err := c.opt.baseURL(node)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, c.opt.timeout)
	defer cancel()
	_, err = c.send(ctx, base, &request{method: http.MethodGet, path: "/readyz", want: http.StatusOK})
	return wrap(err, opRead, 1, false)
}
