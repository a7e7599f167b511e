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

// step is one tick: write what is dirty and sync whose turn it is. It returns when to tick
// next; more is false when nothing waits for a tick.
func (c *Committer) step() (wait time.Duration, more bool) {
	start := c.opts.Clock.Now()
	c.work.hands.primed, c.work.hands.handled = false, 0
	c.takeQueue(false)
	for _, t := range c.work.queue {
		if t.resting(start) {
			c.dirty(t)
			continue
		}
		c.outcome(t, start, c.write(t))
	}
	c.syncDue(start)

	now := c.opts.Clock.Now()
	c.report(now, now.Sub(start))
	return c.nextTick(start, now)
}

// write has t written, and synced later.
func (c *Committer) write(t *Tracked) error {
	err := c.runBounded(t, t.write)
	if (err == nil || errors.Is(err, errStuck)) && !t.unsynced {
		t.unsynced = true
		c.work.unsynced = append(c.work.unsynced, t)
	}
	return err
}

// syncDue syncs the partitions whose turn this tick is, and those that have waited
// a whole interval, or are waited for, whatever their turn.
func (c *Committer) syncDue(now time.Time) {
	turn := int64(now.Sub(c.epoch)/c.tick) % c.turns
	c.work.unsynced = slices.DeleteFunc(c.work.unsynced, func(t *Tracked) bool {
		if t.resting(now) {
			return false
		}
		since, waiting := t.waiting()
		if waiting && (t.turn == turn || t.flushes.waiting() || now.Sub(since) >= c.opts.Interval) {
			err := c.runBounded(t, t.sync)
			c.outcome(t, now, err)
			if errors.Is(err, errStuck) {
				return false
			}
			if _, waiting = t.waiting(); !waiting {
				t.pause = 0
			}
		}
		t.unsynced = waiting
		return !waiting
	})
}

// report logs a committer that cannot keep its cadences.
func (c *Committer) report(now time.Time, took time.Duration) {
	if took > c.tick && !c.work.hands.primed {
		c.limit.Warn(c.opts.Logger, "slow",
			"consumer offset commits cannot keep to their interval: persisted offsets lag acks by about the flush time",
			"partitions", c.work.hands.handled, "flush_took", took, "interval", c.tick)
	}
	late, oldest := 0, time.Duration(0)
	for _, t := range c.work.unsynced {
		if t.stuck.Load() {
			continue // has a line of its own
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

// nextTick is a tick after start while anything is dirty or unsynced, at once if this one
// took longer.
func (c *Committer) nextTick(start, now time.Time) (wait time.Duration, more bool) {
	c.mu.Lock()
	dirty := len(c.shared.queue) > 0
	c.mu.Unlock()
	return max(0, start.Add(c.tick).Sub(now)), dirty || len(c.work.unsynced) > 0
}
