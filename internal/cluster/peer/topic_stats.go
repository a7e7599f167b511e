package peer

import (
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
)

// topicStatsBudget is short because a console's poll waits for it.
const topicStatsBudget = time.Second

// topicStatsBytesMin is the size of a topic in a report whose strings are empty and whose numbers are small.
const topicStatsBytesMin = 4 + 4 + 4 + 1 + 4 + 7

func encodeStatsRequest(r model.StatsRequest) (e noderpc.Encoder) {
	e.AppendStr(r.Topic)
	e.AppendU64(r.Since.Process)
	e.AppendU64(r.Since.Version)
	return e
}

func decodeStatsRequest(d *noderpc.Decoder) (r model.StatsRequest, err error) {
	r = model.StatsRequest{Topic: d.Str(), Since: model.StatsCursor{Process: d.U64(), Version: d.U64()}}
	if err := d.Done(); err != nil {
		return r, err
	}
	return r, bounded("topic", r.Topic, nameBytesMax)
}

// encodeStatsReport writes each topic's numbers as one block of varints, because most are small.
func encodeStatsReport(r model.StatsReport) (e noderpc.Encoder) {
	e.AppendI64(r.NowMS)
	e.AppendU64(r.Next.Process)
	e.AppendU64(r.Next.Version)
	e.AppendBool(r.More)
	e.AppendU32(uint32(len(r.Topics)))
	var block []byte
	put := func(numbers ...int64) {
		for _, n := range numbers {
			block = binary.AppendUvarint(block, uint64(max(n, 0)))
		}
	}
	for i := range r.Topics {
		t := &r.Topics[i]
		e.AppendStr(t.Topic)
		e.AppendStr(string(t.ID))
		e.AppendStr(t.BlockedBy)
		e.AppendBool(t.Partial)
		block = block[:0]
		put(t.Ready, t.Leased, t.Delayed, t.OldestReadyAt, t.Before.Ready, t.Before.Leased, t.Before.Delayed)
		var beat uint32
		for _, s := range t.Samples {
			put(int64(s.Beat-beat), int64(s.Produced), int64(s.Delivered), int64(s.Acked), int64(s.Ready), int64(s.Leased), int64(s.Delayed))
			beat = s.Beat
		}
		e.AppendBytes(block)
	}
	return e
}

func decodeStatsReport(d *noderpc.Decoder) (model.StatsReport, error) {
	r := model.StatsReport{NowMS: d.I64(), Next: model.StatsCursor{Process: d.U64(), Version: d.U64()}, More: d.Bool()}
	n := d.Count(topicStatsBytesMin)
	if n > model.StatsReportTopicsMax {
		return r, fmt.Errorf("%w: %d topics, at most %d", model.ErrInvalid, n, model.StatsReportTopicsMax)
	}
	r.Topics = make([]model.TopicStats, n)
	for i := range r.Topics {
		t := &r.Topics[i]
		t.Topic, t.ID, t.BlockedBy, t.Partial = d.Str(), model.Incarnation(d.Str()), d.Str(), d.Bool()
		if block := d.Bytes(); d.Err() == nil && !decodeStatsNumbers(t, block) {
			return r, fmt.Errorf("%w: the figures of topic %d", model.ErrInvalid, i)
		}
	}
	return r, d.Done()
}

// decodeStatsNumbers reports whether block is well formed, with at most model.HistoryPoints samples in ascending order.
func decodeStatsNumbers(t *model.TopicStats, block []byte) bool {
	ok := true
	next := func(most uint64) uint64 {
		v, size := binary.Uvarint(block)
		if size <= 0 || v > most {
			ok, block = false, nil
			return 0
		}
		block = block[size:]
		return v
	}
	for _, n := range []*int64{&t.Ready, &t.Leased, &t.Delayed, &t.OldestReadyAt, &t.Before.Ready, &t.Before.Leased, &t.Before.Delayed} {
		*n = int64(next(math.MaxInt64))
	}
	for beat := uint32(0); len(block) > 0; {
		var s model.Sample
		for _, n := range []*uint32{&s.Beat, &s.Produced, &s.Delivered, &s.Acked, &s.Ready, &s.Leased, &s.Delayed} {
			*n = uint32(next(math.MaxUint32))
		}
		if s.Beat += beat; len(t.Samples) == model.HistoryPoints || len(t.Samples) > 0 && s.Beat <= beat {
			return false
		}
		t.Samples, beat = append(t.Samples, s), s.Beat
	}
	return ok
}

// TopicStats asks a node for the figures of the partitions that it leads. A node that runs an older release
// returns ErrUnsupported.
func (c *Client) TopicStats(ctx context.Context, addr string, req model.StatsRequest) (model.StatsReport, error) {
	res, err := c.call(ctx, addr, noderpc.OpTopicStats, topicStatsBudget, encodeStatsRequest(req))
	if err != nil {
		return model.StatsReport{}, err
	}
	r, err := decodeStatsReport(noderpc.NewDecoder(res.Body))
	if err != nil {
		return model.StatsReport{}, fmt.Errorf("%s at %s: response: %w", noderpc.OpTopicStats, addr, err)
	}
	return r, nil
}

// ServeTopicStats serves op 68.
func (s Server) ServeTopicStats(stats func(model.StatsRequest) model.StatsReport) {
	handle(s, noderpc.OpTopicStats, nil, decodeStatsRequest, func(_ context.Context, r model.StatsRequest) (any, error) {
		return encodeStatsReport(stats(r)), nil
	})
}
