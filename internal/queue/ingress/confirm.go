package ingress

import (
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

// identity is one life of a topic name.
type identity struct {
	topic string
	id    model.Incarnation
}

// confirmations remembers what the leader said about identities the local
// replica does not have, and which are still to be asked. Pure: the caller asks.
type confirmations struct {
	dead    map[identity]bool      // confirmed; they never come back
	pending map[identity]time.Time // being asked (zero), or unconfirmed until then
	queue   []identity             // to be asked
	asking  int                    // asked and not answered

	forgetAt time.Time // when expired answers are looked for again
}

func newConfirmations() *confirmations {
	return &confirmations{
		dead:    map[identity]bool{},
		pending: map[identity]time.Time{},
	}
}

// gone reports whether the leader said that k is gone, and queues the question if it did
// not.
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

// next returns a question to ask now, if one is queued and few are open.
func (c *confirmations) next() (identity, bool) {
	if len(c.queue) == 0 || c.asking >= confirmsMax {
		return identity{}, false
	}
	k := c.queue[0]
	c.queue = c.queue[1:]
	c.asking++
	return k, true
}

// answered notes the answer to a question next returned.
func (c *confirmations) answered(k identity, isGone bool, now time.Time) {
	c.asking--
	if !isGone {
		c.pending[k] = now.Add(unconfirmedFor)
		return
	}
	delete(c.pending, k)
	if len(c.dead) >= confirmedIDsMax {
		clear(c.dead) // what is asked about again is confirmed again
	}
	c.dead[k] = true
}

// forget drops the answers whose time is over, once a second at most.
func (c *confirmations) forget(now time.Time) {
	if now.Before(c.forgetAt) {
		return
	}
	c.forgetAt = now.Add(unconfirmedFor)
	for k, until := range c.pending {
		if !until.IsZero() && !now.Before(until) {
			delete(c.pending, k)
		}
	}
}

// discard ends a record of another life of its topic, if the leader has said that that life
// is gone; until then the record waits.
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
