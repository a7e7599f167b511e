package fanout

import (
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/remote/sender"
)

// unstarted is the cursor of a remote child that should run on this node and does not, as while the replica
// is not current (FO-9). It is reported like one that fails to begin (RC-28).
type unstarted struct {
	epoch string
	since time.Time
}

// note keeps in mind which of the wanted cursors those are.
func (r *reconciler) note(wanted map[cursorKey]*link) {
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

// remoteReports tells how the cursors of remote children stand, started or not; it touches memory only.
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

// notStarted is not to be written.
func (r *runningSet) notStarted() map[cursorKey]unstarted {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.unstarted
}
