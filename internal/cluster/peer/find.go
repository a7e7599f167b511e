package peer

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
)

// findRequest is op 42, which releases without op 63 send and serve before they retry a commit.
type findRequest struct {
	topic     string
	partition int
	since     int64 // Unix milliseconds
	sources   []model.DedupID
}

func (r *findRequest) encode(e *noderpc.Encoder) error {
	e.AppendStr(r.topic)
	if err := e.AppendPartition(r.partition); err != nil {
		return err
	}
	e.AppendI64(r.since)
	e.AppendU32(uint32(len(r.sources)))
	for _, s := range r.sources {
		appendSource(e, s)
	}
	return nil
}

func decodeFind(d *noderpc.Decoder) (r findRequest, err error) {
	r.topic, r.partition, r.since = d.Str(), int(d.I32()), d.I64()
	n := d.Count(sourceBytes)
	if n > CommitRecordsMax {
		return r, fmt.Errorf("%w: search for %d records, at most %d", model.ErrInvalid, n, CommitRecordsMax)
	}
	r.sources = make([]model.DedupID, n)
	for i := range r.sources {
		r.sources[i] = readSource(d)
	}
	if err := d.Done(); err != nil {
		return r, err
	}
	if r.partition < 0 {
		return r, fmt.Errorf("%w: partition %d", model.ErrInvalid, r.partition)
	}
	return r, topicName(r.topic)
}

func appendSource(e *noderpc.Encoder, s model.DedupID) {
	e.AppendU64(s.Origin)
	e.AppendU64(s.Seq)
}

func readSource(d *noderpc.Decoder) model.DedupID {
	return model.DedupID{Origin: d.U64(), Seq: d.U64()}
}

func encodeOffsets(offsets []int64) noderpc.Encoder {
	var e noderpc.Encoder
	e.AppendU32(uint32(len(offsets)))
	for _, o := range offsets {
		e.AppendI64(o)
	}
	return e
}

func decodeOffsets(d *noderpc.Decoder, want int) ([]int64, error) {
	n := d.Count(8)
	if d.Err() == nil && n != want {
		return nil, fmt.Errorf("%w: %d offsets for %d records", model.ErrInvalid, n, want)
	}
	offsets := make([]int64, n)
	for i := range offsets {
		offsets[i] = d.I64()
	}
	return offsets, d.Err()
}

// Find asks a partition's leader for the offsets of the records with the given sources (dedup ids).
// The offset is -1 for a record that the leader does not have, and for every record if the leader's
// release does not support Find.
func (c *Client) Find(ctx context.Context, addr, topic string, partition int, sources []model.DedupID, since int64) ([]int64, error) {
	r := findRequest{topic: topic, partition: partition, since: since, sources: sources}
	e := c.encoder()
	defer c.recycle(e)
	if err := r.encode(e); err != nil {
		return nil, err
	}
	res, err := c.call(ctx, addr, noderpc.OpFind, commitBudget, *e)
	if errors.Is(err, ErrUnsupported) {
		return slices.Repeat([]int64{-1}, len(sources)), nil
	}
	if err != nil {
		return nil, err
	}
	offsets, err := decodeOffsets(noderpc.NewDecoder(res.Body), len(sources))
	if err != nil {
		return nil, fmt.Errorf("%s at %s: response: %w", noderpc.OpFind, addr, err)
	}
	return offsets, nil
}
