package router

import (
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
)

// trustMin is the shortest wait that relies on a token instead of asking its leader. It outlasts the timeout of
// a notification that the leader sends to another node first.
const trustMin = time.Second

// skipEmpty sets skip[i] for each of leaders that req need not ask (WAIT-2): the leader has just confirmed a
// token and has not used it, so it has no record or its notification is on the way. A batch relies on
// that only behind other parked consumers, because a consumer that parks does not fill its batch (CB-6).
func (t *tokens) skipEmpty(req *model.ConsumeRequest, to *route, skip []bool) {
	if req.Wait < trustMin {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	w := t.topics[req.Topic]
	if w == nil || w.incarnation != to.view.ID || req.Max > 1 && w.n == 0 {
		return
	}
	now := t.r.Clock.Now()
	for i, o := range to.others {
		if s := w.sent[o.ID]; s.confirmed && now.Sub(s.at) < shareWindow {
			skip[i] = true
		}
	}
}

// confirm notes that a leader holds the tokens that were sent at the given time, except those that it has
// used already. Caller holds mu.
func (t *tokens) confirm(owner string, list []peer.Token, at time.Time) {
	for _, token := range list {
		if w := t.topics[token.Topic]; w != nil && w.sent[owner].at.Equal(at) {
			w.sent[owner] = sent{at: at, till: w.sent[owner].till, confirmed: true}
		}
	}
}
