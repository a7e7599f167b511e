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

// Limits on the RPCs in flight to one node. Commits wait for live RPCs. Catch-up RPCs serve the other followers
// (RS-12).
const (
	liveRPCsMax         = 4
	catchUpRPCsMax      = 1
	catchUpFollowersMax = 4 // followers in one catch-up RPC
)

// link sends append requests to the followers on one node. It has one goroutine per RPC in flight, and none while there
// is nothing to send.
type link struct {
	n         *Node
	node      string
	transfers transferLimiter

	liveness liveness

	mu         sync.Mutex // guards what follows; taken after a leader's
	live       queue      // followers that commits wait for
	catchUp    queue      // all other followers
	backingOff []*follower
	backoff    clock.Backoff // reset when an RPC succeeds in full
	away       bool          // an RPC without data failed, and none has succeeded since
	back       time.Time     // when away was last cleared
}

// queue holds the followers that are due for a request.
type queue struct {
	waiting  []*follower
	running  int  // RPCs in flight
	starting bool // one of them has yet to take its followers, and takes those that are queued until then
}

// push queues a follower. Caller holds its leader's lock.
func (k *link) push(f *follower) {
	q, most := &k.catchUp, catchUpRPCsMax
	if f.awaited() {
		q, most = &k.live, liveRPCsMax
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	q.waiting = append(q.waiting, f)
	if (!q.starting || len(q.waiting) > peer.AppendRequestsMax) && q.running < most && k.n.workers.Go(func() { k.run(q) }) {
		q.running, q.starting = q.running+1, true
	}
}

// take dequeues the followers for the next RPC. If it returns nil, the calling goroutine must exit.
func (k *link) take(q *queue) []*follower {
	k.mu.Lock()
	defer k.mu.Unlock()
	q.starting = false
	most := peer.AppendRequestsMax
	if q == &k.catchUp {
		most = catchUpFollowersMax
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
		if sent := k.send(batch); q == &k.catchUp {
			k.n.catchUpBytes.Add(float64(sent))
			clock.Sleep(k.n.ctx, k.n.opts.Clock, k.n.catchUpPause(began, sent))
		}
	}
}

// catchUpPauseFactor is how long catch-up pauses while the node is committing, as a multiple of the time that it
// worked. The aim is to slow commits by at most a quarter (RS-12).
const catchUpPauseFactor = 2

// catchUpPause returns how long catch-up pauses after an RPC that sent the given number of bytes.
func (n *Node) catchUpPause(began time.Time, bytes int) (rest time.Duration) {
	now := n.opts.Clock.Now()
	if n.working() {
		rest = min(catchUpPauseFactor*now.Sub(began), retryMax)
	}
	if n.opts.CatchUpRate == 0 || bytes == 0 { // a probe does not wait for bytes that were sent to other nodes
		return rest
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.throttledUntil.Before(began) {
		n.throttledUntil = began
	}
	n.throttledUntil = n.throttledUntil.Add(time.Duration(bytes) * time.Second / time.Duration(n.opts.CatchUpRate))
	return max(rest, n.throttledUntil.Sub(now))
}

// readMax is how long one RPC waits for the local disk, however many append requests it carries.
const readMax = time.Second

// nextRequest builds a follower's next append request, which may read from the disk. If the read misses the deadline, the
// follower is queued again when the read ends, so that it delays no other follower.
func (k *link) nextRequest(f *follower, until time.Time) (s peer.AppendRequest, ok bool, err error) {
	if s, ok = f.takeOverdue(); ok {
		return s, true, nil
	}
	s, read, ok := f.planRequest()
	if read == nil {
		return s, ok, nil
	}
	type step struct {
		peer.AppendRequest
		err error
	}
	made, late := make(chan step), make(chan struct{})
	if !k.n.workers.Go(func() {
		var s step
		s.AppendRequest, s.err = read()
		select {
		case made <- s:
		case <-late:
			if s.err == nil {
				f.overdue = &s.AppendRequest // keep it, because building it again would be just as slow
			}
			k.retryLater(f)
		}
	}) {
		return s, false, nil
	}
	timer := clock.TimerAt(k.n.opts.Clock, until)
	defer timer.Stop()
	select {
	case s := <-made:
		return s.AppendRequest, s.err == nil, s.err
	case <-timer.C():
		close(late)
		k.n.workers.Go(func() {
			if clock.Sleep(k.n.ctx, k.n.opts.Clock, followerTimeout) {
				f.l.recheck() // so that commits do not wait forever: the follower leaves InSync, and may take over
			}
		})
		return s, false, nil
	}
}

// send sends the next append requests of some followers in one RPC, and queues each follower again. It returns the
// number of bytes delivered.
func (k *link) send(batch []*follower) int {
	var (
		steps []peer.AppendRequest
		whose []*follower
		bytes int
		until = k.n.opts.Clock.Now().Add(readMax)
	)
	for i, f := range batch {
		if bytes > peer.AppendBytesMax-liveMax {
			k.requeue(batch[i:])
			break
		}
		s, ok, err := k.nextRequest(f, until)
		if err != nil {
			k.n.warn.Warn(k.n.opts.Logger, "read "+f.l.key.String(), "follower cannot catch up: the leader cannot read its own log",
				"topic", f.l.key.Topic, "partition", f.l.key.Partition, "copy", k.node, "err", err)
			k.retryLater(f)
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
	answers, err := k.call(steps)
	if err != nil {
		k.failed(whose, err)
		return 0
	}
	well := true
	for i, f := range whose {
		if a := &answers[i]; a.Status == peer.AppendEndMismatch && !f.l.endsAt(a.LogEnd) {
			k.n.workers.Go(func() { k.locate(f, a) })
			well = false
		} else if !k.handleResponse(f, a, nil) || a.Status != peer.AppendDone { // even a disk that fails writes can report a position
			well = false
		}
	}
	if well {
		k.mu.Lock()
		k.backoff.Reset()
		k.mu.Unlock()
	}
	return bytes
}

// locate finds where a follower at an unexpected position must continue. It reads old segments, so it runs on its own
// goroutine.
func (k *link) locate(f *follower, a *peer.AppendResponse) {
	cut, err := f.locate(a)
	if err != nil {
		k.n.warn.Warn(k.n.opts.Logger, "locate "+f.l.key.String(), "follower cannot catch up: its log cannot be compared with the leader's",
			"topic", f.l.key.Topic, "partition", f.l.key.Partition, "copy", k.node, "err", err)
		f.l.mu.Lock()
		f.placed, f.nearEnd, f.sums = false, false, nil // not the follower's failure: it responded
		f.l.reconcile()
		f.l.mu.Unlock()
		k.retryLater(f)
		return
	}
	k.handleResponse(f, a, cut)
}

// handleResponse applies a response to a follower and queues the follower again, at once or after a backoff.
func (k *link) handleResponse(f *follower, a *peer.AppendResponse, cut *commitlog.LogEnd) (atOnce bool) {
	if f.applyResponse(a, cut) {
		k.retryLater(f)
		return false
	}
	k.requeue([]*follower{f})
	return true
}

var errNoMember = errors.New("no such member")

func (k *link) call(steps []peer.AppendRequest) ([]peer.AppendResponse, error) {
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
	answers, err := k.n.opts.Sender.Replicate(k.n.ctx, m.Addr, steps)
	k.noteOutcome(sent, steps, answers, err)
	k.noteAbsence(steps, err == nil)
	return answers, err
}

// requeue queues those of the followers for which there is more to send.
func (k *link) requeue(fs []*follower) {
	for _, f := range fs {
		f.l.mu.Lock()
		if f.overdue != nil || !f.releaseIfIdle() {
			k.push(f)
		}
		f.l.mu.Unlock()
	}
}

// failed backs off the followers of an RPC that got no response. Their leaders check whether they have timed out, and
// so do the leaders of the followers in the live queue.
func (k *link) failed(fs []*follower, err error) {
	if k.n.ctx.Err() == nil && !errors.Is(err, context.Canceled) {
		k.n.warn.Warn(k.n.opts.Logger, "link "+k.node, "followers on another node are unreachable", "node", k.node, "partitions", len(fs), "err", err)
	}
	for _, f := range fs {
		f.l.mu.Lock()
		f.placed, f.nearEnd, f.sums = false, false, nil // the follower's state is now unknown
		f.failures.add(f.l.now(), k.backAt())
		f.l.mu.Unlock()
		k.retryLater(f)
	}
	k.mu.Lock()
	behind := append([]*follower(nil), k.live.waiting...)
	k.mu.Unlock()
	for _, f := range behind {
		f.l.recheck()
	}
}

// retryLater queues a follower again after a backoff, which doubles while requests keep failing.
func (k *link) retryLater(f *follower) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.backingOff = append(k.backingOff, f)
	if len(k.backingOff) > 1 {
		return
	}
	pause := k.backoff.Next(retryMin, retryMax)
	if !k.n.workers.Go(func() { k.wakeAfter(pause) }) {
		k.backingOff = nil
	}
}

func (k *link) wakeAfter(pause time.Duration) {
	if !clock.Sleep(k.n.ctx, k.n.opts.Clock, pause) {
		return
	}
	k.mu.Lock()
	rested := k.backingOff
	k.backingOff = nil
	k.mu.Unlock()
	for _, f := range rested {
		f.l.recheck()
	}
	k.requeue(rested)
}
