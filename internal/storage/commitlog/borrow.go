package commitlog

import (
	"bytes"
	"errors"

	"github.com/narad-mq/narad/internal/base/model"
)

// Lender reads committed records from the other copies of a log: of all that they Lend for a range,
// the chunk that begins first. Beside it, an error that matches model.ErrNotEnoughReplicas says that a copy
// has yet to answer, and may have what lies before.
type Lender func(from, until int64) (Chunk, error)

// BorrowFrom has readers get from a lender what is damaged or unreadable here. The files stay as they are.
func (l *Log) BorrowFrom(lender Lender) { l.lender.Store(&lender) }

// Lend reads the first frames that hold any of the offsets from one to before another, for a log that
// has lost them; they may begin before. Without any, Next is until.
func (l *Log) Lend(from, until int64) (Chunk, error) {
	c, err := l.framesAround(nil, max(from, l.OldestOffset()), until, blockBytesMax)
	if errors.Is(err, ErrPastEnd) || err == nil && len(c.Frames) == 0 {
		return Chunk{Next: until}, nil
	}
	return c, err
}

// First is the offset of the chunk's first record, Next if there is none.
func (c Chunk) First() int64 {
	segment, _ := parseSegmentHeader(c.Header[:])
	if h, ok := parseFrameHeader(c.Frames, segment.identity()); ok {
		return h.base
	}
	return c.Next
}

// Salt is that of the chunk's segment.
func (c Chunk) Salt() uint64 {
	segment, _ := parseSegmentHeader(c.Header[:])
	return segment.salt
}

// loadOrBorrow is load for a reader below the high watermark end. The stretch that an error names ends
// where a copy has records again.
func (l *Log) loadOrBorrow(offset, end int64) ([]Stored, error) {
	recs, err := l.load(offset)
	if err == nil {
		return recs, nil
	}
	err = l.readFailed(offset, end, err)
	lender := l.lender.Load()
	if lender == nil {
		return nil, err
	}
	var until *int64
	if lost, ok := errors.AsType[*DamageError](err); ok {
		until = &lost.Next
	} else if refused, ok := errors.AsType[*ReadError](err); ok && refused.Unreadable() {
		until = &refused.Next
	} else {
		return nil, err
	}
	c, unheard := (*lender)(offset, *until)
	if c.First() <= offset {
		return l.loadChunk(c, offset, *until)
	}
	*until = min(*until, c.First())
	if unheard != nil && errors.Is(err, model.ErrDamaged) {
		err = &ReadError{Offset: offset, Next: *until, Err: unheard}
	}
	return nil, err
}

// loadChunk is load from borrowed frames, of no records from until on.
func (l *Log) loadChunk(c Chunk, offset, until int64) ([]Stored, error) {
	segment, _ := parseSegmentHeader(c.Header[:])
	buf := l.opt.Cache.buffers.window()
	defer l.opt.Cache.buffers.windows.Put(buf)
	k := newWalk(newWindow(bytes.NewReader(c.Frames), int64(len(c.Frames)), blockBytesMax, *buf), framePos{}, segment.identity())
	first, err := k.seek(offset, c.Next)
	if err != nil {
		return nil, l.readFailed(offset, until, err)
	}
	recs, err := l.decodeFrom(k, first, offset, until)
	if err != nil {
		return nil, l.readFailed(offset, until, err)
	}
	recs = recs[:min(int64(len(recs)), until-first.base)]
	l.mu.Lock()
	defer l.mu.Unlock()
	l.admit(blockOf(recs)) // they are committed: no cut concerns them
	return recs, nil
}
