package wal

import (
	"fmt"

	"github.com/narad-mq/narad/internal/storage/disk"
)

// zeroStep is the grid up to which zeros are written ahead of the tail, in bytes:
// one sync in many pays for the file's growth instead of each one. Measured, 256 KiB
// gives all of the gain for small groups and two thirds for 64 KiB ones; 4 MiB stalls
// a group for 10 ms. In a file that is used again a block is enough.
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

// commitLoop is the committer. It sleeps on its wake channel alone: a batch is
// staged before its token is sent, and after every token it takes batches until none
// is left, so none waits for a timer.
func (l *Log) commitLoop() {
	defer l.running.Done()
	for {
		b, last := l.stage.take()
		if b != nil {
			l.stage.finish(b, l.commit(b))
			continue
		}
		if l.signals.rotate.Swap(false) && !last {
			l.rotateDone()
			continue
		}
		if last {
			return
		}
		<-l.signals.committer
	}
}

// commit writes a batch, in one run if it fits the segment, else in one run per
// segment. What would touch the disk reserve is refused as a whole. On an error the runs
// before it are durable and stay.
func (l *Log) commit(b *batch) error {
	space := int64(len(b.buf)) * copies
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

// fit cuts off the frames that still fit the active segment; an empty segment takes
// at least one.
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

// write seals, writes and syncs one run of frames and makes it readable. A failure
// is final.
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

// zeroAhead writes zeros from the block on in which a group will end, if none are there: a
// frame's header of them at least, by which recovery knows the end, and whole blocks, for the
// system would read the rest of one that is written in part, which a bad sector does not
// survive. At the end of the file they go on to the next step. No room there is no failure:
// the segment then just grows with its data, and the sync that follows tells whether the
// data itself is safe.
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

// roll makes an empty segment the active one. The one before is given up first: once a
// successor may have its name, whatever went into the old one would be lost behind it.
// After a failure there is none, and the next append tries again.
func (l *Log) roll() error {
	if err := l.giveUp(); err != nil { // all of it was synced
		l.opt.Logger.Warn("ingress WAL: closing a full segment", "dir", l.opt.Dir, "err", err)
	}
	t, err := l.create(l.next.Load())
	if err != nil {
		return fmt.Errorf("start a segment at seq %d: %w", l.next.Load(), err)
	}
	l.catalog.push(t.seg, t.file)
	l.tail = t
	wake(l.signals.maintenance)
	return nil
}

// giveUp closes the active segment to appends.
func (l *Log) giveUp() error {
	s := l.tail.seg
	l.tail = tail{}
	if s == nil {
		return nil
	}
	return l.catalog.detach(s)
}

// rotateDone rolls away from an active segment whose records are all done, so that
// it can be retired. Nothing depends on it: the next append, or the next move of the
// checkpoint, tries again.
func (l *Log) rotateDone() {
	if l.Failed() != nil || l.tail.seg != nil && l.tail.pos <= rotateBytes || l.Checkpoint() != l.next.Load() {
		return
	}
	if err := l.roll(); err != nil {
		l.opt.Logger.Warn("ingress WAL: rotation of a dispatched segment failed", "dir", l.opt.Dir, "err", err)
	}
}
