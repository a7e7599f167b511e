package fanout

import (
	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
)

// Halt stops the cursors of a parent partition before a leadership transfer, and waits up to haltMax for their commits
// in flight. The cursor files then match what is in the children, so the new leader's cursors create no duplicates. No
// cursor of the partition starts until resume is called.
func (e *Engine) Halt(parent string, p int) (resume func()) {
	at := model.PartitionKey{Topic: parent, Partition: p}
	var ending []*cursor
	e.set.mu.Lock()
	e.set.halted[at]++
	for k, c := range e.set.by {
		if k.parent == parent && k.partition == p {
			c.stop()
			ending = append(ending, c)
		}
	}
	e.set.mu.Unlock()
	ended := func() {
		for _, c := range ending {
			<-c.done
		}
	}
	if len(ending) > 0 && !clock.Within(e.opts.Clock, haltMax, ended) {
		e.log.Warn("fanout: commits in flight did not finish before a leadership transfer; the new leader may retry them", "parent", parent, "partition", p)
	}
	return func() {
		e.set.mu.Lock()
		defer e.set.mu.Unlock()
		if e.set.halted[at]--; e.set.halted[at] == 0 {
			delete(e.set.halted, at)
		}
		e.exited.Store(true) // makes the next tick start the cursors again
	}
}
