package peer

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
)

// Describer describes the partitions that this node leads: one, or all with AnyPartition. It opens
// no log.
type Describer interface {
	PartitionStats(ctx context.Context, topic string, partition int) ([]model.PartitionStats, error)
}

// Tailer returns the exact high watermark of a partition that this node leads, for one topic
// incarnation. It returns ErrTopicChanged for any other incarnation. broker.Broker implements it.
type Tailer interface {
	HighWatermark(topic string, id model.Incarnation, partition int) (int64, error)
}

// statsRequest is op 8. With an incarnation, it asks only for one partition's exact high watermark.
type statsRequest struct {
	topic       string
	partition   int
	incarnation model.Incarnation
}

func (r *statsRequest) encode(e *noderpc.Encoder) error {
	e.AppendStr(r.topic)
	if err := e.AppendPartition(r.partition); err != nil {
		return err
	}
	if r.incarnation != "" {
		e.AppendStr(string(r.incarnation))
	}
	return nil
}

func decodeStats(d *noderpc.Decoder, level model.ReleaseLevel) (r statsRequest, err error) {
	r.topic, r.partition = d.Str(), int(d.I32())
	var life string
	if supports(level, featureTail) && d.More() {
		life = d.Str()
	}
	if err := d.Done(); err != nil {
		return r, err
	}
	if r.incarnation, err = parseIncarnation(life); err != nil {
		return r, err
	}
	if r.partition < AnyPartition || r.incarnation != "" && r.partition < 0 {
		return r, fmt.Errorf("%w: partition %d", model.ErrInvalid, r.partition)
	}
	return r, topicName(r.topic)
}

// Stats describes the partitions of a topic that a node leads: one, or all with AnyPartition.
func (c *Client) Stats(ctx context.Context, addr, topic string, partition int) ([]model.PartitionStats, error) {
	var e noderpc.Encoder
	if err := (&statsRequest{topic: topic, partition: partition}).encode(&e); err != nil {
		return nil, err
	}
	var out []model.PartitionStats
	return out, c.callJSON(ctx, addr, noderpc.OpTopicPartitionStats, statsBudget, e, &out)
}

// HighWatermark returns the exact high watermark of a partition of one topic incarnation from the
// partition's leader. It returns ErrTopicChanged if the leader has a different incarnation. It
// returns ErrUnsupported if the leader's release cannot be asked about an incarnation, because that
// release might return a lower bound or the value of another incarnation.
func (c *Client) HighWatermark(ctx context.Context, addr, topic string, id model.Incarnation, partition int) (int64, error) {
	if id == "" || partition < 0 {
		return 0, fmt.Errorf("%w: high watermark of partition %d of %q, incarnation %q", model.ErrInvalid, partition, topic, id)
	}
	var e noderpc.Encoder
	if err := (&statsRequest{topic, partition, id}).encode(&e); err != nil {
		return 0, err
	}
	if !supports(c.level, featureTail) {
		return 0, fmt.Errorf("%w: high watermark of one incarnation", ErrUnsupported)
	}
	var out []model.PartitionStats
	if err := c.callJSON(ctx, addr, noderpc.OpTopicPartitionStats, statsBudget, e, &out); err != nil {
		if errors.Is(err, model.ErrTrailingData) {
			return 0, fmt.Errorf("%w: high watermark of one incarnation: %w", ErrUnsupported, err)
		}
		return 0, err
	}
	if len(out) != 1 || out[0].Index != partition || out[0].HighWatermark < 0 {
		return 0, fmt.Errorf("%s at %s: %d entries for the tail of partition %d", noderpc.OpTopicPartitionStats, addr, len(out), partition)
	}
	return out[0].HighWatermark, nil
}

// ServeStats serves op 8.
func (s Server) ServeStats(d Describer, t Tailer) {
	handle(s, noderpc.OpTopicPartitionStats, nil, atLevel(s.Level, decodeStats), func(ctx context.Context, r statsRequest) (any, error) {
		if r.incarnation != "" {
			high, err := t.HighWatermark(r.topic, r.incarnation, r.partition)
			return []model.PartitionStats{{Index: r.partition, HighWatermark: high, NextOffset: high}}, err
		}
		out, err := d.PartitionStats(ctx, r.topic, r.partition)
		return append([]model.PartitionStats{}, out...), err // [] rather than null
	})
}

// CursorLag is the progress of one cursor of a fan-out link.
type CursorLag struct {
	Child         string `json:"child"`
	Epoch         string `json:"epoch"`     // of the attach it belongs to
	Partition     int    `json:"partition"` // of the parent
	Next          int64  `json:"next"`      // offset it ships next
	HighWatermark int64  `json:"high_watermark"`
	// OldestPendingMS is when the record at Next was committed, Unix milliseconds; 0 when
	// there is none or it is not known.
	OldestPendingMS int64 `json:"oldest_pending_ms,omitempty"`

	Remote *model.StreamReport `json:"remote,omitempty"` // of a remote child
	// Inexact means that the cursor is failing, and the offsets are the last ones it saw, if any.
	Inexact bool `json:"inexact,omitempty"`
}

// TotalLag returns how many records the cursors are behind. The result is a lower bound unless
// complete is true, which requires that no cursor is nil, inexact or past the end of its log. A
// cursor is past the end if the log was lost or its new leader does not know the end yet.
func TotalLag(cursors []*CursorLag) (lag int64, complete bool) {
	for _, c := range cursors {
		if c != nil {
			lag += max(c.HighWatermark-c.Next, 0)
		}
	}
	return lag, !slices.ContainsFunc(cursors, func(c *CursorLag) bool { return c == nil || c.Inexact || c.Next > c.HighWatermark })
}

// Cursors reports the cursors that run on this node, of one child or of all ("").
type Cursors interface {
	Cursors(ctx context.Context, parent, child string) ([]CursorLag, error)
}

// cursorsRequest is op 17.
type cursorsRequest struct{ parent, child string }

func (r *cursorsRequest) encode(e *noderpc.Encoder) {
	e.AppendStr(r.parent)
	if r.child != "" {
		e.AppendStr(r.child)
	}
}

func decodeCursors(d *noderpc.Decoder) (r cursorsRequest, err error) {
	r.parent = d.Str()
	if d.More() {
		r.child = d.Str()
	}
	if err := d.Done(); err != nil {
		return r, err
	}
	if err := bounded("child", r.child, nameBytesMax); err != nil {
		return r, err
	}
	return r, topicName(r.parent)
}

// Cursors asks a node for the cursors of a parent that run there, for one child or for all (""). A
// cursor that does not report is missing from the result.
func (c *Client) Cursors(ctx context.Context, addr, parent, child string) ([]CursorLag, error) {
	var e noderpc.Encoder
	(&cursorsRequest{parent, child}).encode(&e)
	var out []CursorLag
	return out, c.callJSON(ctx, addr, noderpc.OpFanoutCursors, statsBudget, e, &out)
}

// ServeCursors serves op 17.
func (s Server) ServeCursors(c Cursors) {
	handle(s, noderpc.OpFanoutCursors, nil, decodeCursors, func(ctx context.Context, r cursorsRequest) (any, error) {
		out, err := c.Cursors(ctx, r.parent, r.child)
		return append([]CursorLag{}, out...), err // [] rather than null
	})
}
