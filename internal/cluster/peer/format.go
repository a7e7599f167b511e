package peer

import (
	"context"
	"fmt"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
)

// RaiseFormat asks the Raft leader to raise the cluster's data format, and follows one redirect. The
// error matches model.ErrHeldBack while a member is too old, and ErrUnsupported if the leader is.
func (c *Client) RaiseFormat(ctx context.Context, addr string, f model.DataFormat) error {
	_, err := accepted(c.sendToLeader(ctx, addr, noderpc.OpRaiseFormat, changeBudget, []byte{byte(f)}))
	return err
}

// ServeFormat serves op 62. propose returns model.ErrNotLeader on a node that does not lead.
func (s Server) ServeFormat(propose func(context.Context, catalog.Command) error) {
	handle(s, noderpc.OpRaiseFormat, nil, decodeFormat, func(ctx context.Context, c catalog.RaiseFormat) (any, error) {
		if catalog.TypeOf(c) == 0 {
			return nil, fmt.Errorf("%w: %w: data format %d", model.ErrInvalid, ErrUnsupported, c.Format)
		}
		return nil, propose(ctx, c)
	})
}

func decodeFormat(d *noderpc.Decoder) (catalog.RaiseFormat, error) {
	c := catalog.RaiseFormat{Format: model.DataFormat(d.U8())}
	return c, d.Done()
}
