package router

import (
	"errors"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
)

// Cadences of delivery tokens (WAIT-3).
const (
	roundEvery  = 500 * time.Millisecond // every owner of a topic with parked consumers holds a token of ours
	renewAfter  = 5 * time.Second        // a registration is sent again after so long
	shareWindow = 250 * time.Millisecond // a consumer that parks so soon after shares a registration
	tokenGrace  = 250 * time.Millisecond // a token outlives the wait by so much
	safetyEvery = 2 * time.Second        // a node without partitions of the topic probes its owners
	fallbackMin = 100 * time.Millisecond // first pause of probing where tokens do not work
	fallbackMax = time.Second            // last pause
	refusedFor  = 2 * time.Minute        // an owner that refused a registration is not sent one
	sendingMax  = 4                      // registrations under way to one owner
)

// tokens keeps what this node's parked consumers need at other owners: for each topic one
// token at each owner, shared by all of them. A consumer costs nothing here but its place
// in a count; run sleeps while nobody is parked.
type tokens struct {
	r    *Router
	poke chan struct{} // one slot: a topic is due

	mu      sync.Mutex // guards all below
	topics  map[string]*waiting
	dirty   map[string]struct{}  // topics to look at before the next round
	busy    map[string]int       // registrations under way, by owner
	refused map[string]time.Time // owners without tokens, until
	round   time.Time            // when all topics are next looked at for tokens
	early   time.Time            // when consumers of some topic are next sent to the owners
}

// waiting is a topic with parked consumers, or one that had some a moment ago.
type waiting struct {
	n     int               // consumers parked
	last  time.Time         // when the last one came
	until time.Time         // when the last of their waits is over
	life  model.Incarnation // that sent is about
	sent  map[string]sent

	probe time.Time     // when the next of them is sent to all owners
	pause time.Duration // between two such, where tokens do not work
}

// sent is a registration at one owner, from before it was sent until the owner spends it.
type sent struct{ at, till time.Time }

func newTokens(r *Router) *tokens {
	return &tokens{
		r: r, poke: make(chan struct{}, 1),
		topics: make(map[string]*waiting), dirty: make(map[string]struct{}),
		busy: make(map[string]int), refused: make(map[string]time.Time),
	}
}

// join notes a consumer, which every owner has been asked for and which is in the queue.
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
		w.until, w.pause = until, 0
		w.probe = now.Add(safetyEvery)
		if t.tokenless(topic, w, now) {
			w.probe = now.Add(t.nextPause(w))
		}
	}
	w.n++
	w.last = now
	if until.After(w.until) {
		w.until = until
	}
	if asleep || w.pause > 0 || t.lacksToken(topic, w, now) {
		t.lookAt(topic)
	}
}

// rejoin notes that a consumer found nothing and waits again: the token that sent it is spent.
func (t *tokens) rejoin(topic string) {
	now := t.r.Clock.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	if w := t.topics[topic]; w != nil && t.lacksToken(topic, w, now) {
		t.lookAt(topic)
	}
}

// lacksToken reports whether some owner is to be sent a token. Caller holds mu.
func (t *tokens) lacksToken(topic string, w *waiting, now time.Time) bool {
	return slices.ContainsFunc(t.holders(topic, w), func(o Target) bool { return t.needsToken(w, o, now) })
}

// leave notes that a consumer no longer waits. Tokens are not taken back: they lapse, or
// cost one notice that is passed on.
func (t *tokens) leave(topic string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if w := t.topics[topic]; w != nil && w.n > 0 {
		w.n--
	}
}

// renew has the tokens of a topic looked after now, if somebody else waits for it.
func (t *tokens) renew(topic string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if w := t.topics[topic]; w != nil && w.n > 1 { // one of them is being served
		t.lookAt(topic)
	}
}

// lookAt has a topic looked at without waiting for the next round. Caller holds mu.
func (t *tokens) lookAt(topic string) {
	t.dirty[topic] = struct{}{}
	select {
	case t.poke <- struct{}{}:
	default:
	}
}

// spent notes that an owner has used up its token.
func (t *tokens) spent(topic, owner string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if w := t.topics[topic]; w != nil {
		delete(w.sent, owner)
	}
}

// run keeps the tokens. It wakes twice a second while somebody is parked, and sooner when a
// consumer parks or where tokens do not work.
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

// renewDue does what is due and answers how long nothing more is; some is false when nobody
// is parked.
func (t *tokens) renewDue() (wait time.Duration, some bool) {
	now := t.r.Clock.Now()
	todo := make(map[string][]peer.Token) // by owner
	t.mu.Lock()
	probing := t.look(now, todo)
	for owner := range todo {
		t.busy[owner]++
	}
	wait, some = max(earlier(t.round, t.early).Sub(now), time.Millisecond), len(t.topics) > 0
	t.mu.Unlock()
	for owner, list := range todo {
		t.r.workers.Go(func() { t.register(owner, list) })
	}
	for _, topic := range probing {
		t.r.Local.Refer(topic, "")
	}
	return wait, some
}

// look adds to todo the tokens to be sent, by owner, and answers the topics of which a
// consumer is to probe. Between rounds it looks only at topics that ask for it. Caller
// holds mu.
func (t *tokens) look(now time.Time, todo map[string][]peer.Token) (probing []string) {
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
		soon := round && w.pause == 0 && w.probe.Before(t.round) // rather now than late
		if (soon || !now.Before(w.probe)) && t.probeIsDue(topic, w, now) {
			probing = append(probing, topic)
		}
		t.wakeForProbe(w)
	}
	return probing
}

// wakeForProbe has run wake for the next probe of a topic where tokens do not work; for
// any other its rounds are enough. Caller holds mu.
func (t *tokens) wakeForProbe(w *waiting) {
	if w.pause > 0 {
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

// addDue adds to todo the tokens that owners of topic lack, and notes them as sent: an
// owner's notice can be here before its answer. Caller holds mu.
func (t *tokens) addDue(topic string, w *waiting, now time.Time, todo map[string][]peer.Token) {
	if !w.until.After(now) || t.r.Table.member(t.r.Table.node).Addr == "" {
		return
	}
	for _, o := range t.holders(topic, w) {
		if !t.needsToken(w, o, now) {
			continue
		}
		if t.busy[o.ID] >= sendingMax {
			t.dirty[topic] = struct{}{} // at the end of one of them
			continue
		}
		w.sent[o.ID] = sent{at: now, till: w.until.Add(tokenGrace)}
		todo[o.ID] = append(todo[o.ID], peer.Token{Topic: topic, TTL: w.until.Sub(now) + tokenGrace})
	}
}

// needsToken reports whether an owner is to be sent a token: it has none, the one it has ends
// too early, or a consumer came too late to share it. Caller holds mu.
func (t *tokens) needsToken(w *waiting, o Target, now time.Time) bool {
	if !o.Alive || t.refuses(o.ID, now) {
		return false
	}
	s, ok := w.sent[o.ID]
	return !ok || w.last.After(s.at.Add(shareWindow)) || s.till.Before(w.until) || now.Sub(s.at) >= renewAfter
}

// probeIsDue moves the next probe of a topic on and reports whether this one is to be made.
// Caller holds mu.
func (t *tokens) probeIsDue(topic string, w *waiting, now time.Time) bool {
	if t.tokenless(topic, w, now) {
		w.probe = now.Add(t.nextPause(w))
		return true
	}
	w.pause = 0
	w.probe = now.Add(safetyEvery)
	view, err := t.r.Table.topic(topic)
	return err == nil && !t.r.Table.route(view).local
}

// nextPause is the next pause of a topic where tokens do not work.
func (t *tokens) nextPause(w *waiting) time.Duration {
	w.pause = min(max(2*w.pause, fallbackMin), fallbackMax)
	return w.pause
}

// tokenless reports whether some owner that lives sends this node no notice. Caller holds mu.
func (t *tokens) tokenless(topic string, w *waiting, now time.Time) bool {
	others := t.holders(topic, w)
	if len(others) > 0 && t.r.Table.member(t.r.Table.node).Addr == "" {
		return true
	}
	for _, o := range others {
		if o.Alive && t.refuses(o.ID, now) {
			return true
		}
	}
	return false
}

func (t *tokens) refuses(owner string, now time.Time) bool {
	until, ok := t.refused[owner]
	if ok && !now.Before(until) {
		delete(t.refused, owner)
		return false
	}
	return ok
}

// holders are the owners that are to hold a token for w. A topic that was made again has
// owners that never had one, whatever was sent to those of its last life. Caller holds mu.
func (t *tokens) holders(topic string, w *waiting) []Target {
	view, err := t.r.Table.topic(topic)
	if err != nil {
		return nil
	}
	if w.life != view.ID {
		w.life = view.ID
		clear(w.sent)
	}
	return t.r.Table.route(view).others
}

// register sends an owner tokens. What fails is sent again at the next round.
func (t *tokens) register(owner string, list []peer.Token) {
	err := t.r.Peers.RegisterTokens(t.r.stopping, t.r.Table.member(owner).Addr, t.r.Table.member(t.r.Table.node).Addr, list)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.busy[owner]--; t.busy[owner] == 0 {
		delete(t.busy, owner)
	}
	for topic := range t.dirty {
		t.lookAt(topic)
		break
	}
	if err == nil {
		return
	}
	var answer *peer.StatusError
	refuses := errors.As(err, &answer) && answer.Status == http.StatusBadRequest
	if refuses {
		t.refused[owner] = t.r.Clock.Now().Add(refusedFor)
		t.lookAt(list[0].Topic)
	}
	for _, sent := range list {
		w := t.topics[sent.Topic]
		if w == nil {
			continue
		}
		delete(w.sent, owner)
		if refuses && w.pause == 0 {
			w.probe = t.r.Clock.Now().Add(t.nextPause(w))
		}
	}
}
