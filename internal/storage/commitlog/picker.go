package commitlog

import (
	"bytes"
	"encoding/binary"
	"slices"
)

// pickAheadBytes is what a Picker reads at once, unless a frame is larger.
const pickAheadBytes = 16 << 10

// Picker reads records that are scattered over a log. It verifies whole frames like any read, but decodes only
// the records that are asked for, and caches nothing. With ascending offsets it reads each frame once. It is
// not safe for concurrent use.
type Picker struct {
	log     *Log
	window  *[]byte // borrowed at the first read from the disk
	scratch []byte  // for the payload of a compressed frame

	rest      []byte // the current frame's payload from the record at next on
	next, end int64  // the offsets in rest
}

// Picker returns a Picker, which the caller closes.
func (l *Log) Picker() *Picker { return &Picker{log: l} }

// Close gives the buffers back. The records that were read stay valid. It may be called more than once.
func (k *Picker) Close() {
	if k.window != nil {
		k.log.opt.Cache.buffers.windows.Put(k.window)
	}
	*k = Picker{log: k.log}
}

// Read has the results of Log.Read, to which it leaves cached records and every kind of failure.
func (k *Picker) Read(offset int64) (Stored, error) {
	l := k.log
	if l.readable(offset, l.hwm.Load()) == nil && (k.next <= offset && offset < k.end || l.cached(offset) == nil && k.load(offset)) {
		if s, ok := k.pick(offset); ok {
			return s, nil
		}
	}
	return l.Read(offset)
}

// load makes the frame that covers offset the current one, and reports whether it could.
func (k *Picker) load(offset int64) bool {
	l := k.log
	k.next, k.end = 0, 0
	p, err := l.plan(offset)
	if err != nil {
		return false
	}
	defer l.release(p.file)
	if k.window == nil {
		k.window = l.opt.Cache.buffers.window()
	}
	walked, f, err := l.seek(p, offset, newWindow(p.file.f, p.limit, pickAheadBytes, *k.window))
	if err != nil {
		return false
	}
	l.mergeIndex(p, walked.found)
	if k.rest, err = walked.w.payload(f.at, f.frameHeader); err == nil && f.codec != codecNone {
		k.scratch, err = l.opt.Codec.decode(slices.Grow(k.scratch[:0], int(f.uncompressed)), f.frameHeader, k.rest)
		k.rest = k.scratch
	}
	if err == nil {
		k.next, k.end = f.base, f.end()
	}
	return err == nil
}

// pick returns a copy of the record at offset, which is in rest. ok is false if it does not decode.
func (k *Picker) pick(offset int64) (s Stored, ok bool) {
	var envelope []byte
	for ; k.next <= offset; k.next++ {
		if len(k.rest) < recordLenSize {
			return s, false
		}
		end := recordLenSize + int64(binary.BigEndian.Uint32(k.rest))
		if end > int64(len(k.rest)) {
			return s, false
		}
		envelope, k.rest = k.rest[recordLenSize:end], k.rest[end:]
	}
	s = decodeEnvelope(offset, bytes.Clone(envelope))
	return s, !s.damaged && !s.unknown
}
