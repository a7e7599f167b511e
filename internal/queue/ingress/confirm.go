package ingress

import (
	"maps"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

// identity is one incarnation of a topic.
type identity struct {
	topic string
	id    model.Incarnation
}

// confirmations caches the Raft leader's responses about incarnations that the local metadata lacks, and
// queues those still to be checked. It does no I/O: the caller sends the requests.
type confirmations struct {
	dead    map[identity]bool      // confirmed deleted, which is permanent
	pending map[identity]time.Time // zero = being checked; else unconfirmed, and not checked again before then
	queue   []identity             // waiting to be checked
	asking  int                    // requests in flight

	forgetAt time.Time // when pending is next scanned for expired entries
}

func newConfirmations() *confirmations {
	return &confirmations{
		dead:    map[identity]bool{},
		pending: map[identity]time.Time{},
	}
}

// gone reports whether the Raft leader confirmed that k is deleted. If not, it queues a check when one is
// due.
func (c *confirmations) gone(k identity, now time.Time) bool {
	if c.dead[k] {
		return true
	}
	if until, ok := c.pending[k]; ok && (until.IsZero() || now.Before(until)) {
		return false
	}
	if len(c.pending) >= confirmedIDsMax {
		c.forget(now)
	}
	if len(c.pending) < confirmedIDsMax {
		c.pending[k] = time.Time{}
		c.queue = append(c.queue, k)
	}
	return false
}

// next returns the next incarnation to check, unless none is queued or too many checks are in flight.
func (c *confirmations) next() (identity, bool) {
	if len(c.queue) == 0 || c.asking >= confirmsMax {
		return identity{}, false
	}
	k := c.queue[0]
	c.queue = c.queue[1:]
	c.asking++
	return k, true
}

// answered records the response for an incarnation that next returned.
func (c *confirmations) answered(k identity, isGone bool, now time.Time) {
	c.asking--
	if !isGone {
		c.pending[k] = now.Add(unconfirmedFor)
		return
	}
	delete(c.pending, k)
	if len(c.dead) >= confirmedIDsMax {
		clear(c.dead) // forgotten entries are simply confirmed again
	}
	c.dead[k] = true
}

// forget drops expired entries, at most once a second.
func (c *confirmations) forget(now time.Time) {
	if now.Before(c.forgetAt) {
		return
	}
	c.forgetAt = now.Add(unconfirmedFor)
	maps.DeleteFunc(c.pending, func(_ identity, until time.Time) bool { return !until.IsZero() && !now.Before(until) })
}

// discard drops a record whose topic incarnation is not the current one, if the Raft leader has confirmed
// that the incarnation is deleted. Otherwise it returns false and the record waits.
func (s *scheduler) discard(it item, d *destination, now time.Time) bool {
	if !s.confirm.gone(identity{d.topic.name, it.rec.Incarnation}, now) {
		return false
	}
	s.report.discarded(it, d)
	why := model.ErrTopicNotFound
	if d.topic.view != nil {
		why = model.ErrTopicChanged
	}
	s.waits.discarded(it.seq, why)
	s.done(it)
	return true
}
