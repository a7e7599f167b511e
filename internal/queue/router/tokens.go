package router

import (
	"errors"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/workers"
	"github.com/narad-mq/narad/internal/cluster/peer"
)

// Intervals and limits for delivery tokens (WAIT-3).
const (
	roundEvery  = 500 * time.Millisecond // how often missing tokens are sent for all topics with parked consumers
	renewAfter  = 5 * time.Second        // a registration is sent again after this long
	shareWindow = 250 * time.Millisecond // a consumer that parks this soon after a registration shares it
	tokenGrace  = 250 * time.Millisecond // a token outlives the wait by this much
	safetyEvery = 2 * time.Second        // how often a node that leads no partition of the topic probes its leaders
	fallbackMin = 100 * time.Millisecond // first interval between probes when tokens do not work
	fallbackMax = time.Second            // longest such interval
	refusedFor  = 2 * time.Minute        // how long a leader that rejected a registration is sent no other
	sendingMax  = 4                      // registrations in flight to one leader
)

// tokens maintains this node's tokens at other leaders. A token asks a leader to notify this node when it
// has a record. There is one per topic and leader, shared by all parked consumers, so a consumer costs
// only a counter increment here. A probe is the fallback: one parked consumer is woken to ask all leaders.
// run sleeps while no consumer is parked.
type tokens struct {
	r    *Router
	poke chan struct{} // capacity 1: signals that a topic is due

	mu      sync.Mutex // guards all below
	topics  map[string]*waiting
	dirty   map[string]struct{}  // topics to check before the next round
	busy    map[string]int       // registrations in flight, by leader
	refused map[string]time.Time // leaders that rejected tokens, and until when they are sent none
	round   time.Time            // when all topics are next checked for missing tokens
	early   time.Time            // when the next probe of any topic is due
}

// waiting is the state of a topic that has parked consumers, or had some a moment ago.
type waiting struct {
	n           int               // consumers parked
	last        time.Time         // when the latest consumer parked
	until       time.Time         // when the longest wait ends
	incarnation model.Incarnation // the incarnation that sent refers to
	sent        map[string]sent

	probe time.Time     // when the next probe is due
	pause clock.Backoff // between probes, when tokens do not work
}

// sent is a registration at one leader. It exists from just before it is sent until the leader uses the
// token.
type sent struct {
	at, till  time.Time
	confirmed bool // the leader has responded, so it holds the token
}

func newTokens(r *Router) *tokens {
	return &tokens{
		r: r, poke: make(chan struct{}, 1),
		topics: make(map[string]*waiting), dirty: make(map[string]struct{}),
		busy: make(map[string]int), refused: make(map[string]time.Time),
	}
}

// join notes a consumer that has asked every leader and is now parked in the queue.
func (t *tokens) join(topic string, until time.Time) {
	now := t.r.Clock.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	w := t.topics[topic]
	asleep := len(t.topics) == 0
	if w == nil {
		w = &waiting{sent: make(map[string]sent)}
		t.topics[topic] = w
	}
	if w.n == 0 {
		w.until, w.pause = until, clock.Backoff{}
		w.probe = now.Add(safetyEvery)
		if t.tokenless(topic, w, now) {
			w.probe = now.Add(w.pause.Next(fallbackMin, fallbackMax))
		}
	}
	w.n++
	w.last = now
	if until.After(w.until) {
		w.until = until
	}
	if asleep || w.pause.Delay > 0 || t.lacksToken(topic, w, now) {
		t.markDirty(topic)
	}
}

// rejoin notes that a woken consumer found nothing and waits again. The token that woke it is used up.
func (t *tokens) rejoin(topic string) {
	now := t.r.Clock.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	if w := t.topics[topic]; w != nil && t.lacksToken(topic, w, now) {
		t.markDirty(topic)
	}
}

// lacksToken reports whether any leader needs a token. Caller holds mu.
func (t *tokens) lacksToken(topic string, w *waiting, now time.Time) bool {
	return slices.ContainsFunc(t.holders(topic, w), func(o Target) bool { return t.needsToken(w, o, now) })
}

// leave notes that a consumer no longer waits. Tokens are not withdrawn: they expire, or cost one
// notification that the leader then offers elsewhere.
func (t *tokens) leave(topic string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if w := t.topics[topic]; w != nil && w.n > 0 {
		w.n--
	}
}

// renew checks a topic's tokens at once if another consumer still waits for it.
func (t *tokens) renew(topic string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if w := t.topics[topic]; w != nil && w.n > 1 { // one of them is being served
		t.markDirty(topic)
	}
}

// markDirty makes run check a topic before the next round. Caller holds mu.
func (t *tokens) markDirty(topic string) {
	t.dirty[topic] = struct{}{}
	workers.Wake(t.poke)
}

// spent notes that an owner has used up its token.
func (t *tokens) spent(topic, owner string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if w := t.topics[topic]; w != nil {
		delete(w.sent, owner)
	}
}

// run maintains the tokens. It wakes twice a second while a consumer is parked, and sooner when a consumer
// parks or when tokens do not work.
func (t *tokens) run() {
	for {
		wait, some := t.renewDue()
		if !some {
			select {
			case <-t.poke:
				continue
			case <-t.r.stopping.Done():
				return
			}
		}
		timer := t.r.Clock.NewTimer(wait)
		select {
		case <-timer.C():
		case <-t.poke:
		case <-t.r.stopping.Done():
			timer.Stop()
			return
		}
		timer.Stop()
	}
}

// renewDue sends the registrations and starts the probes that are due, and returns the time until the
// next. some is false if no topic is tracked any more.
func (t *tokens) renewDue() (wait time.Duration, some bool) {
	now := t.r.Clock.Now()
	todo := make(map[string][]peer.Token) // by owner
	t.mu.Lock()
	probing := t.collectDue(now, todo)
	for owner := range todo {
		t.busy[owner]++
	}
	wait, some = max(earlier(t.round, t.early).Sub(now), time.Millisecond), len(t.topics) > 0
	t.mu.Unlock()
	for owner, list := range todo {
		t.r.workers.Go(func() { t.register(owner, list, now) })
	}
	for _, topic := range probing {
		t.r.Local.Refer(topic, "")
	}
	return wait, some
}

// collectDue adds the tokens to send to todo, by leader, and returns the topics to probe. Between rounds
// it checks only dirty topics, unless a probe is due. Caller holds mu.
func (t *tokens) collectDue(now time.Time, todo map[string][]peer.Token) (probing []string) {
	dirty := t.dirty
	t.dirty = make(map[string]struct{})
	round := !now.Before(t.round)
	if !round && now.Before(t.early) {
		for topic := range dirty {
			if w := t.topics[topic]; w != nil && w.n > 0 {
				t.addDue(topic, w, now, todo)
				t.wakeForProbe(w)
			}
		}
		return nil
	}
	if round {
		t.round = now.Add(roundEvery)
	}
	t.early = now.Add(safetyEvery)
	for topic, w := range t.topics {
		if round && w.isOver(now) {
			delete(t.topics, topic)
		}
		if w.n == 0 {
			continue
		}
		if _, asks := dirty[topic]; asks || round {
			t.addDue(topic, w, now, todo)
		}
		soon := round && w.pause.Delay == 0 && w.probe.Before(t.round) // probe early rather than late
		if (soon || !now.Before(w.probe)) && t.probeIsDue(topic, w, now) {
			probing = append(probing, topic)
		}
		t.wakeForProbe(w)
	}
	return probing
}

// wakeForProbe makes run wake for the next probe of a topic whose tokens do not work. For other topics the
// regular rounds are enough. Caller holds mu.
func (t *tokens) wakeForProbe(w *waiting) {
	if w.pause.Delay > 0 {
		t.early = earlier(t.early, w.probe)
	}
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

// isOver reports whether nobody is parked and no registration can be shared any more.
func (w *waiting) isOver(now time.Time) bool {
	if w.n > 0 {
		return false
	}
	for _, s := range w.sent {
		if now.Sub(s.at) < shareWindow {
			return false
		}
	}
	return true
}

// addDue adds the tokens that the topic's leaders lack to todo. It marks them as sent already, because a
// leader's notification can arrive before its response. Caller holds mu.
func (t *tokens) addDue(topic string, w *waiting, now time.Time, todo map[string][]peer.Token) {
	if !w.until.After(now) || t.r.Table.member(t.r.Table.node).Addr == "" {
		return
	}
	for _, o := range t.holders(topic, w) {
		if !t.needsToken(w, o, now) {
			continue
		}
		if t.busy[o.ID] >= sendingMax {
			t.dirty[topic] = struct{}{} // check again when a registration ends
			continue
		}
		w.sent[o.ID] = sent{at: now, till: w.until.Add(tokenGrace)}
		todo[o.ID] = append(todo[o.ID], peer.Token{Topic: topic, TTL: w.until.Sub(now) + tokenGrace})
	}
}

// needsToken reports whether a leader must be sent a token: it has none, its token expires too early or is
// due for renewal, or a consumer parked too late to share it. Caller holds mu.
func (t *tokens) needsToken(w *waiting, o Target, now time.Time) bool {
	if !o.Alive || t.refuses(o.ID, now) {
		return false
	}
	s, ok := w.sent[o.ID]
	return !ok || w.last.After(s.at.Add(shareWindow)) || s.till.Before(w.until) || now.Sub(s.at) >= renewAfter
}

// probeIsDue schedules a topic's next probe and reports whether to probe now. Caller holds mu.
func (t *tokens) probeIsDue(topic string, w *waiting, now time.Time) bool {
	if t.tokenless(topic, w, now) {
		w.probe = now.Add(w.pause.Next(fallbackMin, fallbackMax))
		return true
	}
	w.pause.Reset()
	w.probe = now.Add(safetyEvery)
	view, err := t.r.Table.topic(topic)
	return err == nil && !t.r.Table.route(view).local
}

// tokenless reports whether some leader cannot notify this node, because it rejected tokens or this node
// has no address. Caller holds mu.
func (t *tokens) tokenless(topic string, w *waiting, now time.Time) bool {
	others := t.holders(topic, w)
	if len(others) > 0 && t.r.Table.member(t.r.Table.node).Addr == "" {
		return true
	}
	return slices.ContainsFunc(others, func(o Target) bool { return o.Alive && t.refuses(o.ID, now) })
}

func (t *tokens) refuses(owner string, now time.Time) bool {
	until, ok := t.refused[owner]
	if ok && !now.Before(until) {
		delete(t.refused, owner)
		return false
	}
	return ok
}

// holders returns the leaders that should hold a token for w. If the topic was recreated, it forgets the
// tokens sent for the previous incarnation. Caller holds mu.
func (t *tokens) holders(topic string, w *waiting) []Target {
	view, err := t.r.Table.topic(topic)
	if err != nil {
		return nil
	}
	if w.incarnation != view.ID {
		w.incarnation = view.ID
		clear(w.sent)
	}
	return t.r.Table.route(view).others
}

// register sends a leader the tokens that were marked as sent at the given time. Failed registrations are
// retried in the next round, unless the leader rejected them.
func (t *tokens) register(owner string, list []peer.Token, at time.Time) {
	err := t.r.Peers.RegisterTokens(t.r.stopping, t.r.Table.member(owner).Addr, t.r.Table.member(t.r.Table.node).Addr, list)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.busy[owner]--; t.busy[owner] == 0 {
		delete(t.busy, owner)
	}
	for topic := range t.dirty {
		t.markDirty(topic)
		break
	}
	if err == nil {
		t.confirm(owner, list, at)
		return
	}
	var answer *peer.StatusError
	refuses := errors.As(err, &answer) && answer.Status == http.StatusBadRequest
	if refuses {
		t.refused[owner] = t.r.Clock.Now().Add(refusedFor)
		t.markDirty(list[0].Topic)
	}
	for _, sent := range list {
		w := t.topics[sent.Topic]
		if w == nil {
			continue
		}
		delete(w.sent, owner)
		if refuses && w.pause.Delay == 0 {
			w.probe = t.r.Clock.Now().Add(w.pause.Next(fallbackMin, fallbackMax))
		}
	}
}
