package peer

import (
	"context"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
)

// pendingBudget is short: the counts come from memory, and every description of a topic waits for them.
const pendingBudget = 500 * time.Millisecond

// Pending asks a node how many messages it has accepted that are not visible yet, by topic id.
func (c *Client) Pending(ctx context.Context, addr string) (counts map[model.Incarnation]int64, err error) {
	err = c.callJSON(ctx, addr, noderpc.OpPending, pendingBudget, nil, &counts)
	return counts, err
}

// ServePending serves op 61.
func (s Server) ServePending(pending func() map[model.Incarnation]int64) {
	handle(s, noderpc.OpPending, nil, decodeNothing, func(context.Context, struct{}) (any, error) { return pending(), nil })
}
