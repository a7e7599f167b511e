package queue

import (
	"fmt"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/ingress"
)

// longAgo is the due time of a message that must not wait, whatever its leader's clock says.
const longAgo = 1

var (
	errDelayTwice = fmt.Errorf("%w: give a delay or a time of delivery, not both", model.ErrInvalid)
	errDelayRange = fmt.Errorf("%w: a message can be delayed by 0 to 366 days", model.ErrInvalid)
)

// applyDelay gives a message the due time that its Delay asks for. A message that is due already gets
// none, and so needs no newer data format, unless it has to override the topic's delay.
func (p *Producer) applyDelay(m *ingress.Message) error {
	d := m.Delay
	if !d.For && !d.Until {
		return nil
	}
	now, wait := p.s.opts.Clock.Now(), d.MS
	if d.Until {
		wait -= now.UnixMilli()
	}
	switch {
	case d.For && d.Until:
		return errDelayTwice
	case d.MS < 0 || wait > model.DelayMSMax:
		return errDelayRange
	case d.Until && wait > 0:
		m.Attrs = m.Attrs.WithDueAt(d.MS)
	case wait > 0:
		m.Attrs = m.Attrs.WithDueAt(now.Add(time.Millisecond-1).UnixMilli() + wait) // rounded up
	default:
		if view, err := p.s.topic(p.topic); err == nil && view.DelayMS > 0 { // the produce reports a missing topic
			m.Attrs = m.Attrs.WithDueAt(longAgo)
		}
	}
	return nil
}
