package wal

import (
	"errors"
	"fmt"

	"github.com/narad-mq/narad/internal/base/workers"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// zeroStep is the step, in bytes, in which zeros are written ahead of the tail, so that only one sync in
// many pays for growing the file. In measurements, 256 KiB gave all of the gain for small groups and two
// thirds of it for 64 KiB groups, while 4 MiB stalled a group for 10 ms. In a recycled file one block is
// enough.
const (
	zeroStep   = 256 << 10
	blockBytes = sectorBytes
)

// tail is where the next group goes. It belongs to the committer.
type tail struct {
	seg     *segment // nil: there is none, and the next group starts with a roll
	file    disk.File
	pos     int64  // after the last durable frame
	ready   int64  // zeros lie ahead up to here, written since the segment was created
	group   uint16 // number of the next write in this segment
	growing bool   // zeros ahead of the tail are not wanted, or could not be written
}

// commitLoop is the committer while the log is under load. Each wake-up hands it that role, which it keeps
// until no work is left.
func (l *Log) commitLoop() {
	for range l.signals.committer {
		for !l.stage.resign() {
			switch b, last := l.stage.take(); {
			case b != nil:
				l.stage.finish(b, l.commit(b))
			case last:
				return
			case l.stage.takeRotation():
				l.rotateDone()
			}
		}
	}
}

// commitOwn commits the open batch on the goroutine of an append that became the committer.
func (l *Log) commitOwn() {
	b, _ := l.stage.take()
	err := errCommitPanicked
	defer func() { // the caller may recover from a panic, and other appends must not hang then
		if err == errCommitPanicked {
			err = l.latch(err)
		}
		l.stage.finish(b, err)
		if !l.stage.resign() {
			workers.Wake(l.signals.committer)
		}
	}()
	err = l.commit(b)
}

var errCommitPanicked = errors.New("a group commit panicked")

// commit writes a batch, with one write per segment that it spans. A batch that would use the disk reserve
// is rejected as a whole. After an error, the earlier writes remain durable.
func (l *Log) commit(b *batch) error {
	space := int64(len(b.buf)) * writesPerRecord
	if err := l.takeSpace(space); err != nil {
		return err
	}
	defer l.noteWritten(space)
	rest, entries := b.buf, b.entries
	for len(rest) > 0 {
		if err := l.Failed(); err != nil {
			return err
		}
		run, count := l.fit(rest)
		if count == 0 {
			if err := l.roll(); err != nil {
				return fmt.Errorf("ingress WAL: %w", err)
			}
			continue
		}
		first := l.next.Load()
		if err := l.write(run, first, count); err != nil {
			return err
		}
		b.durable += count
		if l.opt.OnDurable != nil {
			l.opt.OnDurable(first, entries[:count:count])
		}
		rest, entries = rest[len(run):], entries[count:]
	}
	return nil
}

// fit returns the leading frames of staged that fit into the active segment. An empty segment takes at
// least one frame.
func (l *Log) fit(staged []byte) (run []byte, count int) {
	if l.tail.seg == nil {
		return nil, 0
	}
	room := l.opt.SegmentBytes - l.tail.pos
	end := 0
	for end < len(staged) {
		n := frameHeaderSize + bodyLength(staged[end:])
		if int64(end+n) > room && (count > 0 || l.tail.pos > 0) {
			break
		}
		end += n
		count++
	}
	return staged[:end], count
}

// write seals, writes and syncs one run of frames and makes it readable. A failure here fails the log
// permanently.
func (l *Log) write(run []byte, first uint64, count int) error {
	t := &l.tail
	for at, i := 0, 0; at < len(run); i++ {
		n := frameHeaderSize + bodyLength(run[at:])
		sealFrame(run[at:], t.seg.salt, first+uint64(i), group{number: t.group, more: i < count-1})
		t.seg.addMark(first+uint64(i), t.pos+int64(at), false)
		at += n
	}
	end := t.pos + int64(len(run))
	if err := l.zeroAhead(end); err != nil {
		return l.latch(err)
	}
	if _, err := t.file.WriteAt(run, t.pos); err != nil {
		return l.latch(err)
	}
	if err := t.file.Sync(); err != nil {
		return l.latch(err)
	}
	t.pos = end
	t.group = (t.group + 1) & groupMask
	t.seg.end.Store(end)
	l.next.Store(first + uint64(count))
	return nil
}

// zeroAhead makes sure that a group ending at end is followed by zeros. It writes at least a frame
// header's length, which is how recovery recognises the end. It writes whole blocks, starting with the one
// in which the group ends, because a partial write makes the kernel read the rest of the block, which
// fails on a bad sector. At the end of the file it zeroes up to the next zeroStep. A failure there is not
// an error: the segment then grows with its data, and the following sync shows whether the data is safe.
func (l *Log) zeroAhead(end int64) error {
	t := &l.tail
	if end+frameHeaderSize <= t.ready {
		return nil
	}
	size := t.seg.size.Load()
	from := max(t.ready, end/blockBytes*blockBytes)
	to := ((end+frameHeaderSize-1)/blockBytes + 1) * blockBytes
	switch {
	case from < size: // the file was used before
		to = min(to, size)
	case t.growing:
		to = from
	default:
		to = max(to, min((end/zeroStep+1)*zeroStep, l.opt.SegmentBytes))
	}
	if _, err := t.file.WriteAt(l.zeros[:to-from], from); err != nil {
		if from < size {
			return err
		}
		t.growing, to = true, from
	}
	t.ready = max(to, end)
	t.seg.size.Store(max(size, t.ready))
	return nil
}

// roll starts a new active segment. It releases the old one first: once the successor's file may exist,
// recovery would ignore anything appended to the old one. After a failure there is no active segment, and
// the next append tries again.
func (l *Log) roll() error {
	if err := l.releaseActive(); err != nil { // all of it was synced
		l.opt.Logger.Warn("ingress WAL: closing a full segment", "dir", l.opt.Dir, "err", err)
	}
	t, err := l.create(l.next.Load())
	if err != nil {
		return fmt.Errorf("start a segment at seq %d: %w", l.next.Load(), err)
	}
	l.catalog.push(t.seg, t.file)
	l.tail = t
	workers.Wake(l.signals.maintenance)
	return nil
}

// releaseActive closes the active segment to appends.
func (l *Log) releaseActive() error {
	s := l.tail.seg
	l.tail = tail{}
	if s == nil {
		return nil
	}
	return l.catalog.detach(s)
}

// rotateDone replaces an active segment whose records are all done, so that it can be retired. A failure
// is harmless: the next append or checkpoint move tries again.
func (l *Log) rotateDone() {
	if l.Failed() != nil || l.tail.seg != nil && l.tail.pos <= rotateBytes || l.Checkpoint() != l.next.Load() {
		return
	}
	if err := l.roll(); err != nil {
		l.opt.Logger.Warn("ingress WAL: rotation of a dispatched segment failed", "dir", l.opt.Dir, "err", err)
	}
}
