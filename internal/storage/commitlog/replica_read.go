package commitlog

import (
	"bytes"
	"errors"

	"github.com/narad-mq/narad/internal/base/model"
)

// ReplicaReader reads committed records from the other replicas of a log. Of the chunks that their Lend methods
// return for the range, it returns the one that begins first. An error matching model.ErrNotEnoughReplicas
// may accompany the chunk: a replica has not responded yet and may have earlier records.
type ReplicaReader func(from, until int64) (Chunk, error)

// SetReplicaReader makes readers fetch locally damaged or unreadable records through lender. The local files are
// not repaired.
func (l *Log) SetReplicaReader(lender ReplicaReader) { l.lender.Store(&lender) }

// ReadForRepair reads the first frames that hold any offset in [from, until), for a replica that has lost those
// records. The frames may begin before from. If there are none, the chunk's Next is until.
func (l *Log) ReadForRepair(from, until int64) (Chunk, error) {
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

// Salt returns the salt of the chunk's segment.
func (c Chunk) Salt() uint64 {
	segment, _ := parseSegmentHeader(c.Header[:])
	return segment.salt
}

// loadOrReadReplica is load with a fallback to the other replicas, for a reader below the high watermark
// end. The range reported in an error ends at the first offset that another replica has.
func (l *Log) loadOrReadReplica(offset, end int64) ([]Stored, error) {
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
	} else if unreadable, ok := errors.AsType[*ReadError](err); ok && unreadable.Unreadable() {
		until = &unreadable.Next
	} else {
		return nil, err
	}
	c, replicaErr := (*lender)(offset, *until)
	if c.First() <= offset {
		return l.loadChunk(c, offset, *until)
	}
	*until = min(*until, c.First())
	if replicaErr != nil && errors.Is(err, model.ErrDamaged) {
		err = &ReadError{Offset: offset, Next: *until, Err: replicaErr}
	}
	return nil, err
}

// loadChunk is load for frames fetched from another replica. It returns only records below until.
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
	l.admit(blockOf(recs)) // they are committed: truncation cannot affect them
	return recs, nil
}
