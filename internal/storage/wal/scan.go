package wal

import (
	"errors"
	"fmt"
	"log/slog"

	"github.com/narad-mq/narad/internal/storage/disk"
)

var (
	errMisplaced = errors.New("a valid frame is at a position where none was written")
	errOverlap   = errors.New("the frame of the next segment's first seq is here too")
)

// endless is the value of until for the newest segment.
const endless = ^uint64(0)

// scan checks one segment file. Its rules are the decision table of the package
// comment.
type scan struct {
	frames
	seg       *segment
	checkBody func([]byte) error // see CheckFormat; may be nil

	done   uint64 // records below are done: damage to them is ignored
	synced uint64 // records below were synced: what is bad there is damaged, not torn
	until  uint64 // base of the next segment, or endless
	holes  []hole
	torn   int // frames from the torn one on; 0 = the end is intact
}

// hole is a run of damaged records that are not done.
type hole struct {
	from, to uint64 // seqs: the first of them, and the first after them
	pos      int64  // where the damage begins
	reason   error
}

// sealed checks a segment that has a successor. Every frame below seq until must be present, valid or
// damaged. Bytes after the last frame are ignored, unless they are a frame that the next segment also has.
func (s *scan) sealed() error {
	at, err := s.walk()
	if err != nil {
		return err
	}
	if at.next < s.until {
		return corrupt(s.seg.path, at.end, fmt.Errorf("expected seq %d, but the next segment starts at %d", at.next, s.until))
	}
	f, _, bad, err := s.whole(at.end)
	if err == nil && bad == nil && f.seq == s.until {
		err = corrupt(s.seg.path, at.end, errOverlap)
	}
	return err
}

// newest checks the last segment and finds its end.
func (s *scan) newest(log *slog.Logger) (lastSegment, error) {
	at, err := s.walk()
	if err == nil && s.torn > 0 {
		log.Warn("ingress WAL: a torn group commit was cut off", "file", s.seg.path, "position", at.end, "next_seq", at.next, "frames_behind", s.torn-1)
	}
	return at.lastSegment, err
}

// scanProgress is how far the walk got, and the group number expected of the next frame.
type scanProgress struct {
	lastSegment
	expect uint16
}

// walk scans the frames from the start of the segment up to seq until or the end, skipping damaged ones.
func (s *scan) walk() (at scanProgress, err error) {
	at.next = s.seg.base
	for whole := true; at.next < s.until; { // whole: the last frame ended its group
		f, b, bad, err := s.whole(at.end)
		if err != nil {
			return at, err
		}
		if bad == nil && (f.seq != at.next || f.group.number != at.expect) {
			bad = fmt.Errorf("%w: seq %d of group %d, want %d and %d", errMisplaced, f.seq, f.group.number, at.next, at.expect)
		}
		if bad != nil {
			if on, err := s.skipDamage(&at, bad); !on || err != nil {
				return at, err
			}
			whole = true
			continue
		}
		if s.checkBody != nil && f.seq >= s.done {
			if err := s.checkBody(b[frameHeaderSize:f.size()]); err != nil {
				return at, err
			}
		}
		if whole {
			at.group = at.end
		}
		whole = !f.group.more
		s.seg.addMark(f.seq, at.end, false)
		at.next++
		at.end += int64(f.size())
		at.expect = f.group.following()
		s.seg.end.Store(at.end)
	}
	return at, nil
}

// skipDamage classifies the bad frame at at.end. If the frame is damaged, at moves to the next frame. If
// it may be the remains of a write that was never synced, the log ends there.
//
// Only one group is unsynced at a time, and each frame names its group. So the end is torn if every later
// frame belongs to the bad frame's group. A frame of another group proves that the bad frame's group was
// synced. An unreadable sector is never a torn write.
func (s *scan) skipDamage(at *scanProgress, bad error) (on bool, err error) {
	if errors.Is(bad, errMisplaced) && at.next >= s.done {
		return false, corrupt(s.seg.path, at.end, bad)
	}
	var first, last foundFrame // of the bad frame's group
	same := 0
	for pos := at.end + 1; ; {
		f, err := s.search(pos)
		if err != nil {
			return false, err
		}
		if f.pos < 0 {
			return false, s.end(at, bad, same)
		}
		pos = f.end()
		if f.seq <= at.next && at.next >= s.done {
			return false, corrupt(s.seg.path, at.end, fmt.Errorf("%w (seq %d at position %d): %w", errMisplaced, f.seq, f.pos, bad))
		}
		if f.seq <= at.next || f.seq >= s.until {
			continue
		}
		if same++; same == 1 {
			first = f
		}
		if at.next < s.synced || f.group.number != at.expect || disk.IsMediumError(bad) {
			s.synced = max(s.synced, last.seq) // the next bad frame of that group needs no other proof
			s.recordHole(at, first.seq, bad)
			s.seg.addMark(first.seq, first.pos, true)
			*at = scanProgress{lastSegment{next: first.seq, end: first.pos, group: first.pos}, first.group.number}
			s.seg.end.Store(at.end)
			return true, nil
		}
		last = f
	}
}

// end classifies a bad frame that has no later frame to continue at. Every write is followed by zeros, so
// zeros mean that nothing was written here, and at is unchanged. Other bytes are a torn write, or damage
// if their records are known to have been synced. Unreadable sectors may hold any number of records.
func (s *scan) end(at *scanProgress, bad error, same int) error {
	b, err := s.view.at(&s.sectors, at.end, frameHeaderSize, s.limit)
	if err != nil {
		return err
	}
	refused := s.readErrorIn(at.end, s.size)
	switch {
	case same == 0 && zeros(b) && !disk.IsMediumError(bad):
	case s.until == endless && refused != nil:
		return fmt.Errorf("%s: seq %d and others may have been accepted and cannot be read: %w", s.seg.path, at.next, refused)
	case at.next >= s.synced:
		s.torn = 1 + same
	default:
		s.recordHole(at, s.synced, bad)
		at.next = s.synced
		s.seg.end.Store(s.size) // its bytes are part of the log
	}
	return nil
}

// recordHole records that the records from at up to seq to are damaged. An I/O error is not recorded as
// damage, because a later read may succeed.
func (s *scan) recordHole(at *scanProgress, to uint64, bad error) {
	if to > s.done && !disk.IsMediumError(bad) {
		s.holes = append(s.holes, hole{max(at.next, s.done), to, at.end, bad})
	}
}

// zeros reports whether b holds nothing but zeros.
func zeros(b []byte) bool {
	for _, c := range b {
		if c != 0 {
			return false
		}
	}
	return true
}
