package fanout

import (
	"context"
	"errors"
	"io/fs"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/remote/sender"
	"github.com/narad-mq/narad/internal/storage/commitlog"
)

// Remote is what remote children need.
type Remote struct {
	Sender *sender.Sender
	// FirstUnsettled is how far the consumers of a partition of this node have come.
	FirstUnsettled func(v *model.TopicView, p int) (int64, error)
}

// setBusy tells the stream of a remote child that its cursor begins some work, or to wait.
func (c *cursor) setBusy(busy bool) {
	if c.stream != nil {
		c.stream.SetSourceBusy(busy)
	}
}

// logReplaced reports whether the file of a remote child has gone, or gone back, while its cursor waited: the
// log may have begun anew. The next advance would tell too late, for the target takes the records that one
// batch has overtaken for repeats (RC-27).
func (c *cursor) logReplaced() bool {
	if c.stream == nil || !c.mine || c.unsaved || c.file.held != nil {
		return false
	}
	have, err := c.file.read()
	return errors.Is(err, fs.ErrNotExist) || err == nil && have.next < c.next.Load()
}

// sendSlab is copySlab for a remote child. While it is not the stream's turn the cursor has nothing in
// memory: what the target did not take is read again (RC-23).
func (c *cursor) sendSlab(ctx context.Context, next int64) (pauseKind, error) {
	first, err := c.peek(next)
	if err != nil {
		return c.readFailed(err, next)
	}
	c.asked = false
	if len(first.Records) == 0 {
		return c.pass(first, next)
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
		b.slab = commitlog.Slab{Next: end, Skipped: end - next - int64(done)}
		stuck = end == next
	}
	slab := b.release() // before the disk is waited for
	if stuck {
		return pauseKind{}, nil
	}
	pause, err := c.pass(slab, next)
	if slab.Next >= c.high.Load() {
		_, _ = c.peek(slab.Next) // a read has the partition's copies told of the position, and the last may be long ago
	}
	return pause, err
}

// untilGap cuts a slab that was read from an offset on so that damage is passed over at the position alone, where it
// is counted. A lane that went past it would take the record for sent, should a copy give it later.
func untilGap(s commitlog.Slab, from int64) commitlog.Slab {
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

// report tells how the cursor of a remote child stands; it touches memory only.
func (c *cursor) report() model.StreamReport {
	r := c.stream.Report()
	if head := c.head.Load(); head != 0 {
		r.LagSeconds = max(r.LagSeconds, dueLag(c.e.nowMS(), head, 0))
	}
	return r
}

// startOf is where a cursor of this node that does not run yet is going to begin; notStarted if its file
// cannot be read.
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

// headroom is the seconds until the parent's retention may take a record that is lagSeconds old; nil if
// it keeps them for ever.
func headroom(parent *model.TopicView, lagSeconds float64) *float64 {
	if parent.RetentionMS == 0 {
		return nil
	}
	return new(max(float64(parent.RetentionMS)/1000-lagSeconds, 0))
}
