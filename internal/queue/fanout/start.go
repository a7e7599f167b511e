package fanout

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/metastore"
	"github.com/narad-mq/narad/internal/storage/commitlog"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// Where a cursor begins is decided from what its file holds and what the child's record
// says; see decide.

// origin says how a cursor comes to its first position.
type origin uint8

const (
	resumed  origin = iota // by its own file
	anchored               // by the attach point in the child's record
	observed               // by the parent's end at the first look: a link made before attach points were recorded
)

// beginning is where a cursor begins. Unless it is resumed, nothing may be copied and
// no file written before the leader has confirmed the epoch.
type beginning struct {
	from origin
	next int64 // unset for observed
}

// decide is FO-11 to FO-14. have is nil when the file is missing or damaged.
func decide(have *record, l *link, partition int) beginning {
	switch {
	case have != nil && have.epoch == l.epoch:
		return beginning{resumed, have.next}
	case l.offsets == nil:
		return beginning{from: observed}
	case partition < len(l.offsets):
		return beginning{anchored, max(l.offsets[partition], 0)}
	}
	return beginning{anchored, 0} // added after the attach: it has no history to skip
}

// begin finds the first position. Only a link without recorded attach point needs its
// file now; for the others the record says as much as a file would.
func (c *cursor) begin(ctx context.Context) error {
	select {
	case c.e.starts <- struct{}{}:
		defer func() { <-c.e.starts }()
	case <-ctx.Done():
		return nil
	}
	have, err := c.load(ctx)
	if err != nil {
		return err
	}
	b := decide(have, c.link, c.at.partition)
	c.forget()
	if c.mine = b.from == resumed; c.mine {
		c.copied = have.copied
	}
	if b.from != observed {
		c.next.Store(b.next)
		c.unsure.begin(b.next, c.e.opts.Clock.Now())
		return nil
	}
	high, err := c.e.opts.Parents.HighWatermark(c.at.parent, c.link.parentID, c.at.partition)
	if err != nil {
		return err
	}
	if ok, err := c.file.placed(); err != nil || !ok {
		c.next.Store(high)
		return err
	}
	if err := c.anchor(ctx, high); err != nil {
		return err
	}
	c.next.Store(high)
	return nil
}

// forget ends what the cursor and its stream know of offsets from an earlier run: the log may be another
// by now, and a file that could not be read does not tell (RC-27). head and high stay: they are the lag of a
// cursor that keeps failing, and are read anew before anything goes by them.
func (c *cursor) forget() {
	c.copied, c.unsaved, c.asked, c.retry = "", false, false, retry{}
	if c.stream != nil {
		c.stream.Forget()
	}
}

// Rewind gives a child the position end if the log in dir ends there, before the attach point. That log was
// lost, or is an old copy: it gives out offsets again that the child would pass over (FO-16).
//
// A replicated log that is whole gets the attach point if it has no position. That goes to the copies, and
// replaces what one of them rewound to before it learnt that the records are still here (FO-17).
func Rewind(fsys disk.FS, dir string, partition int, child *model.Topic, end int64, replicated bool) error {
	start := Positions{}.Needed(partition, child)
	whole := start <= end
	if start == 0 || whole && !replicated {
		return nil
	}
	f := cursorFile{fs: fsys, name: path.Join(dir, fileName(child.Name))}
	switch have, err := f.read(); {
	case err == nil && have.epoch == child.AttachEpoch, whole && !errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil && !isCorrupt(err) && !errors.Is(err, fs.ErrNotExist):
		return err
	}
	if whole {
		_ = f.anchor(record{epoch: child.AttachEpoch, next: start}) // no record depends on it: a full disk still opens its logs
		return nil
	}
	if err := disk.MkdirDurable(fsys, dir); err != nil {
		return err
	}
	return f.anchor(record{epoch: child.AttachEpoch, next: end})
}

// rewound has a cursor without a file take the one that Rewind has written since it began, if any.
func (c *cursor) rewound(atEnd bool) (bool, error) {
	if !atEnd { // Rewind runs when the log is opened: an idle one never would be, and an anchor must not come first
		_, err := c.peek(c.next.Load())
		_, aged := errors.AsType[*model.AgedOutError](err)
		if _, unread := errors.AsType[*commitlog.ReadError](err); err != nil && !aged && !unread {
			return false, err
		}
	}
	have, err := c.file.read()
	if isCorrupt(err) || errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if c.mine = err == nil && have.epoch == c.link.epoch; c.mine {
		c.next.Store(have.next)
	}
	return c.mine, err
}

// load reads the cursor file, again when it does not check out: a reader may catch a
// writer in the middle. nil = none, or damaged for good.
func (c *cursor) load(ctx context.Context) (*record, error) {
	for try := 1; ; try++ {
		r, err := c.file.read()
		switch {
		case err == nil:
			return &r, nil
		case errors.Is(err, fs.ErrNotExist):
			return nil, nil
		case !isCorrupt(err):
			return nil, err
		case try == tornReads:
			c.e.log.Warn("fanout: cursor file is damaged; copying starts at the attach point again", c.attrs("err", err)...)
			return nil, nil
		}
		if !clock.Sleep(ctx, c.e.opts.Clock, tornReadsApart) {
			return nil, ctx.Err()
		}
	}
}

// anchor makes the file this cursor's, at next, once the leader has confirmed the epoch:
// a stale replica can show an epoch that is over, and its cursor would overwrite the
// position of the live one (FO-9).
func (c *cursor) anchor(ctx context.Context, next int64) error {
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	answer, err := c.e.opts.Leader.ConfirmLink(ctx, c.at.parent, c.at.child, c.link.epoch)
	switch {
	case err != nil:
		return fmt.Errorf("%w: %w", errUnconfirmed, err)
	case answer == metastore.Gone:
		return fmt.Errorf("%w: the leader knows another epoch", errUnconfirmed)
	case answer != metastore.Live:
		return errUnconfirmed
	}
	if err := c.file.anchor(record{epoch: c.link.epoch, next: next}); err != nil {
		c.warn("fanout: persist cursor", err)
		return err
	}
	c.mine = true
	c.e.log.Info("fanout: cursor anchored", c.attrs("next_offset", next)...)
	return nil
}
