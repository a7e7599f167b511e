package partition

import (
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/schedule"
)

// plan decides which messages of a commit cycle wait.
type plan struct {
	schedule.Planner
	used  bool // the partition has a schedule
	ready bool // it is prepared, and has seen the whole log
}

// delay calls Options.Delay, if there is one.
func (p *Partition) delay() (ms int64, ordered bool) {
	if p.opts.Delay == nil {
		return 0, false
	}
	return p.opts.Delay()
}

// beginPlan returns the plan for a commit cycle. The caller holds the produce lock.
func (p *Partition) beginPlan(now int64) (c plan) {
	c.Now = now
	c.DelayMS, c.Ordered = p.delay()
	if s := p.scheduler.Load(); s != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		c.used, c.ready, c.LastDue = true, s.announced.Load() && s.state.Next() == p.log.End(), s.state.LastInOrder()
	}
	return c
}

// check returns errScheduleNotReady if a batch depends on a schedule that is not ready: it has a message that
// waits, may overtake one, or may repeat the idempotency key of one.
func (c *plan) check(recs []model.Record) error {
	if c.ready {
		return nil
	}
	needed := c.used && (c.Ordered || recs[0].DedupID.HasKey())
	for i := 0; i < len(recs) && !needed; i++ {
		needed = c.MayWait(recs[i].Attrs)
	}
	if needed {
		return errScheduleNotReady
	}
	return nil
}
