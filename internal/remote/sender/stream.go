package sender

import (
	"context"
	"fmt"
	"hash/fnv"
	"slices"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/remote/remote"
	"github.com/narad-mq/narad/internal/storage/commitlog"
)

// Stream sends one partition of a parent to the target of one remote child. It keeps no record between turns. Any
// goroutine may call Report and SourceHangs; the other methods belong to one goroutine.
type Stream struct {
	link      *link
	partition int
	lanes     []lane
	topicID   string // the incarnation of the target that the lanes have sent to

	backoff    clock.Backoff // between failed turns
	failedAt   int64         // see outcome
	retryAt    time.Time     // no turn before this time, unless the link has recovered
	retryNow   int           // the link's count at the last turn
	recoveries int64         // the queue's count at the last failure

	mu       sync.Mutex // guards the rest
	state    State      // of the last turn
	blocked  *model.BlockedRecord
	accepted time.Time // when the target last took a batch
	failing  time.Time // since when the cursor has been failing on this node; zero = it is not
	busy     time.Time // since when it has been working; zero = it is waiting for records or for the target
}

// Open starts the stream from a parent's partition to the target of a stub. The caller must close it.
func (s *Sender) Open(stub *model.Topic, parent model.Incarnation, partition int) *Stream {
	st := &Stream{link: s.join(stub), partition: partition, lanes: make([]lane, stub.Remote.Lanes), state: Running}
	for i := range st.lanes {
		name := fmt.Sprintf("%s/%d/%s/%d", parent, partition, stub.AttachEpoch, i)
		st.lanes[i] = lane{stream: st, name: name, size: batchSize{bytes: batchBytesMax}}
	}
	return st
}

// Close ends the stream.
func (st *Stream) Close() {
	if l := st.link; l.s.leave(l) {
		l.stop()
		l.watching.Wait()
	}
}

// Report returns the stream's state.
func (st *Stream) Report() model.StreamReport {
	link := st.link.checkResult()
	st.mu.Lock()
	defer st.mu.Unlock()
	r := model.StreamReport{
		State: string(Worse(link.state, st.state)), BlockedAt: st.blocked, VerifiedAt: link.verified, LastSuccessAt: st.accepted,
	}
	now, since := st.link.s.opts.Clock.Now(), st.failing
	if since.IsZero() && st.hangs(now) {
		since = st.busy
	}
	if !since.IsZero() {
		r = failingFor(r, now.Sub(since))
	}
	return r
}

// Unopened returns the report of a stream that should have been open for the given time (RC-28).
func Unopened(lasted time.Duration) model.StreamReport {
	return failingFor(model.StreamReport{State: string(Running)}, lasted)
}

func failingFor(r model.StreamReport, lasted time.Duration) model.StreamReport {
	r.LagSeconds = lasted.Truncate(time.Millisecond).Seconds() // stands in for the age of a record that was never read
	if lasted >= sourceGrace {
		r.State = string(SourceFailing)
	}
	return r
}

// SourceHangs reports whether the cursor's disk is unresponsive, in which case further calls to the cursor block
// too.
func (st *Stream) SourceHangs() bool {
	st.mu.Lock()
	defer st.mu.Unlock()
	return st.hangs(st.link.s.opts.Clock.Now())
}

func (st *Stream) hangs(now time.Time) bool {
	return !st.busy.IsZero() && now.Sub(st.busy) >= sourceGrace
}

// SetSourceFailing records whether the cursor is failing to read its log or to save its position (RC-28).
func (st *Stream) SetSourceFailing(failing bool) {
	st.mu.Lock()
	defer st.mu.Unlock()
	if !failing {
		st.failing = time.Time{}
	} else if st.failing.IsZero() {
		st.failing = st.link.s.opts.Clock.Now()
	}
}

// SetSourceBusy records when the cursor starts to work or to wait, because a hung disk returns no error. Send counts
// as waiting, except for its read.
func (st *Stream) SetSourceBusy(busy bool) {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.busy = time.Time{}
	if busy {
		st.busy = st.link.s.opts.Clock.Now()
	}
}

// turn is the right to hold one read batch in memory and to send it.
type turn struct {
	stream *Stream
	route  *route
	retry  bool // it counts among the retries of the gate
}

// Send waits a bounded time for the stream's next turn. It then sends the records that read returns, in ascending
// offsets, each lane until it fails. It returns the length of the prefix that is done: accepted by the target, or
// skipped by an admin. The caller passes the other records again in the next turn, which leaves out those that the
// target has. accepted counts the records that the target stored in this turn.
func (st *Stream) Send(ctx context.Context, read func() []commitlog.Stored) (done, accepted int) {
	st.SetSourceBusy(false)
	defer st.SetSourceBusy(true)
	var recs []commitlog.Stored
	t, ok := st.await(ctx)
	if !ok || !t.read(ctx, func() { recs = read() }) {
		return 0, 0
	}
	defer t.release()
	if len(recs) == 0 {
		return 0, 0
	}
	return t.send(ctx, recs)
}

// await waits for a turn, which the caller must release. false means that it has not come yet, or ctx ended.
func (st *Stream) await(ctx context.Context) (turn, bool) {
	clk, now := st.link.s.opts.Clock, st.link.checkResult()
	wait := st.retryAt.Sub(clk.Now())
	switch {
	case !st.link.usable(now.route):
		wait = awaitMax
	case st.link.queue.late.Load() >= lateMax:
		wait = readTurn
	case wait <= 0 || now.retryNow != st.retryNow:
		st.retryNow, st.retryAt = now.retryNow, time.Time{}
		t := turn{st, now.route, st.unanswered()}
		ok := t.begin(ctx)
		return t, ok
	}
	timer := clk.NewTimer(min(wait, awaitMax))
	defer timer.Stop()
	select {
	case <-timer.C():
	case <-now.replaced:
	case <-ctx.Done():
	}
	return turn{}, false
}

// unanswered reports whether the last turn failed in a way that may be slow, whether or not a record is blamed.
func (st *Stream) unanswered() bool {
	return st.state == State(remote.Unavailable) ||
		st.state.ofRecord() && slices.ContainsFunc(st.lanes, func(ln lane) bool { return ln.cuts.count > 0 })
}

// Passed must be called when the position moves: a stall ends when its record has aged out.
func (st *Stream) Passed(next int64) {
	st.mu.Lock()
	defer st.mu.Unlock()
	if st.state != Running && next > st.failedAt {
		st.link.logTransition(st.state, nil, "partition", st.partition)
		st.state, st.blocked, st.retryAt = Running, nil, time.Time{}
	}
}

// Forget must be called when the cursor restarts. Its log may have been replaced, so all state tied to offsets is
// dropped (RC-27). State about the target, and how long the cursor has been failing, is kept.
func (st *Stream) Forget() {
	for i := range st.lanes {
		st.lanes[i].done, st.lanes[i].cuts = progress{}, cuts{}
	}
	st.mu.Lock()
	defer st.mu.Unlock()
	st.failedAt, st.blocked = -1, nil // any position is past it
	if st.state.ofRecord() {
		st.state, st.retryAt = Running, time.Time{}
	}
}

func (t *turn) send(ctx context.Context, recs []commitlog.Stored) (done, accepted int) {
	st := t.stream
	if st.topicID != t.route.topicID { // a recreated target has none of the old one's records
		st.topicID = t.route.topicID
		for i := range st.lanes {
			st.lanes[i].done = progress{}
		}
	}
	queues := make([][]*commitlog.Stored, len(st.lanes))
	for i := range recs {
		if n := laneOf(&recs[i], len(st.lanes)); !st.lanes[n].done.has(&recs[i]) {
			queues[n] = append(queues[n], &recs[i])
		}
	}
	outcomes := make([]outcome, len(st.lanes))
	var group sync.WaitGroup
	for n, queue := range queues {
		if len(queue) > 0 {
			group.Go(func() { outcomes[n] = st.lanes[n].send(ctx, t.route, queue) })
		}
	}
	group.Wait()
	var all outcome
	for _, o := range outcomes {
		all.add(o)
	}
	if ctx.Err() == nil {
		st.finishTurn(t.route, all)
	}
	for done < len(recs) && &recs[done] != all.stoppedAt {
		done++
	}
	return done, all.accepted
}

// laneOf returns the lane of a record. It must never change, because the target deduplicates by lane.
func laneOf(r *commitlog.Stored, lanes int) int {
	if len(r.Key) == 0 {
		return int(r.Offset / keylessRun % int64(lanes))
	}
	h := fnv.New32a()
	_, _ = h.Write(r.Key) // it never fails
	// Use the mixed upper bits: the keys of one partition are likely to agree in the lower ones.
	return int(uint64(h.Sum32()*0x9e3779b1) * uint64(lanes) >> 32)
}

// finishTurn records the outcome of a turn and schedules the next.
func (st *Stream) finishTurn(r *route, o outcome) {
	now, state := st.link.s.opts.Clock.Now(), stateOf(o.err)
	delay := st.backoff.Next(backoffFirst, streamBackoffMax)
	switch {
	case o.err == nil:
		st.backoff.Reset()
	case state.NeedsOperator():
		st.retryAt = now.Add(stallRetry)
	default:
		st.retryAt = now.Add(clock.Jitter(delay))
	}
	if o.err != nil {
		st.failedAt, st.recoveries = o.failedAt, st.link.queue.recoveries.Load()
		st.link.withdrawRoute(r)
	} else if o.stoppedAt == nil && o.accepted > 0 && st.state == State(remote.Unavailable) {
		st.link.queue.recoveries.Add(1)
	}

	st.mu.Lock()
	defer st.mu.Unlock()
	if o.accepted > 0 {
		st.accepted = now
	}
	if o.err == nil && o.stoppedAt != nil {
		return // interrupted: the problem may persist
	}
	if b := o.blocked; b != nil && (st.blocked == nil || *st.blocked != *b) {
		st.link.s.opts.Logger.Warn("remote child blocked on a record that the target rejects", st.link.attrs("partition", b.Partition, "offset", b.Offset, "state", b.State)...)
	}
	st.link.logTransition(st.state, o.err, "partition", st.partition)
	st.state, st.blocked = state, o.blocked
}
