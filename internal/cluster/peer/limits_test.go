package peer

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
)

// silent is a way to nodes that never answer.
type silent struct{}

func (silent) Call(ctx context.Context, _ string, _ noderpc.Op, _ []byte) (noderpc.Response, error) {
	<-ctx.Done()
	return noderpc.Response{}, ctx.Err()
}

// Each operation has a time limit of its own: callers pass a context without one.
func TestEveryOperationEnds(t *testing.T) {
	c := func() *Client {
		return NewClient(Options{RPC: silent{}, Self: "n1", Clock: clock.Real(), Logger: telemetry.Discard()})
	}
	const addr = "h:1"
	h := model.Handle{Partition: 1, Offset: 2, Nonce: 3}
	for name, op := range map[string]struct {
		limit time.Duration
		call  func(context.Context, *Client) error
	}{
		"commit": {commitBudget, func(ctx context.Context, c *Client) error {
			_, err := c.Commit(ctx, addr, "t", 0, []model.Record{{}})
			return err
		}},
		"consume": {probeBudget, func(ctx context.Context, c *Client) error {
			_, err := c.Consume(ctx, addr, ConsumeRequest{ConsumeRequest: model.ConsumeRequest{Topic: "t", Max: 1}})
			return err
		}},
		"long poll": {time.Minute + pollMargin, func(ctx context.Context, c *Client) error {
			_, err := c.Consume(ctx, addr, ConsumeRequest{ConsumeRequest: model.ConsumeRequest{Topic: "t", Max: 1, Wait: time.Minute}})
			return err
		}},
		"read": {replayBudget, func(ctx context.Context, c *Client) error { _, _, err := c.Read(ctx, addr, "t", 0, 0); return err }},
		"settle": {settleBudget, func(ctx context.Context, c *Client) error {
			return c.Settle(ctx, addr, "t", model.Settlement{Handle: h, Op: model.Ack})
		}},
		"settle many": {settleBudget, func(ctx context.Context, c *Client) error {
			_, err := c.SettleMany(ctx, addr, "t", model.Settlements(model.Ack, []model.Handle{h, h}))
			return err
		}},
		"stats": {statsBudget, func(ctx context.Context, c *Client) error { _, err := c.Stats(ctx, addr, "t", 0); return err }},
		"high watermark": {statsBudget, func(ctx context.Context, c *Client) error {
			_, err := c.HighWatermark(ctx, addr, "t", life1, 0)
			return err
		}},
		"cursors":    {statsBudget, func(ctx context.Context, c *Client) error { _, err := c.Cursors(ctx, addr, "t", ""); return err }},
		"topic":      {confirmBudget, func(ctx context.Context, c *Client) error { _, _, err := c.Topic(ctx, addr, "t"); return err }},
		"assignment": {confirmBudget, func(ctx context.Context, c *Client) error { _, err := c.Assignment(ctx, addr, "t", 0); return err }},
		"catch up":   {catchUpBudget, func(ctx context.Context, c *Client) error { return c.CatchUp(ctx, addr) }},
		"change": {changeBudget, func(ctx context.Context, c *Client) error {
			_, err := c.Change(ctx, addr, noderpc.OpDeleteTopic, Change{Topic: "t"})
			return err
		}},
		"forget": {changeBudget, func(ctx context.Context, c *Client) error {
			_, err := c.Forget(ctx, addr, "n2", access.Identity{})
			return err
		}},
		"join":     {joinBudget, func(ctx context.Context, c *Client) error { _, err := c.Join(ctx, addr, JoinRequest{}); return err }},
		"register": {registerBudget, func(ctx context.Context, c *Client) error { return c.Register(ctx, addr, MemberReport{}) }},
		"tokens": {tokenBudget, func(ctx context.Context, c *Client) error {
			return c.RegisterTokens(ctx, addr, "n1:1", []Token{{Topic: "t"}})
		}},
		"notify":  {tokenBudget, func(ctx context.Context, c *Client) error { _, err := c.NotifyToken(ctx, addr, "t"); return err }},
		"release": {releaseBudget, func(ctx context.Context, c *Client) error { return c.Release(ctx, addr, "t", []model.Handle{h}) }},
		"purge":   {purgeBudget, func(ctx context.Context, c *Client) error { return c.Purge(ctx, addr, "t", life1) }},
		"status":  {statusBudget, func(ctx context.Context, c *Client) error { _, err := c.NodeStatus(ctx, addr); return err }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				if err := op.call(context.Background(), c()); err == nil || time.Since(began) != op.limit {
					t.Errorf("ended after %v with %v, want %v", time.Since(began), err, op.limit)
				}
			})
		})
	}
}

func TestHintIsADiallableAddress(t *testing.T) {
	host := strings.Repeat("h", addrBytesMax-len(":7942"))
	for addr, want := range map[string]bool{
		"narad-4.narad-headless:7942": true,
		"10.0.0.1:1":                  true,
		"[::1]:65535":                 true,
		host + ":7942":                true,
		host + "h:7942":               false,
		"":                            false,
		"narad-4":                     false,
		":7942":                       false,
		"narad-4:":                    false,
		"narad-4:0":                   false,
		"narad-4:00":                  false,
		"narad-4:65536":               false,
		"narad-4:-1":                  false,
		"narad-4:http":                false,
		"narad-4:7942:7943":           false,
	} {
		if Dialable(addr) != want {
			t.Errorf("%.40q (%d bytes): want %v", addr, len(addr), want)
		}
	}
}
