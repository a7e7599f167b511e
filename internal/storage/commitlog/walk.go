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
	epoch uint64 // of the last frame: none behind it may have a lower one
}

func newWalk(w *window, start framePos, id identity) *walk {
	return &walk{w: w, found: &index{base: start.base, id: id, scanned: start}}
}

// A walk passes refused sectors one by one at first, then in strides that grow fourfold: in
// refusedMax tries, each of which may take the disk seconds, it comes to the end of any segment.
// From where a stride led it goes back by halves, so that it passes nothing that can be read.
const (
	refusedMax     = 16
	refusedSingles = 8
)

// step passes the next good frame and the damage before it. ok is false at the end:
// none stands at or behind found.scanned. An error means that the disk refuses what is there.
func (k *walk) step() (h frameHeader, at int64, ok bool, err error) {
	x := k.found
	gap := damage{from: x.scanned.base, pos: x.scanned.pos}
	at = gap.pos
	strode := false
	for tries := 0; at < k.w.limit; {
		next := at
		h, next, err = k.look(at, gap.from)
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
		if gap.refused = err; tries == refusedMax {
			break
		}
		tries++
		strode = tries > refusedSingles
		at = (k.w.bad/sectorBytes + 1<<(2*max(tries-refusedSingles, 0))) * sectorBytes
		if strode && at >= k.w.limit { // what it passed may end before
			at, strode = k.w.readableFrom(k.w.bad, k.w.limit+sectorBytes-1), false
		}
	}
	return frameHeader{}, gap.pos, false, gap.refused
}

// look answers the good frame at position at, or where to look for the next.
//
// Behind a frame whose payload is damaged that is where its header says, else right behind
// at. A frame of lower offsets or of an older epoch than what was passed is a remnant, not a
// successor.
func (k *walk) look(at, expect int64) (h frameHeader, next int64, err error) {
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

// seek walks to the frame that covers offset; end is where the segment's offsets
// end, wherever its frames do. A frame past it is not this segment's: serving it
// would answer for the successor.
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
		if h.end() > end || h.base > offset { // of another segment's offsets, or behind a gap
			next := min(max(h.base, offset+1), end)
			if n := len(k.found.damage); n > 0 && k.found.damage[n-1].next == h.base && k.found.damage[n-1].refused != nil {
				return framed{}, &ReadError{Offset: offset, Next: next, Err: k.found.damage[n-1].refused}
			}
			return framed{}, &DamageError{Offset: offset, Next: next}
		}
		if h.end() > offset {
			return framed{h, at}, nil
		}
	}
}

// gather adds the frames right behind first that the window holds already, while
// all of them together stay small. It reads nothing.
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

// follow is the frame right behind last, if the window holds it whole, and its payload and
// records are no more than so many. It reads nothing.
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
