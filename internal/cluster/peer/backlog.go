package peer

import (
	"context"
	"time"

	"github.com/narad-mq/narad/internal/cluster/noderpc"
)

// BacklogBudget is the timeout for a scan of a node's WAL.
const BacklogBudget = 5 * time.Second

// CountBacklog asks a node how many records of a topic it has accepted that may not be committed yet.
func (c *Client) CountBacklog(ctx context.Context, addr, topic string) (n int64, err error) {
	var e noderpc.Encoder
	e.AppendStr(topic)
	err = c.callJSON(ctx, addr, noderpc.OpCountBacklog, BacklogBudget, e, &n)
	return n, err
}

// ServeBacklog serves op 59.
func (s Server) ServeBacklog(backlog func(ctx context.Context, topic string) (int64, error)) {
	handle(s, noderpc.OpCountBacklog, nil, decodeTopic, func(ctx context.Context, topic string) (any, error) { return backlog(ctx, topic) })
}
