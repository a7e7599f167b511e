package fanout

import (
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/remote/sender"
)

// unstarted is a remote child's cursor that should run on this node but does not, for example while the metadata is not
// current (FO-9). It is reported like a cursor that fails to start (RC-28).
type unstarted struct {
	epoch string
	since time.Time
}

// noteUnstarted records which wanted cursors of remote children are not running.
func (r *reconciler) noteUnstarted(wanted map[cursorKey]*link) {
	set, now, found := &r.e.set, r.e.opts.Clock.Now(), map[cursorKey]unstarted{}
	for k, l := range wanted {
		if l.stub == nil {
			continue
		}
		if c := set.by[k]; c != nil && c.link.epoch == l.epoch && !c.ended() {
			continue
		}
		if found[k] = set.unstarted[k]; found[k].epoch != l.epoch {
			found[k] = unstarted{l.epoch, now}
		}
	}
	set.mu.Lock()
	defer set.mu.Unlock()
	set.unstarted = found
}

// remoteReports returns the status of the cursors of remote children, started or not. It does no I/O.
func (e *Engine) remoteReports(running []*cursor) map[cursorKey]model.StreamReport {
	reports := map[cursorKey]model.StreamReport{}
	for _, c := range running {
		if c.stream != nil && !c.ended() {
			reports[c.at] = c.report()
		}
	}
	for k, u := range e.set.notStarted() {
		reports[k] = u.report(e.opts.Clock.Now())
	}
	return reports
}

func (u unstarted) report(now time.Time) model.StreamReport { return sender.Unopened(now.Sub(u.since)) }

// notStarted returns the unstarted cursors. The caller must not modify the map.
func (r *runningSet) notStarted() map[cursorKey]unstarted {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.unstarted
}
