package ingress

import (
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

// demand says how soon a consumer needs a record. It is not stored.
type demand uint8

const (
	demandUnknown demand = iota // the record was read from a WAL, or another node leads its partition
	demandNone                  // the topic's consumers are absent or have a backlog
	demandNow                   // a consumer of the topic waits
)

// noteDemand sets the demand for the records of one produce.
func (in *Ingress) noteDemand(view *model.TopicView, records []record) {
	if in.waiting == nil {
		return
	}
	d := demandNone
	if in.waiting(view.Name) {
		d = demandNow
	}
	for i := range records {
		if view.OwnerOf(int(records[i].partition)) == in.node {
			records[i].demand = d
		}
	}
}

// While records without demand keep arriving, the dispatcher lets them gather in the freshQueue (DSP-13).
// That saves a wake-up for each sync of the WAL, and most syncs of the partitions. The interval grows with
// the age of the stream, so a short burst is not delayed.
const (
	gatherMin     = time.Millisecond // a shorter interval is not worth a timer
	gatherMax     = 8 * time.Millisecond
	gatherDivisor = 32            // the interval is this part of the stream's age
	gatherGap     = 2 * gatherMax // a longer pause ends the stream
	gatherShare   = 16            // at most this part of the admission window gathers
)

// gathering decides for how long records gather.
type gathering struct {
	since, last time.Time // when the first and the latest records of the stream were picked up
	until       time.Time // the end of the current interval; zero = there is none
}

// next notes that records were picked up, and returns how long the following ones may gather.
func (g *gathering) next(now time.Time, demanded bool) time.Duration {
	if demanded || now.Sub(g.last) > gatherGap {
		g.since = now
	}
	g.last = now
	if d := min(now.Sub(g.since)/gatherDivisor, gatherMax); d >= gatherMin {
		return d
	}
	return 0
}

// feedOrGather is feed, unless records are gathering. A feed that empties the freshQueue may start the next
// interval.
func (d *dispatcher) feedOrGather(now time.Time) (more bool) {
	s, g := d.sched, &d.gathering
	if !g.until.IsZero() && d.fresh.keepGathering(now.Before(g.until) && !s.load.throttled) {
		return false
	}
	g.until = time.Time{}
	frontier := s.track.frontier
	if more = d.feed(now); more || s.track.frontier == frontier {
		return more
	}
	interval := g.next(now, d.fresh.takeDemanded() || s.load.throttled)
	if interval > 0 && d.fresh.gather(s.track.frontier, s.bounds.admitBytes/gatherShare) {
		g.until = now.Add(interval)
	}
	return false
}
