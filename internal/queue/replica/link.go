package replica

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/storage/commitlog"
)

// How many requests are under way to one node: those that commits wait for, and those that
// bring copies up to date (RS-12).
const (
	liveRequestsMax = 4
	lateRequestsMax = 1
	lateStepsMax    = 4 // copies that one request of the second kind brings on
)

// link sends to the copies on one node. It has a goroutine for each request under way, and
// none while there is nothing to send.
type link struct {
	n     *Node
	node  string
	turns turns

	liveness liveness

	mu      sync.Mutex // guards what follows; taken after a leader's
	live    queue      // of copies that commits wait for
	late    queue      // of the others
	resting []*follower
	pause   time.Duration // after the last failure; 0 = the last request did all it was for
	away    bool          // the node did not answer a request without records, and none since
	back    time.Time     // when that ended last
}

// queue are followers whose step is due.
type queue struct {
	waiting []*follower
	running int // requests under way
}

// push queues a follower. Caller holds its leader's lock.
func (k *link) push(f *follower) {
	q, most := &k.late, lateRequestsMax
	if f.awaited() {
		q, most = &k.live, liveRequestsMax
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	q.waiting = append(q.waiting, f)
	if q.running < most && k.n.workers.Go(func() { k.run(q) }) {
		q.running++
	}
}

// take takes what the next request carries; nothing ends its goroutine.
func (k *link) take(q *queue) []*follower {
	k.mu.Lock()
	defer k.mu.Unlock()
	most := peer.CopyStepsMax
	if q == &k.late {
		most = lateStepsMax
	}
	n := min(len(q.waiting), most)
	if n == 0 || k.n.ctx.Err() != nil {
		q.running--
		return nil
	}
	batch := append([]*follower(nil), q.waiting[:n]...)
	rest := copy(q.waiting, q.waiting[n:])
	clear(q.waiting[rest:])
	q.waiting = q.waiting[:rest]
	return batch
}

func (k *link) run(q *queue) {
	for batch := k.take(q); batch != nil; batch = k.take(q) {
		began := k.n.opts.Clock.Now()
		if sent := k.send(batch); q == &k.late {
			k.n.moved.Add(float64(sent))
			clock.Sleep(k.n.ctx, k.n.opts.Clock, k.n.restAfter(began, sent))
		}
	}
}

// lateRest is for how many times as long as it worked the bringing up to date of copies rests while there
// are commits, so that it slows them by a quarter at most (RS-12).
const lateRest = 2

// restAfter is how long the bringing up to date of copies rests after a request that sent so many bytes.
func (n *Node) restAfter(began time.Time, bytes int) (rest time.Duration) {
	now := n.opts.Clock.Now()
	if n.working() {
		rest = min(lateRest*now.Sub(began), retryMax)
	}
	if n.opts.CatchUpRate == 0 || bytes == 0 { // a question does not wait for what was sent to other nodes
		return rest
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.paid.Before(began) {
		n.paid = began
	}
	n.paid = n.paid.Add(time.Duration(bytes) * time.Second / time.Duration(n.opts.CatchUpRate))
	return max(rest, n.paid.Sub(now))
}

// readMax is how long one request waits for its leaders' disk, however many steps it has.
const readMax = time.Second

// step is the next one of a follower. It is read from the disk, and if that is not done in time the follower comes
// back by itself, and holds up no other.
func (k *link) step(f *follower, until time.Time) (s peer.CopyStep, ok bool, err error) {
	if s, ok = f.takeOverdue(); ok {
		return s, true, nil
	}
	read := f.plan()
	if read == nil {
		return s, false, nil
	}
	type step struct {
		peer.CopyStep
		err error
	}
	made, late := make(chan step), make(chan struct{})
	if !k.n.workers.Go(func() {
		var s step
		s.CopyStep, s.err = read()
		select {
		case made <- s:
		case <-late:
			if s.err == nil {
				f.overdue = &s.CopyStep // made anew it would be as late
			}
			k.rest(f)
		}
	}) {
		return s, false, nil
	}
	timer := clock.TimerAt(k.n.opts.Clock, until)
	defer timer.Stop()
	select {
	case s := <-made:
		return s.CopyStep, s.err == nil, s.err
	case <-timer.C():
		close(late)
		k.n.workers.Go(func() {
			if clock.Sleep(k.n.ctx, k.n.opts.Clock, silentAfter) {
				f.l.look() // its commits do not wait for ever: the copy is taken out, and may take over
			}
		})
		return s, false, nil
	}
}

// send makes one request of the next steps of some followers, and lets each go on. It returns
// how many bytes arrived.
func (k *link) send(batch []*follower) int {
	var (
		steps []peer.CopyStep
		whose []*follower
		bytes int
		until = k.n.opts.Clock.Now().Add(readMax)
	)
	for i, f := range batch {
		if bytes > peer.CopyBytesMax-liveMax {
			k.again(batch[i:])
			break
		}
		s, ok, err := k.step(f, until)
		if err != nil {
			k.n.warn.Warn(k.n.opts.Logger, "read "+f.l.key.String(), "a copy is not brought up to date: its leader cannot read its own log",
				"topic", f.l.key.Topic, "partition", f.l.key.Partition, "copy", k.node, "err", err)
			k.rest(f)
		}
		if !ok {
			continue
		}
		steps, whose = append(steps, s), append(whose, f)
		bytes += len(s.Chunk.Frames)
		for _, file := range s.Files {
			bytes += len(file.Data)
		}
	}
	if len(steps) == 0 {
		return 0
	}
	answers, err := k.ask(steps)
	if err != nil {
		k.failed(whose, err)
		return 0
	}
	well := true
	for i, f := range whose {
		if a := &answers[i]; a.Status == peer.CopyElsewhere && !f.l.endsAt(a.Place) {
			k.n.workers.Go(func() { k.locate(f, a) })
			well = false
		} else if !k.goOn(f, a, nil) || a.Status != peer.CopyDone { // to say where it is, a disk need take nothing
			well = false
		}
	}
	if well {
		k.mu.Lock()
		k.pause = 0
		k.mu.Unlock()
	}
	return bytes
}

// locate finds out where a copy that is elsewhere goes on. That reads old segments, so no other waits for it.
func (k *link) locate(f *follower, a *peer.CopyAnswer) {
	cut, err := f.locate(a)
	if err != nil {
		k.n.warn.Warn(k.n.opts.Logger, "locate "+f.l.key.String(), "a copy is not brought up to date: its log cannot be held against the leader's",
			"topic", f.l.key.Topic, "partition", f.l.key.Partition, "copy", k.node, "err", err)
		f.l.mu.Lock()
		f.placed, f.near, f.sums = false, false, nil // no failure of the copy: it answered
		f.l.decide()
		f.l.mu.Unlock()
		k.rest(f)
		return
	}
	k.goOn(f, a, cut)
}

// goOn gives a follower its answer, and queues it again: at once, or else after a rest.
func (k *link) goOn(f *follower, a *peer.CopyAnswer, cut *commitlog.Place) (atOnce bool) {
	if f.answered(a, cut) {
		k.rest(f)
		return false
	}
	k.again([]*follower{f})
	return true
}

var errNoMember = errors.New("no such member is on record")

func (k *link) ask(steps []peer.CopyStep) ([]peer.CopyAnswer, error) {
	m, ok := k.n.member(k.node)
	if !ok {
		return nil, errNoMember
	}
	seq := k.n.seq.Add(1)
	for i := range steps {
		steps[i].Seq = seq
	}
	sent := k.n.opts.Clock.Now()
	k.inquire(sent)
	answers, err := k.n.opts.Sender.Copy(k.n.ctx, m.Addr, steps)
	k.noteOutcome(sent, steps, answers, err)
	k.noteAbsence(steps, err == nil)
	return answers, err
}

// again queues followers that may have more to send.
func (k *link) again(fs []*follower) {
	for _, f := range fs {
		f.l.mu.Lock()
		k.push(f)
		f.l.mu.Unlock()
	}
}

// failed has followers rest whose request was not answered. Their leaders look whether the
// copy has been silent for too long, and so do those that wait behind them.
func (k *link) failed(fs []*follower, err error) {
	if k.n.ctx.Err() == nil && !errors.Is(err, context.Canceled) {
		k.n.warn.Warn(k.n.opts.Logger, "link "+k.node, "copies on another node are not reached", "node", k.node, "partitions", len(fs), "err", err)
	}
	for _, f := range fs {
		f.l.mu.Lock()
		f.placed, f.near, f.sums = false, false, nil // what it has now, only it knows
		f.failures.add(f.l.now(), k.backAt())
		f.l.mu.Unlock()
		k.rest(f)
	}
	k.mu.Lock()
	behind := append([]*follower(nil), k.live.waiting...)
	k.mu.Unlock()
	for _, f := range behind {
		f.l.look()
	}
}

// rest has a follower tried again after a moment, which doubles while the node does not answer.
func (k *link) rest(f *follower) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.resting = append(k.resting, f)
	if len(k.resting) > 1 {
		return
	}
	k.pause = min(max(2*k.pause, retryMin), retryMax)
	pause := k.pause
	if !k.n.workers.Go(func() { k.wakeAfter(pause) }) {
		k.resting = nil
	}
}

func (k *link) wakeAfter(pause time.Duration) {
	if !clock.Sleep(k.n.ctx, k.n.opts.Clock, pause) {
		return
	}
	k.mu.Lock()
	rested := k.resting
	k.resting = nil
	k.mu.Unlock()
	for _, f := range rested {
		f.l.look()
	}
	k.again(rested)
}
