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

// A cursor's start position depends on its file and on the child's metadata; see decide.

// origin says where a cursor's first position comes from.
type origin uint8

const (
	resumed  origin = iota // from its own file
	anchored               // from the attach point in the child's metadata
	observed               // from the parent's current end, for a link made before attach points were recorded
)

// startPoint is where a cursor starts. Unless the cursor resumes from its file, it may copy nothing and write no file
// until the Raft leader has confirmed the epoch.
type startPoint struct {
	from origin
	next int64 // unset for observed
}

// decide chooses a cursor's start point (FO-11 to FO-14). have is nil if the file is missing or damaged.
func decide(have *record, l *link, partition int) startPoint {
	switch {
	case have != nil && have.epoch == l.epoch:
		return startPoint{resumed, have.next}
	case l.offsets == nil:
		return startPoint{from: observed}
	case partition < len(l.offsets):
		return startPoint{anchored, max(l.offsets[partition], 0)}
	}
	return startPoint{anchored, 0} // the partition was added after the attach, so it has no history to skip
}

// begin finds the first position. It writes a file only for a link without a recorded attach point. For other links,
// the child's metadata gives the same position.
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
	c.resetOffsets()
	if c.ownsFile = b.from == resumed; c.ownsFile {
		c.copied = have.copied
	}
	if b.from != observed {
		c.next.Store(b.next)
		c.duplicates.begin(b.next, c.e.opts.Clock.Now())
		return nil
	}
	high, err := c.e.opts.Parents.HighWatermark(c.at.parent, c.link.parentID, c.at.partition)
	if err != nil {
		return err
	}
	if ok, err := c.file.dirExists(); err != nil || !ok {
		c.next.Store(high)
		return err
	}
	if err := c.anchor(ctx, high); err != nil {
		return err
	}
	c.next.Store(high)
	return nil
}

// resetOffsets discards the offsets that the cursor and its stream remember from an earlier run. The log may have been
// replaced, which an unreadable file would not reveal (RC-27). head and high are kept, because they give the lag of a
// cursor that keeps failing, and are refreshed before any decision uses them.
func (c *cursor) resetOffsets() {
	c.copied, c.unsaved, c.rereading, c.retry = "", false, false, retry{}
	if c.stream != nil {
		c.stream.Forget()
	}
}

// Rewind sets a child's position to end if the log in dir ends there, before the attach point. Such a log was lost or
// restored from an older snapshot. It will reuse offsets that the child would otherwise skip (FO-16).
//
// An intact replicated log that has no cursor file gets one at the attach point. That file is replicated, and replaces
// any position that another replica rewound to before it learned that the records still exist here (FO-17).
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
		_ = f.anchor(record{epoch: child.AttachEpoch, next: start}) // best effort, so that logs still open on a full disk
		return nil
	}
	if err := disk.MkdirDurable(fsys, dir); err != nil {
		return err
	}
	return f.anchor(record{epoch: child.AttachEpoch, next: end})
}

// rewound makes a cursor without a file adopt the file that Rewind has written since the cursor started, if there is
// one.
func (c *cursor) rewound(atEnd bool) (bool, error) {
	if !atEnd { // force the log open, which runs Rewind, before this cursor writes its first file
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
	if c.ownsFile = err == nil && have.epoch == c.link.epoch; c.ownsFile {
		c.next.Store(have.next)
	}
	return c.ownsFile, err
}

// load reads the cursor file. It retries if the file fails validation, because a read may overlap a write. It returns
// nil if the file is missing or stays damaged.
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

// anchor writes the cursor's first file, at position next, after the Raft leader has confirmed the epoch. Stale
// metadata can show an epoch that has ended, whose cursor would overwrite the position of the current epoch (FO-9).
func (c *cursor) anchor(ctx context.Context, next int64) error {
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	answer, err := c.e.opts.Leader.ConfirmLink(ctx, c.at.parent, c.at.child, c.link.epoch)
	switch {
	case err != nil:
		return fmt.Errorf("%w: %w", errUnconfirmed, err)
	case answer == metastore.Gone:
		return fmt.Errorf("%w: the Raft leader has a different epoch", errUnconfirmed)
	case answer != metastore.Live:
		return errUnconfirmed
	}
	if err := c.file.anchor(record{epoch: c.link.epoch, next: next}); err != nil {
		c.warn("fanout: persist cursor", err)
		return err
	}
	c.ownsFile = true
	c.e.log.Info("fanout: cursor anchored", c.attrs("next_offset", next)...)
	return nil
}
