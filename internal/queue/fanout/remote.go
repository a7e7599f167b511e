package fanout

import (
	"context"
	"errors"
	"io/fs"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/remote/sender"
	"github.com/narad-mq/narad/internal/storage/commitlog"
)

// Remote holds the dependencies of remote children.
type Remote struct {
	Sender *sender.Sender
	// FirstUnsettled returns the first offset of a local partition that consumers have not acked.
	FirstUnsettled func(v *model.TopicView, p int) (int64, error)
}

// setBusy tells a remote child's stream whether its cursor is working or waiting.
func (c *cursor) setBusy(busy bool) {
	if c.stream != nil {
		c.stream.SetSourceBusy(busy)
	}
}

// logReplaced reports whether a remote child's cursor file disappeared or moved backwards while the cursor waited,
// which means that the log may have restarted. The next advance would detect this too late: the target would drop the
// records that one batch has overtaken as duplicates (RC-27).
func (c *cursor) logReplaced() bool {
	if c.stream == nil || !c.ownsFile || c.unsaved || c.file.held != nil {
		return false
	}
	have, err := c.file.read()
	return errors.Is(err, fs.ErrNotExist) || err == nil && have.next < c.next.Load()
}

// sendBatch is copyBatch for a remote child. The cursor holds no records while it waits for the stream's turn, and
// reads again whatever the target did not accept (RC-23).
func (c *cursor) sendBatch(ctx context.Context, next int64) (pauseKind, error) {
	first, err := c.peek(next)
	if err != nil {
		return c.readFailed(err, next)
	}
	c.rereading = false
	if len(first.Records) == 0 {
		return c.finishBatch(first, next)
	}
	c.head.Store(first.Records[0].CommittedAt) // the recovery point
	c.setBusy(false)
	if !c.e.remote.await(ctx, c.link.epoch) {
		return pauseKind{}, nil
	}
	var b *batch
	done, accepted := c.stream.Send(ctx, func() []commitlog.Stored {
		lanes := c.link.stub.Remote.Lanes
		if b, err = c.read(ctx, c.e.remote, next, demand{records: lanes * sender.SlabRecordsPerLane, bytes: lanes * sender.SlabBytesPerLane}); b == nil {
			return nil
		}
		b.slab = untilGap(b.slab, next)
		return b.slab.Records
	})
	if err != nil {
		return c.readFailed(err, next)
	}
	if b == nil { // no turn yet
		c.file.release()
		return pauseKind{}, nil
	}
	c.link.counts.committed.Add(float64(accepted))
	stuck := false
	if done < len(b.slab.Records) {
		end := b.slab.Records[done].Offset
		b.slab = commitlog.Slab{Next: end} // untilGap left no damage before it
		stuck = end == next
	}
	slab := b.release() // before waiting for the disk
	if stuck {
		return pauseKind{}, nil
	}
	pause, err := c.finishBatch(slab, next)
	if slab.Next >= c.high.Load() {
		_, _ = c.peek(slab.Next) // a read triggers replication of the position, and the last read may be long ago
	}
	return pause, err
}

// untilGap shortens a batch that was read at from, so that damaged records are skipped only at the cursor's position,
// where they are counted. A lane that went past a damaged record would treat it as sent if a replica provided it later.
func untilGap(s commitlog.Slab, from int64) commitlog.Slab {
	if s.Skipped == 0 {
		return s // any gaps are hidden records
	}
	for i := range s.Records {
		switch at := s.Records[i].Offset; {
		case at == from+int64(i):
		case i == 0:
			return commitlog.Slab{Next: at, Skipped: at - from}
		default:
			return commitlog.Slab{Records: s.Records[:i], Next: from + int64(i)}
		}
	}
	return s
}

// peek reads the record at an offset, if there is one and it is due.
func (c *cursor) peek(offset int64) (commitlog.Slab, error) {
	one := commitlog.SlabLimit{MaxRecords: 1, MaxBytes: 1, MaxCommittedAt: gateAt(c.e.nowMS(), c.link.delayMS)}
	return c.e.opts.Parents.Slab(c.at.parent, c.link.parentID, c.at.partition, nil, offset, one)
}

// report returns the status of a remote child's cursor. It does no I/O.
func (c *cursor) report() model.StreamReport {
	r := c.stream.Report()
	if head := c.head.Load(); head != 0 {
		r.LagSeconds = max(r.LagSeconds, dueLag(c.e.nowMS(), head, 0))
	}
	return r
}

// startOf returns where a local cursor that is not yet running will start, or notStarted if its file cannot be read.
func (e *Engine) startOf(k cursorKey, child *model.TopicView) int64 {
	name, err := cursorPath(e.opts.DataDir, k)
	if err != nil {
		return notStarted
	}
	have, err := (&cursorFile{fs: e.opts.FS, name: name}).read()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return notStarted
	}
	return decide(&have, &link{epoch: child.AttachEpoch, offsets: child.AttachOffsets}, k.partition).next
}

// headroom returns the seconds until the parent's retention may remove a record that is lagSeconds old, or nil if
// retention is unlimited.
func headroom(parent *model.TopicView, lagSeconds float64) *float64 {
	if parent.RetentionMS == 0 {
		return nil
	}
	return new(max(float64(parent.RetentionMS)/1000-lagSeconds, 0))
}
