package ingress

import (
	"context"
	"fmt"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/wal"
)

// A node that is being decommissioned may have records whose owner is dead and whose topic has no
// other partition. They go into the WAL of a node that stays, and are its own from there on.

// passOn has another node store records.
func (d *dispatcher) passOn(items []item) error {
	var records [][]byte
	for _, it := range items {
		if it.rec != nil {
			it.rec.tried = true // where the answer is lost both nodes have it, and either may deliver it first
			records = append(records, it.rec.AppendTo(nil))
		}
	}
	ctx, cancel := context.WithTimeout(d.ctx, commitBudget)
	defer cancel()
	if err := d.handOn(ctx, records); err != nil {
		return err
	}
	d.logger.Info("accepted records that cannot go to their owners are with another node now", "records", len(records))
	return nil
}

// TakeOn makes records durable that another node accepted and hands on, all of them or none.
// Errors are those of AcceptMany.
func (in *Ingress) TakeOn(ctx context.Context, records [][]byte) error {
	in.accepting.Add(1)
	defer in.accepting.Add(-1)
	if in.leaves != nil && in.leaves() {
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
