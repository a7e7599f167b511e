package peer

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
)

// Caller sends a request to a node and returns the response. *noderpc.Client implements it.
type Caller interface {
	Call(ctx context.Context, addr string, op noderpc.Op, body []byte) (noderpc.Response, error)
}

// Options configures a Client.
type Options struct {
	RPC    Caller
	Level  model.ReleaseLevel // the release to behave as; the zero value is the newest
	Self   string             // member id of this node
	Clock  clock.Clock
	Logger *slog.Logger
}

// Client sends requests to other nodes. Every address is a peer's API address, host:port. Each call
// has a timeout (limits.go), which ctx can shorten. An error response is returned as a
// *StatusError; see ErrUnreached for other errors. A Client starts no goroutines and is safe for
// concurrent use.
type Client struct {
	rpc         Caller
	level       model.ReleaseLevel
	self        string
	clock       clock.Clock
	log         *slog.Logger
	unsupported unsupportedCache
	slots       slots
	buffers     sync.Pool // of *noderpc.Encoder
}

// NewClient makes a client.
func NewClient(o Options) *Client {
	return &Client{
		rpc: o.RPC, level: o.Level, self: o.Self, clock: o.Clock, log: o.Logger,
		unsupported: unsupportedCache{clock: o.Clock, until: map[unsupportedKey]time.Time{}},
		slots:       slots{limit: settleSlots(), owners: map[string]*nodeSlots{}},
	}
}

// bufferKeepMax is the capacity of the largest request buffer that is reused.
const bufferKeepMax = 1 << 20

func (c *Client) encoder() *noderpc.Encoder {
	if e, ok := c.buffers.Get().(*noderpc.Encoder); ok {
		return e
	}
	return new(noderpc.Encoder)
}

func (c *Client) recycle(e *noderpc.Encoder) {
	if cap(*e) <= bufferKeepMax {
		*e = (*e)[:0]
		c.buffers.Put(e)
	}
}

// send sends one request and returns the response, whatever its status. If ctx has already ended,
// it sends nothing and returns ErrUnreached. That also holds for a retry, because the earlier
// attempt was rejected or never sent.
func (c *Client) send(ctx context.Context, addr string, op noderpc.Op, body []byte) (noderpc.Response, error) {
	if err := ctx.Err(); err != nil {
		return noderpc.Response{}, fmt.Errorf("%w: %s to %s: %w", ErrUnreached, op, addr, err)
	}
	return c.rpc.Call(ctx, addr, op, body)
}

// call sends a request that has only one shape, with a timeout. It returns an error response as an
// error.
func (c *Client) call(ctx context.Context, addr string, op noderpc.Op, budget time.Duration, body []byte) (noderpc.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, budget)
	defer cancel()
	return accepted(c.send(ctx, addr, op, body))
}

// accepted converts an error response into a *StatusError.
func accepted(res noderpc.Response, err error) (noderpc.Response, error) {
	if err == nil && (res.Status < 200 || res.Status > 299) {
		return noderpc.Response{}, decodeStatusError(res)
	}
	return res, err
}

// callJSON is like call, but decodes the JSON response into out.
func (c *Client) callJSON(ctx context.Context, addr string, op noderpc.Op, budget time.Duration, body []byte, out any) error {
	res, err := c.call(ctx, addr, op, budget, body)
	if err != nil {
		return err
	}
	return readJSON(op, addr, res, out)
}

func readJSON(op noderpc.Op, addr string, res noderpc.Response, out any) error {
	if len(res.Body) > jsonBytesMax {
		return fmt.Errorf("%s at %s: a response of %d bytes, at most %d", op, addr, len(res.Body), jsonBytesMax)
	}
	if err := json.Unmarshal(res.Body, out); err != nil {
		return fmt.Errorf("%s at %s: response: %w", op, addr, err)
	}
	return nil
}
