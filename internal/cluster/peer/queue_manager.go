package peer

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
)

// QueueManager inspects and changes a partition's queue as a whole, on the partition's leader. It
// is a broker.Broker or the result of Client.QueueManager. Times are Unix milliseconds,
// model.TimeOldest or model.TimeNewest.
type QueueManager interface {
	Peek(ctx context.Context, id model.PartitionID, q model.PeekRequest) (model.PeekPage, error)
	OffsetAt(ctx context.Context, id model.PartitionID, at int64) (int64, error)
	Purge(ctx context.Context, id model.PartitionID, q model.PurgeRequest) (model.Purged, error)
	Seek(ctx context.Context, id model.PartitionID, at int64) (int64, error)
	Cancel(ctx context.Context, id model.PartitionID, q model.CancelRequest) (found bool, err error)
}

// manageRequest is the request of every QueueManager op: one field of JSON.
type manageRequest[A any] struct {
	model.PartitionID
	Args A `json:"args"`
}

func (r manageRequest[A]) encode() (e noderpc.Encoder, err error) {
	b, err := json.Marshal(r)
	e.AppendBytes(b)
	return e, err
}

func decodeManage[A any](d *noderpc.Decoder) (r manageRequest[A], err error) {
	b := d.Bytes()
	if err := d.Done(); err != nil {
		return r, err
	}
	if err := json.Unmarshal(b, &r); err != nil {
		return r, fmt.Errorf("%w: request for a queue: %w", model.ErrInvalid, err)
	}
	return r, topicName(r.Topic)
}

// ServeQueueManager serves the ops of a QueueManager.
func (s Server) ServeQueueManager(b QueueManager) {
	serveManager(s, noderpc.OpPeek, b.Peek)
	serveManager(s, noderpc.OpOffsetAt, b.OffsetAt)
	serveManager(s, noderpc.OpPurgeQueue, b.Purge)
	serveManager(s, noderpc.OpSeek, b.Seek)
	serveManager(s, noderpc.OpCancel, b.Cancel)
}

func serveManager[A, T any](s Server, op noderpc.Op, do func(context.Context, model.PartitionID, A) (T, error)) {
	handle(s, op, nil, decodeManage[A], func(ctx context.Context, r manageRequest[A]) (any, error) {
		return do(ctx, r.PartitionID, r.Args)
	})
}

// QueueManager returns the QueueManager of the node at addr.
func (c *Client) QueueManager(addr string) QueueManager { return managerAt{c, addr} }

type managerAt struct {
	c    *Client
	addr string
}

func (b managerAt) Peek(ctx context.Context, id model.PartitionID, q model.PeekRequest) (model.PeekPage, error) {
	return callManager[model.PeekPage](ctx, b, noderpc.OpPeek, replayBudget, id, q)
}

func (b managerAt) OffsetAt(ctx context.Context, id model.PartitionID, at int64) (int64, error) {
	return callManager[int64](ctx, b, noderpc.OpOffsetAt, replayBudget, id, at)
}

func (b managerAt) Purge(ctx context.Context, id model.PartitionID, q model.PurgeRequest) (model.Purged, error) {
	return callManager[model.Purged](ctx, b, noderpc.OpPurgeQueue, changeBudget, id, q)
}

func (b managerAt) Seek(ctx context.Context, id model.PartitionID, at int64) (int64, error) {
	return callManager[int64](ctx, b, noderpc.OpSeek, changeBudget, id, at)
}

func (b managerAt) Cancel(ctx context.Context, id model.PartitionID, q model.CancelRequest) (bool, error) {
	return callManager[bool](ctx, b, noderpc.OpCancel, changeBudget, id, q)
}

func callManager[T, A any](ctx context.Context, b managerAt, op noderpc.Op, budget time.Duration, id model.PartitionID, args A) (out T, err error) {
	e, err := manageRequest[A]{id, args}.encode()
	if err == nil {
		err = b.c.callJSON(ctx, b.addr, op, budget, e, &out)
	}
	return out, err
}
