package peer

import (
	"context"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
	"github.com/narad-mq/narad/internal/storage/commitlog"
)

// ReplicaRead asks a follower for committed records that the partition's leader cannot read from its
// own disk.
type ReplicaRead struct {
	Epoch, Recovered uint64 // as in a AppendRequest
	Volume           model.ID
	LogRange
}

func (r ReplicaRead) encode() (e noderpc.Encoder) {
	e.AppendU64(r.Epoch)
	e.AppendU64(r.Recovered)
	e.AppendID(r.Volume)
	return append(e, r.LogRange.encode()...)
}

func decodeCopyRead(d *noderpc.Decoder) (r ReplicaRead, err error) {
	r.Epoch, r.Recovered, r.Volume = d.U64(), d.U64(), d.ID()
	r.LogRange, err = decodeLogRange(d)
	return r, err
}

// ReadReplica calls commitlog.Log.Lend on the replica that the node at addr holds.
func (c *Client) ReadReplica(ctx context.Context, addr string, r ReplicaRead) (commitlog.Chunk, error) {
	res, err := c.call(ctx, addr, noderpc.OpReadCopy, copyBudget, r.encode())
	if err != nil {
		return commitlog.Chunk{}, err
	}
	f, err := DecodeFrames(noderpc.NewDecoder(res.Body))
	return f.Chunk, err
}
