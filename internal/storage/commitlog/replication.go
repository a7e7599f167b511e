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

// LogEnd identifies the end of a log. Each salt belongs to a single writer, so two logs with the same LogEnd
// hold the same records, on any nodes.
type LogEnd struct {
	Salt uint64 // of the newest segment that has records; 0 = there is none
	End  int64  // offset of the next record
}

// SegmentID identifies a non-empty segment. End is the base of the next segment, or the log end.
type SegmentID struct {
	Base int64
	Salt uint64
	End  int64
}

// Chunk is a part of one segment, as sent to another replica.
type Chunk struct {
	Header [segmentHeaderSize]byte // of the segment; zero when there are no frames
	Frames []byte                  // whole, as they are on the disk
	Next   int64                   // offset after the last frame
	Lost   bool                    // records before them are damaged or unreadable here; not sent
}

// LogEnd returns the current log end. It does no I/O.
func (l *Log) LogEnd() LogEnd {
	l.mu.Lock()
	defer l.mu.Unlock()
	return LogEnd{l.view.salt, l.next.Load()}
}

// Held returns End or, if the last records are missing, the first offset of that trailing gap. It does no
// I/O.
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

// Segments lists at most limit non-empty segments, newest first. It omits segments whose salt cannot be
// determined.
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

// readSalt reads a segment's salt from its header or, if that is damaged, from its first valid frame. It
// returns 0 if neither exists.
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

// Common returns the newest LogEnd that two logs share, given the results of their Segments methods.
func Common(a, b []SegmentID) (LogEnd, bool) {
	for len(a) > 0 && len(b) > 0 {
		switch x, y := a[0], b[0]; {
		case x.Base == y.Base && x.Salt == y.Salt:
			return LogEnd{x.Salt, min(x.End, y.End)}, true
		case x.Base >= y.Base:
			a = a[1:]
		default:
			b = b[1:]
		}
	}
	return LogEnd{}, false
}

// Frames reads the frames that a follower needs to continue at offset from. They come from one segment and
// may be uncommitted. It returns at least one frame, and several only up to a total of most bytes. Damaged
// and unreadable ranges are skipped, so the follower gets the same gap; if nothing follows them, the chunk
// has no frames and Next is the log end. buf is reused if it is large enough.
//
// Errors: ErrPastEnd when from is the log end, *model.AgedOutError, model.ErrLogClosed, model.ErrInvalid
// when from lies inside a frame, and I/O errors.
func (l *Log) Frames(buf []byte, from int64, most int) (Chunk, error) {
	return l.FramesBefore(buf, from, offsetMax, most)
}

// FramesBefore is like Frames, but treats until as the log end.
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
		var unreadable *ReadError
		switch {
		case errors.As(err, &lost):
			at = lost.Next
		case errors.As(err, &unreadable) && unreadable.Unreadable() && l.readable(at, end) == nil:
			at = unreadable.Next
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
	l.mergeIndex(p, k.found)
	c := Chunk{Header: k.found.id.encode(), Next: last.end()}
	if size := last.at + last.size() - first.at; size <= int64(n) {
		c.Frames, err = k.w.at(first.at, int(size))
	} else {
		c.Frames, err = k.w.frame(first.at, first.frameHeader)
	}
	return c, err
}
