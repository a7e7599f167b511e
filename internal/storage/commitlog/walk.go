package commitlog

import (
	"fmt"

	"github.com/narad-mq/narad/internal/base/model"
)

// framed is a checked frame and its position.
type framed struct {
	frameHeader
	at int64
}

// walk goes over the frames of a segment in order. What it passes is recorded in
// found, which starts out at the walk's own start.
type walk struct {
	w     *window
	found *index
	epoch uint64 // of the last frame: no later frame may have a lower one
}

func newWalk(w *window, start framePos, id identity) *walk {
	return &walk{w: w, found: &index{base: start.base, id: id, scanned: start}}
}

// A walk skips unreadable sectors one at a time at first, then in strides that grow fourfold. Each try can
// take seconds, and readErrorsMax tries reach the end of any segment. After a stride it bisects backwards,
// so that it skips nothing readable.
const (
	readErrorsMax      = 16
	singleSectorProbes = 8
)

// step advances past the next valid frame and any damage before it. ok is false if there is no frame at or
// after found.scanned. An error means that the remaining bytes cannot be read.
func (k *walk) step() (h frameHeader, at int64, ok bool, err error) {
	x := k.found
	gap := damage{from: x.scanned.base, pos: x.scanned.pos}
	at = gap.pos
	strode := false
	for tries := 0; at < k.w.limit; {
		next := at
		h, next, err = k.inspectFrame(at, gap.from)
		if err == nil && strode {
			at, strode = k.w.readableFrom(k.w.bad, at), false
			continue
		}
		if err == nil && next == at {
			gap.next, gap.nextPos = h.base, at
			k.pass(h, at, gap)
			return h, at, true, nil
		}
		if err == nil {
			at, err = k.w.search(next, x.id)
		}
		if err == nil {
			continue
		}
		if gap.readErr = err; tries == readErrorsMax {
			break
		}
		tries++
		strode = tries > singleSectorProbes
		at = (k.w.bad/sectorBytes + 1<<(2*max(tries-singleSectorProbes, 0))) * sectorBytes
		if strode && at >= k.w.limit { // what it passed may end before
			at, strode = k.w.readableFrom(k.w.bad, k.w.limit+sectorBytes-1), false
		}
	}
	return frameHeader{}, gap.pos, false, gap.readErr
}

// inspectFrame returns the valid frame at position at, with next equal to at, or else the position from
// which to search for the next frame.
//
// If only the payload is damaged and a header follows it, the search continues there, otherwise at at+1. A
// frame with a lower offset or an older epoch than the previous frame is a leftover and is skipped.
func (k *walk) inspectFrame(at, expect int64) (h frameHeader, next int64, err error) {
	h, ok, err := k.w.headerAt(at, k.found.id)
	if err != nil || !ok || h.base < expect || h.epoch < k.epoch {
		return h, at + 1, err
	}
	if good, err := k.w.whole(at, h); good || err != nil {
		return h, at, err
	}
	if _, follows, err := k.w.headerAt(at+h.size(), k.found.id); follows || err != nil {
		return h, at + h.size(), err
	}
	return h, at + 1, nil
}

// pass records a good frame and the damage before it.
func (k *walk) pass(h frameHeader, at int64, before damage) {
	if before.pos < at {
		k.found.damage = append(k.found.damage, before)
	}
	k.found.id.salt = h.salt
	k.epoch = h.epoch
	k.found.add(h, at)
}

// seek walks to the frame that covers offset. end is the offset at which the segment logically ends, even
// if its frames go further. A frame past end is never served, because those offsets belong to the next
// segment.
func (k *walk) seek(offset, end int64) (framed, error) {
	for {
		h, at, ok, err := k.step()
		if err != nil {
			return framed{}, &ReadError{Offset: offset, Next: end, Err: err}
		}
		if !ok {
			s := &k.found.scanned
			if s.base >= end {
				return framed{}, fmt.Errorf("offset %d: %w: walk ended at offset %d", offset, model.ErrCorrupt, s.base)
			}
			k.found.damage = append(k.found.damage, damage{from: s.base, next: end, pos: s.pos, nextPos: k.w.limit})
			*s = framePos{end, k.w.limit}
			return framed{}, &DamageError{Offset: offset, Next: end}
		}
		if h.end() > end || h.base > offset { // of another segment's offsets, or after a gap
			next := min(max(h.base, offset+1), end)
			if n := len(k.found.damage); n > 0 && k.found.damage[n-1].next == h.base && k.found.damage[n-1].readErr != nil {
				return framed{}, &ReadError{Offset: offset, Next: next, Err: k.found.damage[n-1].readErr}
			}
			return framed{}, &DamageError{Offset: offset, Next: next}
		}
		if h.end() > offset {
			return framed{h, at}, nil
		}
	}
}

// gather returns first and the following frames that are already buffered, up to the size limits of a
// block. It does no I/O.
func (k *walk) gather(first framed, end int64) ([]framed, error) {
	frames := []framed{first}
	size, count := first.uncompressed, int64(first.count)
	for last := first; ; {
		next, ok, err := k.follow(last, end, blockBytesMax-size, blockRecordsMax-count)
		if err != nil || !ok {
			return frames, err
		}
		size, count = size+next.uncompressed, count+int64(next.count)
		last = next
		frames = append(frames, last)
	}
}

// follow returns the frame directly after last if it is fully buffered and has at most size payload bytes
// and count records. It does no I/O.
func (k *walk) follow(last framed, end, size, count int64) (next framed, ok bool, err error) {
	at := last.at + last.size()
	if !k.w.holds(at, frameHeaderSize) {
		return next, false, nil
	}
	h, ok, err := k.w.headerAt(at, k.found.id)
	if err != nil || !ok || h.base != last.end() || h.end() > end || h.epoch < last.epoch ||
		h.uncompressed > size || int64(h.count) > count || !k.w.holds(at, h.size()) {
		return next, false, err
	}
	if ok, err = k.w.whole(at, h); ok {
		k.found.add(h, at)
	}
	return framed{h, at}, ok, err
}
