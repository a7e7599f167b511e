package schedule

import "github.com/narad-mq/narad/internal/base/model"

// Planner decides, in the order of a commit, which messages have to wait.
type Planner struct {
	Now     int64 // Unix milliseconds, by the partition leader's clock
	DelayMS int64 // the topic's default
	Ordered bool  // the topic delivers each key in order
	LastDue int64 // see Schedule.LastInOrder
}

// Plan returns the attributes with which a new message is stored. A due time of the
// message's own overrides the topic's delay. On an ordered topic, a message without one is never due before
// the previous such message, even if the delay was lowered or the clock set back.
func (p *Planner) Plan(a model.Attributes) model.Attributes {
	if len(a) == 0 && p.DelayMS == 0 && p.LastDue == 0 {
		return a
	}
	if a.Get(model.TagSchedule) != nil {
		a = a.With(model.TagSchedule, nil) // it comes from another log
	}
	mark := model.Mark{Kind: model.Scheduled, Replaces: -1}
	switch due := a.DueAt(); {
	case due > p.Now:
	case due != 0 || p.DelayMS == 0 && p.LastDue == 0:
		return a
	case p.Ordered:
		p.LastDue = max(p.LastDue, p.Now+p.DelayMS)
		a, mark.Kind = a.WithDueAt(p.LastDue), model.ScheduledInOrder
	default:
		a = a.WithDueAt(p.Now + p.DelayMS)
	}
	return a.WithMark(mark)
}

// MayWait reports whether Plan could make a message wait.
func (p *Planner) MayWait(a model.Attributes) bool {
	if due := a.DueAt(); due != 0 {
		return due > p.Now
	}
	return p.DelayMS > 0 || p.LastDue > 0
}

// Successor returns the content of a record that replaces the scheduled message m. The message keeps its id,
// its send time and, if its kind is not Released, its place in the schedule.
func Successor(m *model.Message, kind model.MarkKind) model.Content {
	c := m.Carried()
	c.Attrs = c.Attrs.WithMark(model.Mark{Kind: kind, Replaces: m.Offset, First: m.FirstOffset()})
	return c
}
