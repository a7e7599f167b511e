package peer

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
)

const resultBytes = 1 + 8

// encodeCommitOnce appends op 63, which is Batch.Since followed by op 11, and returns its shapes.
func encodeCommitOnce(e *noderpc.Encoder, b model.Batch) ([]shape, error) {
	r := commitRequest{b.Topic, b.Partition, b.Records}
	if err := r.check(); err != nil {
		return nil, err
	}
	e.AppendI64(b.Since)
	return r.encode(e)
}

func decodeCommitOnce(d *noderpc.Decoder, level model.ReleaseLevel) (model.Batch, error) {
	since := d.I64()
	r, err := decodeCommit(d, level)
	return model.Batch{PartitionKey: model.PartitionKey{Topic: r.topic, Partition: r.partition}, Records: r.recs, Since: since}, err
}

func encodeReceipt(r model.Receipt) (e noderpc.Encoder) {
	e.AppendI64(r.First)
	e.AppendU32(uint32(len(r.Results)))
	for _, result := range r.Results {
		e.AppendU8(uint8(result.Outcome))
		e.AppendI64(result.Offset)
	}
	if slices.ContainsFunc(r.Results, func(r model.Result) bool { return !r.FirstID.IsZero() }) {
		appendMessageIDs(&e, len(r.Results), func(i int) *model.MessageID { return &r.Results[i].FirstID })
	}
	return e
}

func decodeReceipt(d *noderpc.Decoder, records int) (model.Receipt, error) {
	r := model.Receipt{Count: records, First: d.I64()}
	n := d.Count(resultBytes)
	if n != 0 && n != records {
		return r, fmt.Errorf("%d results for %d records", n, records)
	}
	for range n {
		result := model.Result{Outcome: model.Outcome(d.U8()), Offset: d.I64()}
		if r.Results = append(r.Results, result); result.Outcome > model.Skipped {
			return r, fmt.Errorf("unknown outcome %d", result.Outcome)
		}
	}
	decodeMessageIDs(d, n, func(i int) *model.MessageID { return &r.Results[i].FirstID })
	return r, d.Err()
}

// CommitOnce asks the partition leader to store the records that it does not have yet. The limits and errors
// are those of Commit, and ErrUnsupported if the leader's release offers only Find and Commit.
func (c *Client) CommitOnce(ctx context.Context, addr string, b model.Batch) (model.Receipt, error) {
	if !c.canUse(addr, featureCommitOnce) {
		return model.Receipt{}, ErrUnsupported
	}
	d, err := c.sendCommit(ctx, addr, noderpc.OpCommitOnce, b.Records, func(e *noderpc.Encoder) ([]shape, error) { return encodeCommitOnce(e, b) })
	if errors.Is(err, ErrUnsupported) {
		c.unsupported.remember(addr, featureCommitOnce)
	}
	if err != nil {
		return model.Receipt{}, err
	}
	receipt, err := decodeReceipt(d, len(b.Records))
	if err != nil {
		err = fmt.Errorf("%s at %s: response: %w", noderpc.OpCommitOnce, addr, err)
	}
	return receipt, err
}

// ServeCommitOnce serves op 63; see commit.Leader.
func (s Server) ServeCommitOnce(commit func(context.Context, model.Batch) (model.Receipt, error)) {
	handle(s, noderpc.OpCommitOnce, always(noderpc.GateCommit), atLevel(s.Level, decodeCommitOnce), func(ctx context.Context, b model.Batch) (any, error) {
		cloneRecordData(b.Records)
		receipt, err := commit(ctx, b)
		return encodeReceipt(receipt), err
	})
}
