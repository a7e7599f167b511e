package wal

import (
	"bytes"
	"io"
)

// frames reads the frames of one segment's file.
type frames struct {
	sectors
	salt  salt
	limit int64 // no frame reaches past it
	view  window
}

// foundFrame is a frame header and its file position.
type foundFrame struct {
	frame
	pos int64 // -1 = there is none
}

func (f foundFrame) end() int64 { return f.pos + int64(f.size()) }

// header reads the frame header at pos. If there is no valid header, bad gives the reason, which is the
// I/O error if the bytes are unreadable.
func (v *frames) header(pos int64) (f frame, bad, err error) {
	b, err := v.view.at(&v.sectors, pos, frameHeaderSize, v.limit)
	if err != nil {
		return f, nil, err
	}
	if f, bad = parseFrameHeader(b, v.salt); bad != nil {
		bad = v.reason(pos, frameHeaderSize, bad)
	}
	return f, bad, nil
}

// whole reads and verifies the frame at pos. bad says what is wrong with the frame; its header is valid if
// f.seq is set. b is valid until the next read.
func (v *frames) whole(pos int64) (f frame, b []byte, bad, err error) {
	if f, bad, err = v.header(pos); bad != nil || err != nil {
		return f, nil, bad, err
	}
	if b, err = v.view.at(&v.sectors, pos, f.size(), v.limit); err != nil {
		return f, nil, nil, err
	}
	if bad = f.verify(b); bad != nil {
		bad = v.reason(pos, f.size(), bad)
	}
	return f, b, bad, nil
}

// reason returns the I/O error if any of the n bytes at pos were unreadable, otherwise bad.
func (v *frames) reason(pos int64, n int, bad error) error {
	if err := v.readErrorIn(pos, pos+int64(n)); err != nil {
		return err
	}
	return bad
}

// search returns the first frame header at or after pos. It checks every position, because damage hides
// where the next frame starts.
func (v *frames) search(pos int64) (foundFrame, error) {
	for pos+frameHeaderSize <= v.limit {
		b, err := v.view.from(&v.sectors, pos, frameHeaderSize, v.limit)
		if err != nil {
			return foundFrame{}, err
		}
		if len(b) < frameHeaderSize {
			break // the file is shorter than it was listed
		}
		i := bytes.Index(b, v.salt[:])
		if i < 0 {
			pos += int64(len(b) - len(v.salt) + 1) // the last bytes may be half a salt
			continue
		}
		pos += int64(i)
		if f, bad, err := v.header(pos); bad == nil || err != nil {
			return foundFrame{f, pos}, err
		}
		pos++
	}
	return foundFrame{pos: -1}, nil
}

// open starts reading a file of size bytes, which is assumed to be at least partly readable.
func (v *frames) open(src io.ReaderAt, s salt, size int64) {
	v.sectors = sectors{src: src, size: size, anyReadable: true}
	v.salt, v.limit = s, size
}

// forget discards the buffered bytes and the known unreadable ranges, so that they are read again.
func (v *frames) forget() {
	v.view.reset()
	v.badRanges, v.tries, v.anyReadable = nil, 0, false
}
