package partition

import (
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/lease"
	"github.com/narad-mq/narad/internal/storage/commitlog"
)

// Gauges is a snapshot of a partition's state.
type Gauges struct {
	commitlog.Stats
	lease.Depth        // of the records that are retained
	Frontier    int64  // oldest unresolved offset
	Dropped     int64  // unresolved records that retention has deleted
	Scheduled   int64  // messages that wait for their due time
	InFlight    int    // live leases
	Gaps        int    // see lease.Table.Gaps
	Loaded      bool   // the queue state is known; otherwise its fields are zero
	EndOpen     bool   // more may be committed than the high watermark shows (see checkEnd), the log has lost its tail, or the schedule is being read
	BlockedBy   string // see model.Depth
}

// Gauges reads the state from memory, without I/O.
func (p *Partition) Gauges() Gauges {
	g := Gauges{Stats: p.log.Stats()}
	l := p.leader.Load()
	g.EndOpen = p.checkEnd(g.HighWatermark) != nil || l != nil && l.LostEnd()
	if s := p.scheduler.Load(); s != nil {
		g.Scheduled, g.EndOpen = s.pending.Load(), g.EndOpen || !s.counted()
	}
	if s := p.queue.Load(); s != nil {
		s.mu.Lock()
		s.gauges(&g)
		s.mu.Unlock()
	}
	return g
}

// gauges adds the queue state to g. Caller holds mu.
func (s *queue) gauges(g *Gauges) {
	g.Frontier, g.InFlight, g.Gaps, g.Loaded = s.table.Frontier(), s.table.InFlight(), s.table.Gaps(), true
	g.Depth = s.table.Depth(g.OldestOffset, g.HighWatermark)
	if g.Ready > 0 {
		g.BlockedBy = s.table.BlockedBy(g.HighWatermark)
	}
	if g.Frontier < g.OldestOffset {
		deleted := s.table.Depth(g.Frontier, g.OldestOffset)
		g.Dropped = deleted.Ready + deleted.Leased + deleted.Delayed + deleted.Dying
	}
}

// GaugesAt computes the state of a closed partition from the contents of its files.
func GaugesAt(st commitlog.Stats, pos model.Position) Gauges {
	g, s := Gauges{Stats: st}, queue{table: lease.New(lease.Caps{}, pos, nil)}
	s.gauges(&g)
	return g
}

// Idle reports whether the partition could be closed without waiting or losing
// anything: no commit is running, no record is leased or delayed, and the position on disk
// includes every settled record.
func (p *Partition) Idle() bool {
	if !p.produce.TryLock() {
		return false
	}
	p.produce.Unlock()
	s := p.queue.Load()
	if s == nil {
		return true
	}
	s.mu.Lock()
	out := s.table.InFlight() + s.table.Retrying()
	s.mu.Unlock()
	return out == 0 && s.tracked.Saved()
}
