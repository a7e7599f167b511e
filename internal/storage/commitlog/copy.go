package commitlog

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
)

// Place says how far a log has come. A salt stands for one writer, so two logs at the same place
// hold the same records, on whichever nodes they are.
type Place struct {
	Salt uint64 // of the newest segment that has records; 0 = there is none
	End  int64  // offset of the next record
}

// SegmentID names a segment that has records, and the offset at which the next one begins, or the log ends.
type SegmentID struct {
	Base int64
	Salt uint64
	End  int64
}

// Chunk is a part of one segment on its way to another node.
type Chunk struct {
	Header [segmentHeaderSize]byte // of the segment; zero when there are no frames
	Frames []byte                  // whole, as they are on the disk
	Next   int64                   // offset behind them
	Lost   bool                    // records before them are damaged or unreadable here; not sent
}

// Place is where the log is. It waits for no disk.
func (l *Log) Place() Place {
	l.mu.Lock()
	defer l.mu.Unlock()
	return Place{l.view.salt, l.next.Load()}
}

// Held is End, or where the offsets at the end begin whose records are missing. It waits for no disk.
func (l *Log) Held() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	end := l.next.Load()
	if x := l.view.active().idx; x != nil {
		for _, d := range slices.Backward(x.damage) {
			if d.next == end && d.pos == d.nextPos {
				end = d.from
			}
		}
	}
	return end
}

// Segments lists the newest segments that have records, at most limit, newest first. One that
// has lost its salt is left out.
func (l *Log) Segments(limit int) ([]SegmentID, error) {
	l.mu.Lock()
	var ids []SegmentID
	end := l.next.Load()
	for i := len(l.view.segs) - 1; i >= 0 && len(ids) < limit; i-- {
		s := &l.view.segs[i]
		if s.size == 0 {
			continue
		}
		id := SegmentID{Base: s.base, End: end}
		if s.idx != nil {
			id.Salt = s.idx.id.salt
		}
		ids, end = append(ids, id), s.base
	}
	l.mu.Unlock()
	for i := range ids {
		if ids[i].Salt != 0 {
			continue
		}
		var err error
		if ids[i].Salt, err = l.readSalt(ids[i].Base); err != nil {
			return nil, fmt.Errorf("read salt of %s: %w", l.segmentPath(ids[i].Base), err)
		}
	}
	return slices.DeleteFunc(ids, func(id SegmentID) bool { return id.Salt == 0 }), nil
}

// readSalt reads a segment's salt from its header or, if that is damaged, from its first good
// frame; 0 when nothing tells.
func (l *Log) readSalt(base int64) (uint64, error) {
	f, err := l.opt.FS.Open(l.segmentPath(base), os.O_RDONLY)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	defer f.Close()
	id, err := l.identify(f, base)
	if errors.Is(err, errForeign) {
		return 0, nil
	}
	if err != nil || id.salt != 0 {
		return id.salt, err
	}
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	buf := l.opt.Cache.buffers.window()
	defer l.opt.Cache.buffers.windows.Put(buf)
	h, _, _, err := newWalk(newWindow(f, info.Size, readAheadBytes, *buf), newIndex(base).begin(), id).step()
	return h.salt, err
}

// Common finds the newest place that two logs have in common, from what Segments says of them.
func Common(a, b []SegmentID) (Place, bool) {
	for len(a) > 0 && len(b) > 0 {
		switch x, y := a[0], b[0]; {
		case x.Base == y.Base && x.Salt == y.Salt:
			return Place{x.Salt, min(x.End, y.End)}, true
		case x.Base >= y.Base:
			a = a[1:]
		default:
			b = b[1:]
		}
	}
	return Place{}, false
}

// Frames reads what another node needs to go on at offset from: frames of one segment, committed
// or not, at least one and no more than most bytes of several. Damaged and unreadable stretches are passed
// over, so that the copy has the same gap; when nothing follows them, there are no frames and
// Next is the end. The frames are put in the memory of buf when it is large enough.
//
// Errors: ErrPastEnd when from is the end, *model.AgedOutError, model.ErrLogClosed,
// model.ErrInvalid when no frame begins at from, and those of the disk.
func (l *Log) Frames(buf []byte, from int64, most int) (Chunk, error) {
	return l.FramesBefore(buf, from, offsetMax, most)
}

// FramesBefore is Frames of the log as it was when it ended at until.
func (l *Log) FramesBefore(buf []byte, from, until int64, most int) (Chunk, error) {
	c, err := l.framesAround(buf, from, until, most)
	if first := c.First(); err == nil && first < from {
		return Chunk{}, fmt.Errorf("%w: offset %d of %s lies within the frame at %d", model.ErrInvalid, from, l.opt.Dir, first)
	}
	return c, err
}

// framesAround is FramesBefore for an offset anywhere in a frame.
func (l *Log) framesAround(buf []byte, from, until int64, most int) (Chunk, error) {
	for at := from; ; {
		end := min(l.next.Load(), until)
		if at > from && (at == end || at > until) {
			return Chunk{Next: end, Lost: true}, nil
		}
		if err := l.readable(at, end); err != nil {
			return Chunk{}, err
		}
		c, err := l.frames(buf, at, until, most)
		var lost *DamageError
		var refused *ReadError
		switch {
		case errors.As(err, &lost):
			at = lost.Next
		case errors.As(err, &refused) && refused.Unreadable() && l.readable(at, end) == nil:
			at = refused.Next
		case err != nil:
			return Chunk{}, l.readFailed(at, end, err)
		default:
			c.Lost = at > from
			return c, nil
		}
	}
}

func (l *Log) frames(buf []byte, from, until int64, most int) (Chunk, error) {
	p, err := l.plan(from)
	if err != nil {
		return Chunk{}, err
	}
	defer l.release(p.file)
	n := int(max(min(int64(most), p.limit-p.start.pos), sectorBytes))
	buf = slices.Grow(buf[:0], n)[:n]
	k, first, err := l.seek(p, from, newWindow(p.file.f, p.limit, n, buf))
	if err != nil {
		return Chunk{}, err
	}
	last := first
	for {
		next, ok, err := k.follow(last, min(p.end, until), math.MaxInt64, math.MaxInt64)
		if err != nil {
			return Chunk{}, err
		}
		if !ok || next.at+next.size()-first.at > int64(most) {
			break
		}
		last = next
	}
	l.learn(p, k.found)
	c := Chunk{Header: k.found.id.encode(), Next: last.end()}
	if size := last.at + last.size() - first.at; size <= int64(n) {
		c.Frames, err = k.w.at(first.at, int(size))
	} else {
		c.Frames, err = k.w.frame(first.at, first.frameHeader)
	}
	return c, err
}
