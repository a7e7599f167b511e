package peer

import (
	"context"
	"fmt"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
)

// DrainTarget stores records that another node accepted and cannot deliver; see ingress.Ingress.AcceptForwarded.
type DrainTarget interface {
	AcceptForwarded(ctx context.Context, records [][]byte) error
}

func encodeRecords(e *noderpc.Encoder, records [][]byte) {
	e.AppendU32(uint32(len(records)))
	for _, r := range records {
		e.AppendBytes(r)
	}
}

func decodeRecords(d *noderpc.Decoder) ([][]byte, error) {
	n := d.Count(lengthBytes)
	if n > CommitRecordsMax {
		return nil, fmt.Errorf("%w: %d records, at most %d", model.ErrInvalid, n, CommitRecordsMax)
	}
	records := make([][]byte, n)
	for i := range records {
		records[i] = d.Bytes()
	}
	return records, d.Done()
}

// AcceptForwarded asks a node to store records from this node's WAL in its own WAL. After an error, some
// records may have been stored; their sources (dedup ids) identify the duplicates.
func (c *Client) AcceptForwarded(ctx context.Context, addr string, records [][]byte) error {
	for len(records) > 0 {
		n, size := 0, 0
		for n < len(records) && n < CommitRecordsMax && (n == 0 || size+len(records[n]) <= CommitBytesMax) {
			size += len(records[n])
			n++
		}
		var e noderpc.Encoder
		encodeRecords(&e, records[:n])
		if _, err := c.call(ctx, addr, noderpc.OpAcceptForwarded, commitBudget, e); err != nil {
			return err
		}
		records = records[n:]
	}
	return nil
}

// ServeDrainTarget serves op 43.
func (s Server) ServeDrainTarget(h DrainTarget) {
	handle(s, noderpc.OpAcceptForwarded, always(noderpc.GateCommit), decodeRecords, func(ctx context.Context, records [][]byte) (any, error) {
		return nil, h.AcceptForwarded(ctx, records)
	})
}
