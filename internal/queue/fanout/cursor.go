package fanout

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/remote/sender"
	"github.com/narad-mq/narad/internal/storage/commitlog"
)

var (
	// errGone means that the link of this epoch, or this node's leadership, has ended. The reconciler decides what
	// follows.
	errGone = errors.New("fan-out link or partition leadership ended")
	// errUnconfirmed means that the Raft leader did not confirm the epoch. Nothing was written, and the cursor
	// restarts.
	errUnconfirmed = errors.New("fan-out epoch is not confirmed by the Raft leader")
)

// notStarted is the position of a cursor that has not yet determined where to start.
const notStarted = -1

// cursor copies one parent partition to one child. Its own goroutine owns the mutable fields, except that listings and
// metric scrapes read the atomics.
type cursor struct {
	e        *Engine
	link     *link
	at       cursorKey
	file     cursorFile
	ownsFile bool // the file on disk belongs to this epoch

	copied     copied // records from next on that are already in the child
	unsaved    bool   // next and copied are not in the file yet
	rereading  bool   // the records at next were unreadable, and get one more attempt
	duplicates duplicateWindow
	retry      retry

	stream *sender.Stream // to the target of a remote child; nil = a local one

	next atomic.Int64 // first offset not known to be in the child, or notStarted
	high atomic.Int64 // the parent's high watermark when last checked
	head atomic.Int64 // commit time of the record at next while it waits; 0 = none

	stop context.CancelFunc
	done chan struct{}
}

func (e *Engine) newCursor(k cursorKey, l *link) (*cursor, context.Context, error) {
	name, err := cursorPath(e.opts.DataDir, k)
	if err != nil {
		return nil, nil, err
	}
	c := &cursor{e: e, link: l, at: k, file: cursorFile{fs: e.opts.FS, name: name}, done: make(chan struct{})}
	c.next.Store(notStarted)
	ctx, stop := context.WithCancel(e.soft)
	c.stop = stop
	return c, ctx, nil
}

// attrs returns the attributes that identify the cursor in log lines.
func (c *cursor) attrs(more ...any) []any {
	return append([]any{"parent", c.at.parent, "partition", c.at.partition, "child", c.at.child, "epoch", c.link.epoch}, more...)
}

// warn logs at most one line a minute for each kind of failure of this cursor.
func (c *cursor) warn(text string, err error, more ...any) {
	c.e.limiter.Warn(c.e.log, text+c.file.name, text, c.attrs(append(more, "err", err)...)...)
}

// ended reports whether the cursor's goroutine has returned.
func (c *cursor) ended() bool {
	select {
	case <-c.done:
		return true
	default:
		return false
	}
}

// main is the cursor's goroutine.
func (c *cursor) main(ctx context.Context) {
	var err error
	for again := true; again; {
		err = c.run(ctx)
		c.unsaved = c.unsaved || c.retry.partial
		again = c.awaitRestart(ctx, err)
	}
	if c.unsaved {
		c.saveLast()
	}
	c.file.release()
	if c.stream != nil {
		c.stream.Close()
	}
	if err != nil && !isStopError(err) && ctx.Err() == nil {
		c.warn("fanout: cursor stopped; restarting it", err)
	}
	c.e.exited.Store(true)
	close(c.done)
}

// awaitRestart backs off and reports whether the cursor should restart after err. The cursor restarts itself because
// the state and metrics that show the failure would be lost if the reconciler replaced it (RC-28). errForeign does need
// a new cursor, because the log may have been replaced.
func (c *cursor) awaitRestart(ctx context.Context, err error) bool {
	if err == nil || ctx.Err() != nil || isStopError(err) || errors.Is(err, errForeign) {
		return false
	}
	if c.stream != nil {
		c.stream.SetSourceFailing(true)
	} else if c.unsaved {
		return false // the cursor must end in order to save its partly copied batch
	}
	c.warn("fanout: cursor stopped; restarting it", err)
	return c.wait(ctx, pauseKind{sleep: retryBackoff}, nil)
}

// isStopError reports whether an error only reflects a change that the reconciler is about to handle.
func isStopError(err error) bool {
	stops := []error{errGone, model.ErrTopicNotFound, model.ErrTopicChanged, model.ErrNotOwner, model.ErrShuttingDown}
	return slices.ContainsFunc(stops, func(stop error) bool { return errors.Is(err, stop) })
}

// run copies until ctx ends (nil) or the cursor cannot go on.
func (c *cursor) run(ctx context.Context) error {
	c.setBusy(true)
	if c.logReplaced() {
		return errForeign
	}
	if err := c.begin(ctx); err != nil || ctx.Err() != nil {
		return err
	}
	for ctx.Err() == nil {
		// Subscribe before checking for records, or a commit in between would be missed.
		changed, err := c.e.opts.Parents.Changed(c.at.parent, c.link.parentID, c.at.partition)
		if err != nil {
			return err
		}
		p, err := c.step(ctx)
		if err != nil {
			return err
		}
		if c.stream != nil {
			c.stream.SetSourceFailing(c.unsaved || c.rereading)
		}
		if !c.wait(ctx, p, changed) {
			return nil
		}
	}
	return nil
}

// pauseKind is what a cursor waits for after a step.
type pauseKind struct {
	forCommit bool
	sleep     time.Duration
}

// wait blocks for the pause that step returned, and returns false if the cursor must stop. A waiting cursor holds no
// file descriptor and no buffer. A commit does not wake a sleeping delay cursor, because later records cannot be due
// earlier.
func (c *cursor) wait(ctx context.Context, p pauseKind, changed <-chan struct{}) bool {
	c.setBusy(false)
	defer c.setBusy(true)
	switch {
	case p.forCommit:
		c.file.release()
		select {
		case <-changed:
			return true
		case <-ctx.Done():
			return false
		}
	case p.sleep > 0:
		c.file.release()
		return clock.Sleep(ctx, c.e.opts.Clock, p.sleep)
	}
	return ctx.Err() == nil
}

// refreshTail reads and records the end of the parent's log. high is a lower bound unless exact is set.
func (c *cursor) refreshTail() (high int64, exact bool, err error) {
	high, exact, err = c.e.opts.Parents.Tail(c.at.parent, c.link.parentID, c.at.partition)
	if err == nil {
		c.high.Store(max(high, c.next.Load()))
	}
	return high, exact, err
}

// step copies one batch, or returns what to wait for.
func (c *cursor) step(ctx context.Context) (pauseKind, error) {
	next := c.next.Load()
	if c.unsaved {
		return c.advance(next)
	}
	high, exact, err := c.refreshTail()
	if err != nil {
		return pauseKind{}, err
	}
	if c.logReplaced() {
		return pauseKind{}, errForeign
	}
	caughtUp := exact && next >= high
	if !c.ownsFile && next > 0 {
		if moved, err := c.rewound(exact && next == high); moved || err != nil {
			return pauseKind{}, err
		}
	}
	if caughtUp {
		c.head.Store(0)
		return pauseKind{forCommit: true}, nil
	}
	if head := c.head.Load(); head != 0 {
		if left := dueIn(c.e.nowMS(), head, c.link.delayMS); left > 0 {
			return pauseKind{sleep: left}, nil
		}
	}
	return c.copyBatch(ctx, next)
}

// copyBatch reads a batch at next, commits it to the child, and only then moves the durable position past it.
func (c *cursor) copyBatch(ctx context.Context, next int64) (pauseKind, error) {
	if !c.ownsFile {
		if ok, err := c.file.dirExists(); err != nil {
			return pauseKind{}, err
		} else if !ok {
			return pauseKind{forCommit: true}, nil // no files, so no records
		}
		if err := c.anchor(ctx, next); err != nil {
			return pauseKind{}, err
		}
	}
	if c.rereading { // a write that succeeds tells bad sectors from a disk that is briefly unavailable
		if p, err := c.advance(next); err != nil || c.unsaved {
			return p, err
		}
	}
	if c.stream != nil {
		return c.sendBatch(ctx, next)
	}
	if !c.e.local.await(ctx, c.link.epoch) {
		return pauseKind{}, nil
	}
	b, err := c.read(ctx, c.e.local, next, c.localDemand(next))
	if err != nil {
		return c.readFailed(err, next)
	}
	if b == nil {
		return pauseKind{}, nil
	}
	c.rereading = false
	committed, err := c.commitBatch(b)
	slab := b.release() // before waiting for the disk or a retry
	if err != nil {
		return pauseKind{}, err
	}
	if !committed {
		return pauseKind{sleep: c.retry.backoff()}, nil
	}
	return c.finishBatch(slab, next)
}

// finishBatch moves the position from next past a batch that the child has, or returns what to wait for.
func (c *cursor) finishBatch(slab commitlog.Slab, next int64) (pauseKind, error) {
	if slab.Skipped > 0 {
		c.dropped(slab.Skipped, "skipped damaged records of the parent")
	}
	if slab.Next != next {
		return c.advance(slab.Next)
	}
	c.head.Store(slab.Gated)
	if slab.Gated == 0 {
		return pauseKind{forCommit: true}, nil
	}
	return pauseKind{sleep: dueIn(c.e.nowMS(), slab.Gated, c.link.delayMS)}, nil
}

// readFailed deals with the error of a read at next.
func (c *cursor) readFailed(err error, next int64) (pauseKind, error) {
	if failed, ok := errors.AsType[*commitlog.ReadError](err); ok && failed.Unreadable() {
		return c.unreadable(failed, next)
	}
	c.rereading = false
	if aged, ok := errors.AsType[*model.AgedOutError](err); ok && aged.Oldest > next {
		if c.stream != nil {
			c.e.log.Error("fanout: remote child lost records the remote never received", c.attrs("remote", c.link.stub.Remote.Name, "from", next, "to", aged.Oldest)...)
		}
		c.dropped(aged.Oldest-next-c.copied.countBelow(aged.Oldest-next), "records aged out of the parent before they were copied")
		return c.advance(aged.Oldest)
	}
	if !isStopError(err) {
		c.warn("fanout: failed to read the parent", err)
	}
	return pauseKind{}, err
}

// unreadable handles records at next that the disk cannot read. The cursor waits as long as the parent's consumers do,
// and skips the records if they are still unreadable then.
func (c *cursor) unreadable(err *commitlog.ReadError, next int64) (pauseKind, error) {
	c.rereading = !c.rereading
	if c.rereading {
		c.warn("fanout: records of the parent cannot be read; retrying once", err, "from", next, "to", err.Next, "again_in", err.RetryAfter())
		return pauseKind{sleep: err.RetryAfter()}, nil
	}
	c.e.log.Error("fanout: records of the parent cannot be read; the child will not get them", c.attrs("from", next, "to", err.Next, "err", err)...)
	c.link.counts.dropped.Add(float64(err.Next - next))
	return c.advance(err.Next)
}

// advance sets the position to next, after all earlier records were committed. While the file cannot be written, the
// cursor retries only the write and copies nothing more. A crash therefore repeats at most one batch.
func (c *cursor) advance(next int64) (pauseKind, error) {
	c.copied, c.retry.failures = c.copied.from(next-c.next.Load()), 0
	err := c.save(next)
	if c.stream != nil {
		c.stream.Passed(next)
	}
	c.next.Store(next)
	if c.stream == nil || next >= c.high.Load() { // a recovery point stays until the next is read
		c.head.Store(0)
	}
	if next > c.high.Load() {
		c.high.Store(next)
	}
	if c.unsaved {
		return pauseKind{sleep: persistRetry}, nil
	}
	return pauseKind{}, err
}

// save writes the position. It does not touch a file that no longer belongs to this cursor.
func (c *cursor) save(next int64) error {
	err := c.file.advance(record{c.link.epoch, next, c.copied})
	c.unsaved, c.retry.partial = err != nil && !errors.Is(err, errForeign), false
	if err != nil {
		c.warn("fanout: persist cursor", err)
	}
	return err
}

// saveLast saves the progress that the next cursor would otherwise repeat, unless the link or this node's leadership
// has ended.
func (c *cursor) saveLast() {
	if _, gone := c.target(); gone == nil {
		_ = c.save(c.next.Load())
	}
}

// dropped counts and logs records that the child will never get.
func (c *cursor) dropped(n int64, what string) {
	c.link.counts.dropped.Add(float64(n))
	c.e.limiter.Warn(c.e.log, what+c.file.name, "fanout: "+what, c.attrs("dropped", n)...)
}
