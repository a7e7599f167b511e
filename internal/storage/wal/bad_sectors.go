package wal

import (
	"fmt"
	"io"

	"github.com/narad-mq/narad/internal/storage/disk"
)

const (
	// readErrorsMax bounds the failed reads in one segment, each of which may take seconds. After the last
	// one, the rest of the segment counts as unreadable.
	readErrorsMax = 64
	// singleSectorProbes is how many consecutive bad sectors are probed one by one before the stride
	// grows.
	singleSectorProbes = 4
	sectorBytes        = 4 << 10 // the usual size of a bad sector
	sectorPart         = 512     // some disks can read parts of one
)

// sectors reads a segment file around bad sectors, which read as zeros and are recorded. If no part of the
// file can be read, the problem is not bad sectors, and the error is returned.
type sectors struct {
	src           io.ReaderAt
	size          int64 // of the file
	badRanges     []badRange
	tries         int  // failed reads
	anyReadable   bool // some read succeeded
	allUnreadable bool // every probe of the file failed
}

// badRange is an unreadable byte range of a file.
type badRange struct {
	from, to int64
	err      error
}

// ReadAt implements io.ReaderAt.
func (s *sectors) ReadAt(b []byte, off int64) (n int, err error) {
	for n < len(b) && err == nil {
		pos := off + int64(n)
		to, known := s.stretch(pos, off+int64(len(b)))
		part := b[n : to-off]
		got := len(part)
		if known {
			clear(part)
		} else {
			got, err = s.src.ReadAt(part, pos)
			s.anyReadable = s.anyReadable || got > 0
		}
		n += got
		if pos += int64(got); disk.IsMediumError(err) && s.readableElsewhere() {
			s.badRanges = append(s.badRanges, badRange{pos, s.readable(pos), fmt.Errorf("position %d: %w", pos, err)})
			err = nil
		}
	}
	return n, err
}

// readableElsewhere reports whether any other part of the file can be read.
func (s *sectors) readableElsewhere() bool {
	if !s.anyReadable && !s.allUnreadable {
		s.allUnreadable = s.unreadableAt(0, sectorBytes) && s.unreadableAt((s.size-1)/sectorBytes*sectorBytes, sectorBytes)
		s.anyReadable = !s.allUnreadable
	}
	return s.anyReadable
}

// unreadableAt reports whether reading n bytes at pos fails with a medium error. n is at most a sector.
func (s *sectors) unreadableAt(pos int64, n int) bool {
	if pos >= s.size {
		return false
	}
	if s.tries == readErrorsMax {
		return true
	}
	var b [sectorBytes]byte
	if _, err := s.src.ReadAt(b[:n], pos); !disk.IsMediumError(err) {
		return false
	}
	s.tries++
	return true
}

// readable returns the end of the unreadable range that contains pos. It probes in growing strides and
// then bisects backwards.
func (s *sectors) readable(pos int64) int64 {
	bad, stride := pos/sectorBytes, int64(1)
	for n := 1; s.unreadableAt((bad+stride)*sectorBytes, sectorBytes); n++ {
		if bad += stride; n >= singleSectorProbes {
			stride *= 4
		}
	}
	good := bad + stride
	for bad+1 < good {
		if mid := (bad + good) / 2; s.unreadableAt(mid*sectorBytes, sectorBytes) {
			bad = mid
		} else {
			good = mid
		}
	}
	end := good * sectorBytes
	for end-sectorPart > pos && !s.unreadableAt(end-sectorPart, sectorPart) {
		end -= sectorPart
	}
	return end
}

// stretch returns how far, up to end, the bytes from pos on are either all known to be unreadable (known
// is true) or all not.
func (s *sectors) stretch(pos, end int64) (to int64, known bool) {
	for _, r := range s.badRanges {
		if r.from <= pos && pos < r.to {
			return min(end, r.to), true
		}
		if r.from > pos {
			end = min(end, r.from)
		}
	}
	return end, false
}

// readErrorIn returns the recorded I/O error for the bytes [from, to), or nil if there is none.
func (s *sectors) readErrorIn(from, to int64) error {
	for _, r := range s.badRanges {
		if r.from < to && from < r.to {
			return r.err
		}
	}
	return nil
}
