package ingress

import (
	"context"
	"fmt"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/wal"
)

// A node that is being decommissioned may hold records whose partition leader is dead and whose topic has
// no other partition. It forwards them to the WAL of a remaining node, which is responsible for them from
// then on.

// forwardRecords stores records in another node's WAL.
func (d *dispatcher) forwardRecords(items []item) error {
	var records [][]byte
	for _, it := range items {
		if it.rec != nil {
			it.rec.tried = true // if the response is lost, both nodes have the record and either may deliver it first
			records = append(records, it.rec.AppendTo(nil))
		}
	}
	ctx, cancel := context.WithTimeout(d.ctx, commitBudget)
	defer cancel()
	if err := d.forward(ctx, records); err != nil {
		return err
	}
	d.logger.Info("forwarded accepted records to another node because their partition leaders are unavailable", "records", len(records))
	return nil
}

// AcceptForwarded stores records that a draining node accepted and forwarded, all or nothing. Errors are as for
// AcceptMany.
func (in *Ingress) AcceptForwarded(ctx context.Context, records [][]byte) error {
	in.accepting.Add(1)
	defer in.accepting.Add(-1)
	if in.draining != nil && in.draining() {
		return model.ErrNodeDraining
	}
	entries := make([]wal.Entry, len(records))
	for i, body := range records {
		entry, err := ParseRecord(body)
		if err != nil {
			return fmt.Errorf("%w: record %d: %w", model.ErrInvalid, i, err)
		}
		entries[i] = entry
	}
	return in.log.AppendMany(ctx, entries)
}
