package broker

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/partition"
	"github.com/narad-mq/narad/internal/storage/datadir"
	"github.com/narad-mq/narad/internal/storage/deliveries"
	"github.com/narad-mq/narad/internal/storage/position"
)

// closedCount is the state of a closed partition as its files show it.
type closedCount struct {
	partition.Gauges        // Loaded is false if the files do not show the state
	epoch            uint64 // of the replica set; under another, the node may have followed meanwhile
	until            int64  // Unix milliseconds from which the files must be read again
}

// cachedGauges returns the state of a partition that this node leads, without I/O. If fresh is false, readClosed
// would give a newer one.
func (t *topic) cachedGauges(v *model.TopicView, p int, now time.Time) (g partition.Gauges, fresh bool) {
	s := t.slot(p)
	if pt := s.part.Load(); pt != nil {
		return pt.Gauges(), true
	}
	known := s.snapshot.Load()
	switch {
	case known != nil && known.Loaded:
		return *known, true
	case known == nil && v.SetOf(p) == nil: // Recover found no files, and the partition was never open
		return partition.Gauges{Loaded: true}, true
	}
	if c := s.counted.Load(); c != nil && c.epoch == setEpoch(v, p) {
		return c.Gauges, now.UnixMilli() < c.until
	}
	return g, false
}

func setEpoch(v *model.TopicView, p int) uint64 {
	if set := v.SetOf(p); set != nil {
		return set.Epoch
	}
	return 0
}

// tally counts a topic's messages without I/O. unread reports that a closed partition's files or the
// commit time of the oldest ready message have not been read.
func (b *Broker) tally(t *topic, v *model.TopicView, now time.Time) (sum tally, unread bool) {
	for p, s := range t.all() {
		if v.OwnerOf(p) != b.opts.Node {
			continue
		}
		g, fresh := t.cachedGauges(v, p, now)
		unread = unread || !fresh
		sum.partial = sum.partial || !g.Loaded || g.EndOpen
		sum.Add(model.Counts{Ready: g.Ready, Leased: g.Leased, Delayed: g.Delayed + g.Scheduled})
		sum.blockedBy = cmp.Or(sum.blockedBy, g.BlockedBy)
		if g.Ready == 0 {
			continue
		}
		oldest := s.ages.ready.Load()
		unread = unread || oldest == nil || oldest.offset != g.FirstReady
		if at := now.UnixMilli() - oldest.age(&g, g.FirstReady, now); sum.oldestReadyAt == 0 || at < sum.oldestReadyAt {
			sum.oldestReadyAt = at
		}
	}
	return sum, unread
}

// readForTally reads from disk what tally lacks; commit times only if ages is set. It opens no partition.
func (b *Broker) readForTally(t *topic, ages bool) {
	v := t.view.Load()
	for p, s := range t.all() {
		if v == nil || v.OwnerOf(p) != b.opts.Node {
			continue
		}
		g, fresh := t.cachedGauges(v, p, b.opts.Clock.Now())
		if !fresh {
			c := b.readClosed(v, p)
			s.counted.Store(c)
			g = c.Gauges
		}
		if ages && g.Ready > 0 {
			if at, ok := b.committedAt(t, p, g.FirstReady); ok {
				s.ages.ready.Store(&stamp{g.FirstReady, at, b.opts.Clock.Now().UnixMilli()})
			}
		}
	}
}

// readClosed is gauges for a caller that must not open the partition. Messages that wait for a retry are
// counted from the delivery state, and the count holds until the first of them is due.
func (b *Broker) readClosed(v *model.TopicView, p int) *closedCount {
	now := b.opts.Clock.Now()
	c := &closedCount{epoch: setEpoch(v, p), until: now.Add(recountAfter).UnixMilli()}
	st, clean, err := b.logStats(v, p)
	if err != nil || !clean || b.owns(v, p) != nil {
		return c
	}
	pos, stored := model.NoPosition(), []deliveries.Entry(nil)
	if st.HighWatermark > 0 {
		dir, err := datadir.PartitionDir(b.opts.DataDir, v.Name, p)
		if err != nil {
			return c
		}
		if pos, err = position.Load(b.opts.FS, dir, v.ID); err != nil {
			return c
		}
		state, _ := deliveries.Load(b.opts.FS, dir, v.ID, pos) // an unreadable file is reported when the partition opens
		stored = state.Entries
	}
	c.until = math.MaxInt64
	var delayed int64
	for _, e := range stored {
		retries := e.Cause == model.Alive && e.NotBefore > now.UnixMilli()
		if e.Offset < st.OldestOffset || e.Offset >= st.HighWatermark || !retries && e.Cause == model.Alive {
			continue
		}
		pos.Ahead = append(pos.Ahead, model.Run{Start: e.Offset, End: e.Offset + 1}) // so that it does not count as ready
		if retries {
			delayed, c.until = delayed+1, min(c.until, e.NotBefore)
		}
	}
	c.Gauges = partition.GaugesAt(st, normalized(pos))
	c.Delayed = delayed
	return c
}

// normalized sorts the runs of a position, and joins those that touch each other or its committed prefix.
func normalized(pos model.Position) model.Position {
	slices.SortFunc(pos.Ahead, func(a, b model.Run) int { return cmp.Compare(a.Start, b.Start) })
	out := model.Position{Committed: pos.Committed}
	for _, r := range pos.Ahead {
		switch n := len(out.Ahead); {
		case r.Start <= out.Committed+1:
			out.Committed = max(out.Committed, r.End-1)
		case n > 0 && r.Start <= out.Ahead[n-1].End:
			out.Ahead[n-1].End = max(out.Ahead[n-1].End, r.End)
		default:
			out.Ahead = append(out.Ahead, r)
		}
	}
	return out
}
