package position

import (
	"errors"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

// Limits on how much one hung or failing file may delay the others.
const (
	stuckAfter = time.Second      // how long the committer waits for one write or sync
	stuckMax   = 16               // files that may hang before the committer waits for one of them
	stuckAtEnd = 2 * stuckMax     // files that may hang during Close before it skips the rest
	retryMax   = 10 * time.Second // the maximum backoff of a failing file
)

// errStuck means that a write or sync timed out.
var errStuck = errors.New("the disk is unresponsive")

// workspace holds the buffers and counters of the current write or sync. A hung call keeps its workspace,
// and the committer allocates a new one.
type workspace struct {
	runs    []model.Run
	slot    []byte // as encoded last
	primed  bool   // this tick primed a partition
	closing bool   // this is the last pass, so nothing may wait for a later tick
	handled int    // partitions this tick wrote or synced
}

// runBounded runs one write or sync of a partition. If the call times out, runBounded leaves it running
// and returns errStuck. The partition is skipped until the call returns, and is then written again.
func (c *Committer) runBounded(t *Tracked, do func(*workspace) error) error {
	answer := make(chan error, 1)
	h := c.work.scratch
	go func() { answer <- do(h) }()
	timer := c.opts.Clock.NewTimer(stuckAfter)
	defer timer.Stop()
	select {
	case err := <-answer:
		return err
	case <-timer.C():
	}
	if t.stuck.Load() { // Close tries once more what hung before
		c.work.scratch = &workspace{primed: true}
		return errStuck
	}
	select {
	case err := <-answer:
		return err
	case c.stuck <- struct{}{}:
	case <-c.stop: // finish tries it once more, and reports what is not stored
		t.stuck.Store(true)
		c.work.scratch = &workspace{primed: true}
		return errStuck
	}
	t.stuck.Store(true)
	c.work.scratch = &workspace{primed: true} // suppresses the slow-tick warning for this tick
	go func() {
		<-answer // the result is irrelevant: the position is written again
		t.stuck.Store(false)
		<-c.stuck
		t.Dirty()
	}()
	return errStuck
}

// shouldSkip reports whether the tick that began at now skips t, because it is hung or in backoff. Once
// the committer is closing, all partitions are skipped and left to finish.
func (t *Tracked) shouldSkip(now time.Time) bool {
	select {
	case <-t.c.stop:
		return true
	default:
		return t.stuck.Load() || now.Before(t.again)
	}
}

// backOffOnError logs a retryable failure and doubles the file's backoff.
func (c *Committer) backOffOnError(t *Tracked, now time.Time, err error) {
	if err == nil || errors.Is(err, errGone) {
		return
	}
	t.again = now.Add(t.backoff.Next(c.tick, retryMax))
	c.limit.Warn(c.opts.Logger, "retry", "consumer offset commit failed; retrying",
		"topic", t.key.Topic, "partition", t.key.Partition, "again_in", t.backoff.Delay, "err", err)
}
