package position

import (
	"errors"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

// What one file may cost the others.
const (
	stuckAfter = time.Second      // how long the committer waits for one write or sync
	stuckMax   = 16               // files that may hang before it waits for one of them
	stuckAtEnd = 2 * stuckMax     // files that may hang while it closes, until it leaves the rest
	retryMax   = 10 * time.Second // the longest pause between tries of a file that fails
)

// errStuck: the disk has not answered in time.
var errStuck = errors.New("the disk does not answer")

// workspace are the buffers and counts of the write or sync under way. One that hangs keeps them.
type workspace struct {
	runs    []model.Run
	slot    []byte // as encoded last
	primed  bool   // this tick primed a partition
	handled int    // partitions this tick wrote or synced
}

// runBounded runs one write or sync of a partition. When the disk does not answer in time it
// leaves it behind with errStuck, and the partition is passed over until it answers; then it
// is written afresh.
func (c *Committer) runBounded(t *Tracked, do func(*workspace) error) error {
	answer := make(chan error, 1)
	h := c.work.hands
	go func() { answer <- do(h) }()
	timer := c.opts.Clock.NewTimer(stuckAfter)
	defer timer.Stop()
	select {
	case err := <-answer:
		return err
	case <-timer.C():
	}
	if t.stuck.Load() { // Close tries once more what hung before
		c.work.hands = &workspace{primed: true}
		return errStuck
	}
	select {
	case err := <-answer:
		return err
	case c.stuck <- struct{}{}:
	case <-c.stop: // finish tries it once more, and says what is behind
		t.stuck.Store(true)
		c.work.hands = &workspace{primed: true}
		return errStuck
	}
	t.stuck.Store(true)
	c.work.hands = &workspace{primed: true} // the tick is no longer one to judge the cadence by
	go func() {
		<-answer // whatever it is: what was to be written is written again
		t.stuck.Store(false)
		<-c.stuck
		t.Dirty()
	}()
	return errStuck
}

// resting reports whether t is passed over in the tick that began at now. Once the committer
// closes all are: they are finish's.
func (t *Tracked) resting(now time.Time) bool {
	select {
	case <-t.c.stop:
		return true
	default:
		return t.stuck.Load() || now.Before(t.again)
	}
}

// outcome logs a failure that may pass, and has the file left alone for longer each time.
func (c *Committer) outcome(t *Tracked, now time.Time, err error) {
	if err == nil || errors.Is(err, errGone) {
		return
	}
	t.pause = min(max(2*t.pause, c.tick), retryMax)
	t.again = now.Add(t.pause)
	c.limit.Warn(c.opts.Logger, "retry", "consumer offset commit failed; it is tried again",
		"topic", t.key.Topic, "partition", t.key.Partition, "again_in", t.pause, "err", err)
}
