package commitlog

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/narad-mq/narad/internal/storage/disk"
)

// Buffer sizes. A window holds any frame of several records whole.
const (
	windowBytes    = framePayloadMax + 128<<10
	readAheadBytes = 64 << 10 // read at once by a cold read
	bufferKeepMax  = 4 << 20  // a larger write buffer is not pooled
	sectorBytes    = 4 << 10  // the smallest range that a medium error affects
)

// buffers are the process's scratch buffers: none is pinned per log.
type buffers struct {
	windows sync.Pool // *[]byte of windowBytes
	writes  sync.Pool // *[]byte of any capacity up to bufferKeepMax
}

func (b *buffers) window() *[]byte {
	if p, ok := b.windows.Get().(*[]byte); ok {
		return p
	}
	s := make([]byte, windowBytes)
	return &s
}

func (b *buffers) write() *[]byte {
	if p, ok := b.writes.Get().(*[]byte); ok {
		return p
	}
	return new([]byte)
}

func (b *buffers) putWrite(p *[]byte) {
	if cap(*p) <= bufferKeepMax {
		*p = (*p)[:0]
		b.writes.Put(p)
	}
}

// window reads a segment through one borrowed buffer. Bytes at or past limit do
// not exist for it, so no length found in the file reaches past the file.
type window struct {
	f     io.ReaderAt
	limit int64
	ahead int // bytes to read at once when the buffer must be filled
	buf   []byte
	bad   int64 // file position that the last failed read came to
	pos   int64 // file position of buf[0]
	n     int   // valid bytes of buf
}

func newWindow(f io.ReaderAt, limit int64, ahead int, buf []byte) *window {
	return &window{f: f, limit: limit, ahead: ahead, buf: buf}
}

// at returns the n bytes at pos, or fewer at the limit or the end of the file. The
// result is valid until the next call; n must not exceed the buffer.
func (w *window) at(pos int64, n int) ([]byte, error) {
	if left := w.limit - pos; int64(n) > left {
		n = int(max(left, 0))
	}
	if pos < w.pos || pos+int64(n) > w.pos+int64(w.n) {
		if err := w.fill(pos, n); err != nil {
			return nil, err
		}
	}
	from := int(pos - w.pos)
	return w.buf[from:min(from+n, w.n)], nil
}

// holds reports whether the n bytes at pos are in the buffer and below the limit.
func (w *window) holds(pos, n int64) bool {
	return pos >= w.pos && pos+n <= min(w.pos+int64(w.n), w.limit)
}

func (w *window) fill(pos int64, n int) error {
	want := min(int64(max(n, w.ahead)), int64(len(w.buf)), w.limit-pos)
	got, err := w.f.ReadAt(w.buf[:want], pos)
	w.pos, w.n = pos, got
	if err != nil && !errors.Is(err, io.EOF) && got < n { // otherwise only the read-ahead failed
		w.bad, w.n = pos+int64(got), 0
		return err
	}
	return nil
}

// readableFrom finds by bisection the end of an unreadable range that includes bad and ends at or before
// good.
func (w *window) readableFrom(bad, good int64) int64 {
	for lo, hi := bad/sectorBytes, good/sectorBytes; lo+1 < hi; {
		if mid := (lo + hi) / 2; w.fill(mid*sectorBytes, sectorBytes) != nil {
			lo = mid
		} else {
			hi, good = mid, mid*sectorBytes
		}
	}
	return good
}

// headerAt returns the frame header at pos. ok is false if there is no header of this segment, or if the
// frame extends past the limit. Errors are I/O errors only.
func (w *window) headerAt(pos int64, id identity) (h frameHeader, ok bool, err error) {
	b, err := w.at(pos, frameHeaderSize)
	if err != nil {
		return h, false, err
	}
	if h, ok = parseFrameHeader(b, id); !ok || pos+h.size() > w.limit {
		return frameHeader{}, false, nil
	}
	return h, true, nil
}

// whole verifies the payload checksum of a frame whose header headerAt accepted at pos. An unknown codec
// is not damage; decoding reports it.
func (w *window) whole(pos int64, h frameHeader) (bool, error) {
	crc := uint32(0)
	for p, end := pos+frameHeaderSize, pos+h.size(); p < end; {
		b, err := w.at(p, int(min(end-p, int64(len(w.buf)))))
		if err != nil {
			return false, err
		}
		if len(b) == 0 {
			return false, nil // the file is shorter than it was listed
		}
		crc = disk.CRC32C(crc, b)
		p += int64(len(b))
	}
	return crc == h.sum, nil
}

// payload returns the stored payload of a frame that is whole at pos: in
// the window, valid until its next call, or in memory of its own when it is larger.
func (w *window) payload(pos int64, h frameHeader) ([]byte, error) {
	if h.compressed <= int64(len(w.buf)) {
		return w.at(pos+frameHeaderSize, int(h.compressed))
	}
	frame, err := w.frame(pos, h)
	if err != nil {
		return nil, err
	}
	return frame[frameHeaderSize:], nil
}

// frame returns a frame that is whole at pos, in memory of its own.
func (w *window) frame(pos int64, h frameHeader) ([]byte, error) {
	frame := make([]byte, h.size())
	if n, err := w.f.ReadAt(frame, pos); n < len(frame) {
		return nil, fmt.Errorf("read frame of %d bytes at %d: %w", len(frame), pos, err)
	}
	if disk.CRC32C(0, frame[frameHeaderSize:]) != h.sum {
		return nil, fmt.Errorf("frame at %d changed while it was read", pos)
	}
	return frame, nil
}

// search returns the first position at or after pos where a frame may begin, or the limit if there is
// none. It looks for the magic followed by the salt, which no payload can contain, or for the magic alone
// if the salt is unknown. It scans each byte once.
func (w *window) search(pos int64, id identity) (int64, error) {
	start := binary.BigEndian.AppendUint64([]byte{frameMagic0, frameMagic1}, id.salt)
	if id.salt == 0 {
		start = start[:frameSaltAt]
	}
	for pos+frameHeaderSize <= w.limit {
		if !w.holds(pos, int64(len(start))) {
			if err := w.fill(pos, len(start)); err != nil {
				return 0, err
			}
		}
		b := w.buf[pos-w.pos : w.n]
		if len(b) < len(start) {
			break // the file is shorter than it was listed
		}
		if i := bytes.Index(b, start); i >= 0 {
			return pos + int64(i), nil
		}
		pos += int64(len(b) - len(start) + 1) // the last bytes may be half a start
	}
	return w.limit, nil
}
