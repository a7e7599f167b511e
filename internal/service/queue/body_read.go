package queue

import "io"

// A body of at most FirstReadBytes declared bytes is read into one buffer of exactly
// its size; any other starts at FirstReadBytes and grows growth-fold as bytes arrive,
// so that a stalled upload pins at most max(64 KiB, 4 x the bytes received).
const (
	FirstReadBytes = 64 << 10
	growth         = 4
)

// Read reads a body of at most limit bytes to its end, and covers it with Grow; a longer one is rejected
// with over. declared is its length if known, else negative. m may be nil. The caller owns the buffer.
func (m *BodyMemory) Read(src io.Reader, declared int64, limit int, over error) ([]byte, error) {
	if declared > 0 && declared <= FirstReadBytes {
		buf := make([]byte, declared)
		_, err := io.ReadFull(src, buf)
		return buf, err
	}
	size := FirstReadBytes
	ceiling := limit + 1 // one more byte than allowed proves that there are more
	if declared > 0 && declared <= int64(limit) {
		ceiling = int(declared) + 1
	}
	buf := make([]byte, 0, min(size, ceiling))
	for {
		if len(buf) == cap(buf) {
			size = min(size*growth, ceiling)
			buf = append(make([]byte, 0, size), buf...)
		}
		n, err := src.Read(buf[len(buf):cap(buf)])
		buf = buf[:len(buf)+n]
		if len(buf) > limit {
			return nil, over
		}
		if e := m.Grow(int64(len(buf))); e != nil {
			return nil, e
		}
		if err == io.EOF {
			return trim(buf), nil
		}
		if err != nil {
			return nil, err
		}
	}
}

// trim frees the unused part of a buffer that is mostly unused: stored payloads
// alias the buffer until they are committed.
func trim(buf []byte) []byte {
	if len(buf) < cap(buf)/2 {
		return append(make([]byte, 0, len(buf)), buf...)
	}
	return buf
}
