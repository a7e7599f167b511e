package partition

import (
	"context"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/lease"
)

// stored is the queue state on disk.
type stored struct {
	position model.Position
	entries  []lease.Entry // by ascending offset
}

// readStored reads the consumer position and the delivery state. If it fails, the
// result has what could be read. A leadership transfer brings its own entries, and
// does not wait for the stored ones.
func readStored(o *Options, key model.PartitionKey) (st stored, err error) {
	if st.position, err = o.Committer.Load(key, o.Log.Dir, o.Log.Incarnation); err != nil {
		return stored{position: model.NoPosition()}, err
	}
	if o.Resume == nil {
		st.entries, err = o.Committer.LoadDeliveries(key, o.Log.Dir, o.Log.Incarnation, st.position)
	}
	return st, err
}

// end returns the offset after the highest one that was delivered.
func (st stored) end() int64 {
	end := st.position.Committed + 1
	if n := len(st.position.Ahead); n > 0 {
		end = st.position.Ahead[n-1].End
	}
	if n := len(st.entries); n > 0 {
		end = max(end, st.entries[n-1].Offset+1)
	}
	return end
}

// restoreDeliveries gives a new table its stored entries, unless a leadership transfer
// has brought newer ones, and has the committer store all changes from now on.
// The caller holds the queue lock.
func (p *Partition) restoreDeliveries(s *queue, entries []lease.Entry, resumed bool) {
	now, hwm := p.tell(s), p.log.HighWatermark()
	if !resumed && p.opts.Resume != nil { // the transferred state was inconsistent
		var err error
		if entries, err = p.opts.Committer.LoadDeliveries(p.key, p.Dir(), p.opts.Log.Incarnation, s.table.Position(nil)); err != nil {
			p.logger.Warn("cannot read the delivery state; counts start again", "topic", p.key.Topic, "partition", p.key.Partition, "err", err)
		}
	}
	if !resumed {
		s.table.Restore(now, hwm, entries)
	}
	s.table.OnChange(s.tracked.DeliveriesChanged)
	// The table's first list of changes replaces the file. That is needed only if the
	// table has newer entries, or the file has some for offsets that the log will reuse.
	if n := len(entries); resumed || n > 0 && entries[n-1].Offset >= hwm {
		s.tracked.DeliveriesChanged()
	} else {
		s.table.Changes(nil)
	}
}

// Deliveries implements position.DeliverySource.
func (s *queue) Deliveries(all bool) (entries []lease.Entry, reset bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.gone {
		return nil, false
	}
	if entries, reset = s.table.Changes(nil); all && !reset {
		entries = s.table.Entries(entries)
	}
	return entries, reset
}

// SyncState returns once every earlier change of the queue, other than the leases
// themselves, is durable here and on every replica that could become leader. What it
// has stored survives any crash or failover.
func (p *Partition) SyncState(ctx context.Context) error {
	if err := p.withTable(ctx, func(*lease.Table) {}); err != nil {
		return err
	}
	if p.log.HighWatermark() > 0 { // otherwise there is no state, and perhaps no directory
		if err := p.queue.Load().tracked.FlushDeliveries(ctx); err != nil {
			return err
		}
	}
	return p.flushSuccessors(ctx)
}
