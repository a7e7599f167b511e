package fanout

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/remote/sender"
	"github.com/narad-mq/narad/internal/storage/commitlog"
)

var (
	// errGone: the link of this epoch, or this node's ownership, ended. The reconciler
	// decides what follows.
	errGone = errors.New("fan-out link or ownership ended")
	// errUnconfirmed: the leader did not confirm the epoch. Nothing was written; the
	// cursor starts again.
	errUnconfirmed = errors.New("fan-out epoch is not confirmed by the leader")
)

// notStarted is the position of a cursor that does not know its own yet.
const notStarted = -1

// cursor copies one parent partition to one child. The fields above the line are its
// goroutine's; the atomics are read by listings and scrapes.
type cursor struct {
	e    *Engine
	link *link
	at   cursorKey
	file cursorFile
	mine bool // the file on disk is of this epoch, or this cursor has made it so

	copied  copied // what is in the child behind next
	unsaved bool   // next and copied are not in the file yet
	asked   bool   // what is at next was found unreadable, and is read once more
	unsure  unsure
	retry   retry

	stream *sender.Stream // to the target of a remote child; nil = a local one

	next atomic.Int64 // first offset not known to be in the child; notStarted
	high atomic.Int64 // the parent's high watermark at the last look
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

// attrs name the cursor in log lines.
func (c *cursor) attrs(more ...any) []any {
	return append([]any{"parent", c.at.parent, "partition", c.at.partition, "child", c.at.child, "epoch", c.link.epoch}, more...)
}

// warn writes one line a minute about each kind of failure of this cursor.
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

// main is the goroutine.
func (c *cursor) main(ctx context.Context) {
	var err error
	for again := true; again; {
		err = c.run(ctx)
		c.unsaved = c.unsaved || c.retry.partial
		again = c.retries(ctx, err)
	}
	if c.unsaved {
		c.saveLast()
	}
	c.file.release()
	if c.stream != nil {
		c.stream.Close()
	}
	if err != nil && !over(err) && ctx.Err() == nil {
		c.warn("fanout: cursor stopped; it starts again", err)
	}
	c.e.exited.Store(true)
	close(c.done)
}

// retries reports, after a wait, whether the cursor begins again after err. It does not leave that to the
// reconciler: the state and the series that tell of the failure would end with it (RC-28). Behind a foreign
// file may be another log, which needs another cursor.
func (c *cursor) retries(ctx context.Context, err error) bool {
	if err == nil || ctx.Err() != nil || over(err) || errors.Is(err, errForeign) {
		return false
	}
	if c.stream != nil {
		c.stream.SetSourceFailing(true)
	} else if c.unsaved {
		return false // it has to end to leave what it copied of a slab
	}
	c.warn("fanout: cursor stopped; it starts again", err)
	return c.wait(ctx, pauseKind{sleep: retryBackoff}, nil)
}

// over reports whether an error only says what the reconciler is about to act on.
func over(err error) bool {
	for _, is := range []error{errGone, model.ErrTopicNotFound, model.ErrTopicChanged, model.ErrNotOwner, model.ErrShuttingDown} {
		if errors.Is(err, is) {
			return true
		}
	}
	return false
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
		// Before looking for records, or a commit in between would go unnoticed.
		changed, err := c.e.opts.Parents.Changed(c.at.parent, c.link.parentID, c.at.partition)
		if err != nil {
			return err
		}
		p, err := c.step(ctx)
		if err != nil {
			return err
		}
		if c.stream != nil {
			c.stream.SetSourceFailing(c.unsaved || c.asked)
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

// wait ends with what the step asked for; false = stop. A cursor that waits holds no
// descriptor and no buffer. A commit does not end the sleep of a delay cursor: what is
// behind the record it waits for cannot be due earlier.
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

// look notes where the parent's log ends now. high is a lower bound unless exact.
func (c *cursor) look() (high int64, exact bool, err error) {
	high, exact, err = c.e.opts.Parents.Tail(c.at.parent, c.link.parentID, c.at.partition)
	if err == nil {
		c.high.Store(max(high, c.next.Load()))
	}
	return high, exact, err
}

// step copies one slab, or says what to wait for.
func (c *cursor) step(ctx context.Context) (pauseKind, error) {
	next := c.next.Load()
	if c.unsaved {
		return c.advance(next)
	}
	high, exact, err := c.look()
	if err != nil {
		return pauseKind{}, err
	}
	if c.logReplaced() {
		return pauseKind{}, errForeign
	}
	caughtUp := exact && next >= high
	if !c.mine && next > 0 {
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
	return c.copySlab(ctx, next)
}

// copySlab reads from next, commits what it read to the child, and only then moves the
// durable position past it.
func (c *cursor) copySlab(ctx context.Context, next int64) (pauseKind, error) {
	if !c.mine {
		if ok, err := c.file.placed(); err != nil {
			return pauseKind{}, err
		} else if !ok {
			return pauseKind{forCommit: true}, nil // no files, so no records
		}
		if err := c.anchor(ctx, next); err != nil {
			return pauseKind{}, err
		}
	}
	if c.asked { // only a disk that takes this write has bad sectors; another is away for a while
		if p, err := c.advance(next); err != nil || c.unsaved {
			return p, err
		}
	}
	if c.stream != nil {
		return c.sendSlab(ctx, next)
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
	c.asked = false
	committed, err := c.ship(b)
	slab := b.release() // before the disk or the next try is waited for
	if err != nil {
		return pauseKind{}, err
	}
	if !committed {
		return pauseKind{sleep: c.retry.backoff()}, nil
	}
	return c.pass(slab, next)
}

// pass moves the position from next behind a slab that the child has, or says what to wait for.
func (c *cursor) pass(slab commitlog.Slab, next int64) (pauseKind, error) {
	if slab.Skipped > 0 {
		c.dropped(slab.Skipped, "damaged records of the parent were passed over")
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
	var failed *commitlog.ReadError
	if errors.As(err, &failed) && failed.Unreadable() {
		return c.unreadable(failed, next)
	}
	c.asked = false
	var aged *model.AgedOutError
	if errors.As(err, &aged) && aged.Oldest > next {
		if c.stream != nil {
			c.e.log.Error("fanout: remote child lost records the remote never received", c.attrs("remote", c.link.stub.Remote.Name, "from", next, "to", aged.Oldest)...)
		}
		c.dropped(aged.Oldest-next-c.copied.countBelow(aged.Oldest-next), "records aged out of the parent before they were copied")
		return c.advance(aged.Oldest)
	}
	if !over(err) {
		c.warn("fanout: read parent slab", err)
	}
	return pauseKind{}, err
}

// unreadable deals with records at next that the disk does not give: they are left alone for
// as long as the parent's consumers leave them alone, and passed over if they are still
// unreadable then.
func (c *cursor) unreadable(err *commitlog.ReadError, next int64) (pauseKind, error) {
	c.asked = !c.asked
	if c.asked {
		c.warn("fanout: records of the parent cannot be read; they are tried once more", err, "from", next, "to", err.Next, "again_in", err.RetryAfter())
		return pauseKind{sleep: err.RetryAfter()}, nil
	}
	c.e.log.Error("fanout: records of the parent cannot be read; the child does not get them", c.attrs("from", next, "to", err.Next, "err", err)...)
	c.link.counts.dropped.Add(float64(err.Next - next))
	return c.advance(err.Next)
}

// advance makes next the position, after everything before it was committed. While the file
// cannot be written only the write is tried again, and nothing more is copied: so a crash
// repeats one slab, not all since the last position that was written.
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

// save writes the position. A file that is not this cursor's any more stays as it is.
func (c *cursor) save(next int64) error {
	err := c.file.advance(record{c.link.epoch, next, c.copied})
	c.unsaved, c.retry.partial = err != nil && !errors.Is(err, errForeign), false
	if err != nil {
		c.warn("fanout: persist cursor", err)
	}
	return err
}

// saveLast writes what the next cursor would copy again, unless there is none to come.
func (c *cursor) saveLast() {
	if _, gone := c.target(); gone == nil {
		_ = c.save(c.next.Load())
	}
}

// dropped counts what the child will never get.
func (c *cursor) dropped(n int64, what string) {
	c.link.counts.dropped.Add(float64(n))
	c.e.limiter.Warn(c.e.log, what+c.file.name, "fanout: "+what, c.attrs("dropped", n)...)
}
