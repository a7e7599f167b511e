package position

import (
	"errors"
	"slices"
	"time"
)

// Cadences (POS-1).
const (
	TickMax         = 100 * time.Millisecond // T: acks reach the page cache within it
	intervalDefault = time.Second            // D: and the disk within it, when Options has none
)

// step runs one tick: it writes the dirty partitions and syncs those that are due. It returns the time
// until the next tick; more is false if no work is left.
func (c *Committer) step() (wait time.Duration, more bool) {
	start := c.opts.Clock.Now()
	c.work.scratch.primed, c.work.scratch.handled = false, 0
	c.takeQueue(false)
	for _, t := range c.work.queue {
		if t.shouldSkip(start) {
			c.dirty(t)
			continue
		}
		c.backOffOnError(t, start, c.write(t))
	}
	c.syncDue(start)

	now := c.opts.Clock.Now()
	c.report(now, now.Sub(start))
	return c.nextTick(start, now)
}

// write writes t's position and queues it for a sync.
func (c *Committer) write(t *Tracked) error {
	err := c.runBounded(t, t.write)
	if (err == nil || errors.Is(err, errStuck)) && !t.unsynced {
		t.unsynced = true
		c.work.unsynced = append(c.work.unsynced, t)
	}
	return err
}

// syncDue syncs the partitions assigned to this tick, and any that have waited a whole interval or have a
// Flush waiting.
func (c *Committer) syncDue(now time.Time) {
	turn := int64(now.Sub(c.epoch)/c.tick) % c.turns
	c.work.unsynced = slices.DeleteFunc(c.work.unsynced, func(t *Tracked) bool {
		if t.shouldSkip(now) {
			return false
		}
		since, waiting := t.waiting()
		if waiting && (t.turn == turn || t.flushes.waiting() || t.journalFlushes.waiting() || now.Sub(since) >= c.opts.Interval) {
			err := c.runBounded(t, t.sync)
			c.backOffOnError(t, now, err)
			if errors.Is(err, errStuck) {
				return false
			}
			if _, waiting = t.waiting(); !waiting {
				t.backoff.Reset()
			}
		}
		t.unsynced = waiting
		return !waiting
	})
}

// report logs a warning if writes or syncs are falling behind their intervals.
func (c *Committer) report(now time.Time, took time.Duration) {
	if took > c.tick && !c.work.scratch.primed {
		c.limit.Warn(c.opts.Logger, "slow",
			"consumer offset commits cannot keep to their interval: persisted offsets lag acks by about the flush time",
			"partitions", c.work.scratch.handled, "flush_took", took, "interval", c.tick)
	}
	late, oldest := 0, time.Duration(0)
	for _, t := range c.work.unsynced {
		if t.stuck.Load() {
			continue // logged separately
		}
		if since, waiting := t.waiting(); waiting && now.Sub(since) > 2*c.opts.Interval {
			late++
			oldest = max(oldest, now.Sub(since))
		}
	}
	if late > 0 {
		c.limit.Warn(c.opts.Logger, "late",
			"consumer offsets wait longer than their durability interval for a device flush: a power loss would redeliver more acks than it promises",
			"partitions", late, "oldest", oldest, "durability_interval", c.opts.Interval)
	}
}

// nextTick returns the time until one tick after start, or 0 if that has passed. more reports whether
// anything is dirty or unsynced.
func (c *Committer) nextTick(start, now time.Time) (wait time.Duration, more bool) {
	c.mu.Lock()
	dirty := len(c.shared.queue) > 0
	c.mu.Unlock()
	return max(0, start.Add(c.tick).Sub(now)), dirty || len(c.work.unsynced) > 0
}
