package ingress

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/memory"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/metastore"
	"github.com/narad-mq/narad/internal/storage/wal"
)

// dispatcher moves records from the WAL to the partition leaders. Its loop is the only goroutine that
// touches the scheduler. Each task and each request to the Raft leader runs on its own goroutine and
// reports back over a channel.
type dispatcher struct {
	log       *wal.Log
	clock     clock.Clock
	logger    *slog.Logger
	confirmer Confirmer
	forward   func(ctx context.Context, records [][]byte) error
	sched     *scheduler
	fresh     *freshQueue
	admission *admission
	memory    *memory.Pool
	reported  int64 // bytes charged to the memory pool
	group     group // the fresh records that are being enqueued
	gathering gathering

	results chan result
	answers chan answer

	stop    chan struct{}   // closed by StopDispatch
	done    chan struct{}   // closed when the loop has ended
	workers sync.WaitGroup  // tasks and confirmation requests
	ctx     context.Context // of the workers; cancelled when stopping takes too long
	cancel  context.CancelFunc

	oldestAt atomic.Int64 // accept time of the oldest record not done, Unix ms; 0 = none
	unread   atomic.Int64 // records that could not be read from the WAL
}

// answer is the Raft leader's response on whether an incarnation is deleted.
type answer struct {
	about identity
	gone  bool
	err   error
}

// resultsBuffer lets tasks end without waiting for the loop.
const resultsBuffer = 4 * slotsMax

func newDispatcher(o Options, log *wal.Log, h *freshQueue, sched *scheduler, adm *admission) *dispatcher {
	ctx, cancel := context.WithCancel(context.Background())
	return &dispatcher{
		log: log, clock: o.Clock, logger: o.Logger, confirmer: o.Confirmer, forward: o.Forward,
		sched: sched, fresh: h, admission: adm, memory: o.Memory,
		results: make(chan result, resultsBuffer), answers: make(chan answer, confirmsMax),
		stop: make(chan struct{}), done: make(chan struct{}), ctx: ctx, cancel: cancel,
	}
}

// run is the dispatcher's loop. Each pass collects results, enqueues new records, starts the tasks that
// are due and stores the checkpoint. Then it sleeps until something happens.
func (d *dispatcher) run() {
	defer close(d.done)
	defer d.account(0)
	timer := d.clock.NewTimer(0)
	defer timer.Stop()
	for more := true; more || d.sleep(timer); {
		select {
		case <-d.stop:
			d.shutDown(timer)
			return
		default:
		}
		now := d.clock.Now()
		d.sched.load.throttled = d.admission.throttled() > 0
		d.collect(now)
		d.sched.tick(now)
		more = d.feedOrGather(now)
		for f := d.sched.launch(now); f != nil; f = d.sched.launch(now) {
			d.start(f)
		}
		if f := d.sched.retry(now); f != nil {
			d.start(f)
		}
		d.requestConfirmations()
		d.publishProgress(now)
	}
	d.shutDown(timer)
}

// sleep waits for the next thing to do; false means stop.
func (d *dispatcher) sleep(timer clock.Timer) bool {
	var fire <-chan time.Time
	now := d.clock.Now()
	at := d.sched.wakeAt(now)
	if until := d.gathering.until; !until.IsZero() && (at.IsZero() || until.Before(at)) {
		at = until
	}
	if !at.IsZero() {
		timer.ResetAt(at)
		fire = timer.C()
	}
	select {
	case <-d.stop:
		return false
	case r := <-d.results:
		d.sched.finishTask(&r, d.clock.Now())
	case a := <-d.answers:
		d.answered(a)
	case <-d.fresh.wake:
	case <-fire:
	}
	return true
}

// collect processes all results and confirmations that have arrived, without blocking.
func (d *dispatcher) collect(now time.Time) {
	for {
		select {
		case r := <-d.results:
			d.sched.finishTask(&r, now)
		case a := <-d.answers:
			d.answered(a)
		default:
			return
		}
	}
}

// feed enqueues new records from memory, or starts a WAL read if they are not in memory. It reports
// whether more may be available immediately.
func (d *dispatcher) feed(now time.Time) (more bool) {
	s := d.sched
	for range takeChunk {
		if s.load.ahead || !s.room() {
			return false
		}
		seq := s.track.frontier
		if i := seq - d.group.first; seq >= d.group.first && i < uint64(len(d.group.entries)) {
			s.enqueue(s.track.take(), d.group.entries[i].(*record), now)
			continue
		}
		g, file := d.fresh.take(seq)
		if d.group = g; len(g.entries) == 0 {
			if file > seq && s.roomAhead() {
				d.start(s.readAhead(file, now))
			}
			return false
		}
	}
	return true
}

// start runs a task on its own goroutine.
func (d *dispatcher) start(f *task) {
	d.workers.Go(func() {
		r := result{task: f}
		if f.at == nil {
			d.read(&r)
		} else {
			ctx, cancel := context.WithTimeout(d.ctx, f.budget)
			defer cancel()
			key := model.PartitionKey{Topic: f.from.topic.name, Partition: int(f.at.partition)}
			r.receipt, r.err = f.to(ctx, model.Batch{PartitionKey: key, Records: f.recs, Since: f.since})
			r.ended = d.clock.Now()
		}
		select {
		case d.results <- r:
		case <-d.done:
		}
	})
}

// requestConfirmations sends the queued deletion checks to the Raft leader, a few at a time.
func (d *dispatcher) requestConfirmations() {
	for {
		k, ok := d.sched.confirm.next()
		if !ok {
			return
		}
		d.workers.Go(func() {
			ctx, cancel := context.WithTimeout(d.ctx, confirmBudget)
			defer cancel()
			word, err := d.confirmer.ConfirmGone(ctx, k.topic, k.id)
			select {
			case d.answers <- answer{k, word == metastore.Gone, err}:
			case <-d.done:
			}
		})
	}
}

func (d *dispatcher) answered(a answer) {
	now := d.clock.Now()
	d.sched.answered(a.about, a.gone, now)
	if a.err != nil {
		d.sched.report.warn("the Raft leader did not confirm that an unknown topic is deleted; keeping its records",
			a.about.topic, "topic_id", string(a.about.id), "err", a.err)
	}
}

// publishProgress stores the checkpoint and updates admission, the memory pool and the gauges.
func (d *dispatcher) publishProgress(now time.Time) {
	s := d.sched
	if err := d.log.Advance(s.track.base); err != nil {
		s.report.warn("produce dispatcher: failed to store the checkpoint", "", "checkpoint", s.track.base, "err", err)
	}
	s.surveyIfDue(now)
	if s.load.throttled {
		s.report.warn("slowing producers down: messages arrive faster than their partitions can store them", "")
	}
	s.progress.noteOutages(s.topics)
	d.admission.advance(&s.progress, s.track.base, s.track.frontier < s.ownFrom)
	d.account(s.load.bytes + s.load.reread + d.fresh.held() + int64(s.survey.runs)*runBytes)
	d.oldestAt.Store(s.survey.oldest)
	unread := uint64(0)
	for _, it := range s.unread {
		unread += it.n
	}
	d.unread.Store(int64(unread))
}

// account tells the memory pool what the dispatcher holds. The dispatcher never waits for the
// pool: its bounds are derived from the pool's size.
func (d *dispatcher) account(bytes int64) {
	d.memory.Adjust(bytes - d.reported)
	d.reported = bytes
}
