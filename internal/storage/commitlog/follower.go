package commitlog

import (
	"errors"
	"fmt"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// ErrEndMismatch means that the log does not end where the caller expected. The log is unchanged.
var ErrEndMismatch = errors.New("log does not end at the expected position")

// Take appends a chunk that another replica read with Frames, durably and byte for byte, provided that the
// log ends at at. Readers do not see the records until Advance. The chunk is fully validated: an invalid
// one returns model.ErrInvalid and changes nothing. Other failures are as for Append. The returned Place
// is the current log end, even on error.
func (l *Log) Take(at LogEnd, c Chunk) (LogEnd, error) {
	l.write.Lock()
	defer l.write.Unlock()
	err := l.take(at, c)
	return l.LogEnd(), err
}

func (l *Log) take(at LogEnd, c Chunk) error {
	if err := l.at(at); err != nil {
		return err
	}
	if len(c.Frames) == 0 {
		return l.takeGap(at.End, c.Next)
	}
	h, err := c.segment(l.opt.Incarnation, l.opt.Partition)
	if err != nil {
		return fmt.Errorf("chunk for %s: %w", l.opt.Dir, err)
	}
	id := h.identity()
	first, _, err := checkFrames(c, id, max(at.End, h.base))
	if err != nil {
		return fmt.Errorf("chunk for %s: %w", l.opt.Dir, err)
	}
	if l.tail.end == 0 && h.base != l.activeBase() {
		// The log was about to continue in a segment that no replica ever wrote to.
		if err := l.truncateTo(at); err != nil {
			return err
		}
	}
	active := l.activeBase()
	switch {
	case l.tail.end > 0 && h.salt == l.tail.id.salt:
		if id.seed != l.tail.id.seed || first.epoch < l.tail.epoch {
			return fmt.Errorf("%w: frame of epoch %d in segment %d of topic incarnation %q, after epoch %d in segment %d of %q in %s",
				model.ErrInvalid, first.epoch, h.base, h.incarnation, l.tail.epoch, active, l.tail.id.incarnation, l.opt.Dir)
		}
	case l.tail.end == 0 && h.base == active:
	case l.tail.end == 0 && h.base < at.End && l.oldest.Load() == active:
		if err := l.rebase(h.base); err != nil {
			return err
		}
	case h.base < at.End:
		return fmt.Errorf("%w: new segment at offset %d, before the end %d of %s", model.ErrInvalid, h.base, at.End, l.opt.Dir)
	default:
		l.roll(h.base)
	}
	return l.store(c, id)
}

// rebase lets an empty log continue in a segment whose base is below the log end. The leader can have such
// a segment if retention ran differently there. The offsets in between become a gap.
func (l *Log) rebase(base int64) error {
	l.tail.surplus = []int64{l.activeBase()}
	if err := l.removeSurplus(false); err != nil {
		l.poison(err)
		return l.tail.poison
	}
	l.mu.Lock()
	forgotten := l.forget(l.view.segs)
	l.view.segs = []segment{{base: base, idx: newIndex(base)}}
	l.view.active().idx.skip(l.next.Load())
	l.oldest.Store(base)
	l.mu.Unlock()
	l.tail.fileDurable = false
	return forgotten()
}

// store appends validated frames to the active segment, preceded by the segment header if they are its
// first.
func (l *Log) store(c Chunk, id identity) error {
	buf := c.Frames
	if l.tail.end == 0 {
		b := l.opt.Cache.buffers.write()
		defer l.opt.Cache.buffers.putWrite(b)
		*b = append(append((*b)[:0], c.Header[:]...), c.Frames...)
		buf, l.tail.id = *b, id
	}
	if err := l.persist(buf, nil); err != nil {
		return fmt.Errorf("take into %s up to offset %d: %w", l.opt.Dir, c.Next, err)
	}
	l.publish(buf, nil)
	l.tail.taken = true
	return nil
}

// at returns an error unless the log is writable and ends at p.
func (l *Log) at(p LogEnd) error {
	if err := l.writable(); err != nil {
		return err
	}
	if now := l.LogEnd(); now != p {
		return fmt.Errorf("%w: %s is at offset %d of segment %016x, not at %d of %016x", ErrEndMismatch, l.opt.Dir, now.End, now.Salt, p.End, p.Salt)
	}
	return nil
}

// takeGap skips offsets that the sending replica has lost. The gap is not recorded on disk until records
// follow it.
func (l *Log) takeGap(end, next int64) error {
	if next < end || next > offsetMax {
		return fmt.Errorf("%w: gap up to offset %d past the end %d of %s", model.ErrInvalid, next, end, l.opt.Dir)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if a := l.view.active(); a.idx == nil {
		a.idx = newIndex(a.base)
	}
	if next > end {
		l.view.active().idx.skip(next)
		l.next.Store(next)
	}
	return nil
}

// Check validates a chunk that should continue a partition at offset from, and counts its records. It
// makes those checks of Take that do not depend on the state of a log.
func (c Chunk) Check(inc model.Incarnation, partition int, from int64) (records int64, err error) {
	if len(c.Frames) == 0 {
		return 0, nil
	}
	h, err := c.segment(inc, partition)
	if err == nil {
		_, records, err = checkFrames(c, h.identity(), max(from, h.base))
	}
	return records, err
}

// segment returns the chunk's segment header, or an error if the chunk belongs to another partition.
func (c Chunk) segment(inc model.Incarnation, partition int) (segmentHeader, error) {
	h, version := parseSegmentHeader(c.Header[:])
	if err := segmentFormatError(c.Header[:], h.base); err != nil {
		return h, fmt.Errorf("%w: %w", model.ErrInvalid, err)
	}
	if version != segmentVersion || h.salt == 0 || h.incarnation.Differs(inc) || h.partition != partition {
		return h, fmt.Errorf("%w: frames of partition %d of topic incarnation %q, version %q", model.ErrInvalid, h.partition, h.incarnation, version)
	}
	return h, nil
}

// checkFrames makes the same checks on a chunk's frames as recovery would. No frame may begin below offset
// from. It returns the first frame header and the total number of records.
func checkFrames(c Chunk, id identity, from int64) (first frameHeader, records int64, err error) {
	last := frameHeader{base: from}
	for b := c.Frames; len(b) > 0; {
		h, ok := parseFrameHeader(b, id)
		switch {
		case !ok:
			return first, 0, fmt.Errorf("%w: no frame of segment %016x after offset %d", model.ErrInvalid, id.salt, last.end())
		case h.size() > int64(len(b)):
			return first, 0, fmt.Errorf("%w: frame at offset %d takes %d bytes, %d are left", model.ErrInvalid, h.base, h.size(), len(b))
		case disk.CRC32C(0, b[frameHeaderSize:h.size()]) != h.sum:
			return first, 0, fmt.Errorf("%w: frame at offset %d is damaged", model.ErrInvalid, h.base)
		case h.formatError() != nil:
			return first, 0, fmt.Errorf("%w: frame at offset %d: %w", model.ErrInvalid, h.base, h.formatError())
		case h.base < last.end() || h.end() > offsetMax || h.epoch < last.epoch:
			return first, 0, fmt.Errorf("%w: frame at offset %d of epoch %d after offset %d of epoch %d", model.ErrInvalid, h.base, h.epoch, last.end(), last.epoch)
		}
		if first.count == 0 {
			first = h
		}
		last, b, records = h, b[h.size():], records+int64(h.count)
	}
	if c.Next != last.end() {
		return first, 0, fmt.Errorf("%w: chunk says it ends at offset %d, its frames at %d", model.ErrInvalid, c.Next, last.end())
	}
	return first, records, nil
}
