package wal

import (
	"fmt"
	"io"

	"github.com/narad-mq/narad/internal/storage/disk"
)

const (
	// refusedMax bounds the reads of one segment that are tried in vain, each of which may take
	// the disk seconds. What lies behind the last is passed over with it.
	refusedMax = 64
	// refusedSingles is how many refused sectors in a row are found one by one; from there on
	// the end of the stretch is searched for.
	refusedSingles = 4
	sectorBytes    = 4 << 10 // what a disk refuses, as a rule
	sectorPart     = 512     // but some give parts of it
)

// sectors reads a segment's file past what the disk refuses, which reads as zeros and is noted.
// A disk that gives nothing at all has another trouble than bad sectors: that stays an error.
type sectors struct {
	src     io.ReaderAt
	size    int64 // of the file
	refused []refusal
	tries   int  // reads in vain
	gives   bool // the disk gave something
	silent  bool // it gave nothing anywhere when last asked
}

// refusal is a stretch of a file that the disk does not give.
type refusal struct {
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
			s.gives = s.gives || got > 0
		}
		n += got
		if pos += int64(got); disk.IsMediumError(err) && s.elsewhere() {
			s.refused = append(s.refused, refusal{pos, s.readable(pos), fmt.Errorf("position %d: %w", pos, err)})
			err = nil
		}
	}
	return n, err
}

// elsewhere reports whether the disk gives any other part of the file.
func (s *sectors) elsewhere() bool {
	if !s.gives && !s.silent {
		s.silent = s.refuses(0, sectorBytes) && s.refuses((s.size-1)/sectorBytes*sectorBytes, sectorBytes)
		s.gives = !s.silent
	}
	return s.gives
}

// refuses reports whether the disk refuses any of n bytes at pos, at most a sector.
func (s *sectors) refuses(pos int64, n int) bool {
	if pos >= s.size {
		return false
	}
	if s.tries == refusedMax {
		return true
	}
	var b [sectorBytes]byte
	if _, err := s.src.ReadAt(b[:n], pos); !disk.IsMediumError(err) {
		return false
	}
	s.tries++
	return true
}

// readable is where the refused stretch ends that pos is of: it goes on in strides that grow,
// and comes back by halves.
func (s *sectors) readable(pos int64) int64 {
	bad, stride := pos/sectorBytes, int64(1)
	for n := 1; s.refuses((bad+stride)*sectorBytes, sectorBytes); n++ {
		if bad += stride; n >= refusedSingles {
			stride *= 4
		}
	}
	good := bad + stride
	for bad+1 < good {
		if mid := (bad + good) / 2; s.refuses(mid*sectorBytes, sectorBytes) {
			bad = mid
		} else {
			good = mid
		}
	}
	end := good * sectorBytes
	for end-sectorPart > pos && !s.refuses(end-sectorPart, sectorPart) {
		end -= sectorPart
	}
	return end
}

// stretch is how far the bytes from pos on are all known to be refused, or all not; at most to end.
func (s *sectors) stretch(pos, end int64) (to int64, known bool) {
	for _, r := range s.refused {
		if r.from <= pos && pos < r.to {
			return min(end, r.to), true
		}
		if r.from > pos {
			end = min(end, r.from)
		}
	}
	return end, false
}

// refusedIn is what the disk said about the bytes [from, to); nil if it gave them.
func (s *sectors) refusedIn(from, to int64) error {
	for _, r := range s.refused {
		if r.from < to && from < r.to {
			return r.err
		}
	}
	return nil
}
