package wal

import (
	"fmt"
	"io"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/workers"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// Reader reads durable records in seq order from the files. It keeps no segment
// from being retired. It is not safe for concurrent use; a log may have many.
type Reader struct {
	log *Log
	seq uint64 // next to be returned

	src source // the segment being read; src.seg is nil before the first read
	in  frames // of it
	at  uint64 // no frame of a lower seq is at or after pos
	pos int64
	gap gap
}

// gap describes the damage that Next found in place of the requested record.
type gap struct {
	past     uint64 // the first seq after the damage; 0 = not searched for
	from, to int64  // the bytes that are bad
}

// source reads one segment, and checks on every read that it is still part of the log.
type source struct {
	log *Log
	seg *segment
}

// ReadAt implements io.ReaderAt.
func (s *source) ReadAt(b []byte, off int64) (int, error) {
	f, ok := s.log.catalog.pin(s.seg)
	if !ok {
		return 0, ErrCompacted
	}
	n, err := f.ReadAt(b, off)
	if s.log.catalog.unpin(s.seg) {
		workers.Wake(s.log.signals.maintenance)
	}
	return n, err
}

// NewReader returns a reader that starts at seq from. It opens nothing yet.
func (l *Log) NewReader(from uint64) *Reader {
	r := &Reader{log: l, seq: from, src: source{log: l}}
	r.in.src = &r.src
	return r
}

// Seq is the seq the next call of Next returns.
func (r *Reader) Seq() uint64 { return r.seq }

// Seek makes seq the next one to be returned, in either direction. It does no I/O;
// the next read gets there over frame headers, from the nearest indexed one.
func (r *Reader) Seek(seq uint64) { r.seq = seq }

// Past returns the seq at which to continue after a record that Next could not read.
func (r *Reader) Past() uint64 { return max(r.gap.past, r.seq+1) }

// Next returns the next durable record. The body is valid until the next call. At the durable end Next
// returns io.EOF, and may be called again once Log.Next has moved. ErrCompacted means that the record was
// done and its segment is gone; continue with Seek(Log.Checkpoint()). An error that matches
// model.ErrCorrupt names the file and position. After any error the reader's Seq is unchanged.
func (r *Reader) Next() (seq uint64, body []byte, err error) {
	next := r.log.next.Load()
	if r.seq >= next {
		return 0, nil, io.EOF
	}
	if r.gap != (gap{}) { // a transient misread must not stick
		r.gap = gap{}
		r.in.forget()
	}
	if err := r.locate(); err != nil {
		return 0, nil, err
	}
	for {
		var f frame
		var b []byte
		var bad error
		if r.at < r.seq {
			f, bad, err = r.in.header(r.pos)
		} else {
			f, b, bad, err = r.in.whole(r.pos)
		}
		if err != nil {
			return 0, nil, fmt.Errorf("position %d: %w", r.pos, err)
		}
		if f.seq != r.at {
			if err := r.skipDamage(next, bad); err != nil {
				return 0, nil, err
			}
			continue
		}
		end := r.pos + int64(f.size())
		if bad != nil {
			r.gap = gap{r.seq + 1, r.pos, end}
			return 0, nil, r.unreadable(bad)
		}
		r.at, r.pos = r.at+1, end
		if r.at > r.seq {
			r.seq++
			return r.at - 1, b[frameHeaderSize:], nil
		}
	}
}

// skipDamage moves from the bad bytes at r.pos to the next frame. It returns an error if the requested
// record is within the damage. next is the log end as loaded before the read.
func (r *Reader) skipDamage(next uint64, bad error) error {
	s := r.src.seg
	if until := s.until.Load(); until > 0 {
		next = min(next, until)
	}
	to := min(r.pos+windowMax, r.in.limit)
	for pos := r.pos + 1; ; {
		f, err := r.in.search(pos)
		if err != nil {
			return fmt.Errorf("position %d: %w", r.pos, err)
		}
		if f.pos >= 0 && f.seq <= r.at {
			pos = f.end()
			continue
		}
		if f.pos >= 0 && f.seq < next {
			next, to = f.seq, f.pos
			s.addMark(next, to, true)
		}
		break
	}
	if next > r.seq {
		r.gap = gap{next, r.pos, to}
		return r.unreadable(bad)
	}
	r.at, r.pos = next, to
	return nil
}

// unreadable is the error for a bad frame at pos.
func (r *Reader) unreadable(bad error) error {
	if disk.IsMediumError(bad) {
		return bad
	}
	if bad == nil {
		bad = errMisplaced
	}
	return corrupt(r.src.seg.path, r.pos, bad)
}

// locate attaches to the segment of r.seq and moves r.at and r.pos to the nearest known frame at or before
// it.
func (r *Reader) locate() error {
	if s := r.src.seg; s != nil && !s.holds(r.seq) {
		if err := r.detach(); err != nil {
			return err
		}
	}
	if r.src.seg == nil {
		if err := r.attach(); err != nil {
			return err
		}
	}
	s := r.src.seg
	r.in.limit, r.in.size = s.end.Load(), s.size.Load()
	if r.at != r.seq {
		if m := s.near(r.seq); m.seq > r.at || r.at > r.seq {
			r.at, r.pos = m.seq, m.pos
		}
	}
	return nil
}

func (r *Reader) attach() error {
	s := r.log.catalog.find(r.seq)
	if s == nil || s.unread {
		return fmt.Errorf("%w: seq %d", ErrCompacted, r.seq)
	}
	ok, err := r.log.catalog.attach(s)
	if err != nil {
		return err
	}
	if !ok {
		return fmt.Errorf("%w: seq %d", ErrCompacted, r.seq)
	}
	r.src.seg, r.in.salt, r.at, r.pos = s, s.salt, s.base, 0
	return nil
}

func (r *Reader) detach() error {
	s := r.src.seg
	r.src.seg = nil
	r.in.forget()
	if s == nil {
		return nil
	}
	return r.log.catalog.detach(s)
}

// Close releases the segment. The reader must not be used afterwards.
func (r *Reader) Close() error { return r.detach() }

// corrupt is the error for damage that must not be repaired by guessing.
func corrupt(file string, pos int64, reason error) error {
	return fmt.Errorf("%w frame: %s at position %d: %w", model.ErrCorrupt, file, pos, reason)
}
