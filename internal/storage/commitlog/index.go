package commitlog

import "sort"

// indexEveryBytes is how far apart index entries may be.
const indexEveryBytes = 64 << 10

// framePos is a frame boundary: the frame at pos starts at offset base or later.
type framePos struct {
	base int64
	pos  int64
}

// damage is a byte range without a valid frame, and the offsets [from, next) that are lost with it. If
// readErr is set, reading the range failed and a later read may succeed.
type damage struct {
	from, next   int64
	pos, nextPos int64
	readErr      error // the I/O error; nil = the bytes were read and are corrupt
}

// index locates the frames of one segment. entries and damage are ascending and only grow. They cover the
// segment up to scanned; everything before that position was verified once.
type index struct {
	base     int64    // of the segment
	id       identity // zero until the segment's header was read
	entries  []framePos
	damage   []damage
	appended framePos // where the last append in what was walked begins; zero when it was not met
	scanned  framePos
}

func newIndex(base int64) *index {
	x := &index{base: base}
	x.scanned = x.begin()
	return x
}

// add records a checked frame at pos.
func (x *index) add(h frameHeader, pos int64) {
	if n := len(x.entries); n == 0 || pos-x.entries[n-1].pos >= indexEveryBytes {
		x.entries = append(x.entries, framePos{h.base, pos})
	}
	if !h.follows {
		x.appended = framePos{h.base, pos}
	}
	x.scanned = framePos{h.end(), pos + h.size()}
}

// skip records that no frame holds the offsets up to bound.
func (x *index) skip(bound int64) {
	x.damage = append(x.damage, damage{from: x.scanned.base, next: bound, pos: x.scanned.pos, nextPos: x.scanned.pos})
	x.scanned.base = bound
}

// start returns the nearest known frame boundary at or before offset.
func (x *index) start(offset int64) framePos {
	if x.scanned.base <= offset {
		return x.scanned
	}
	at := x.begin()
	if i := sort.Search(len(x.entries), func(i int) bool { return x.entries[i].base > offset }); i > 0 {
		at = x.entries[i-1]
	}
	if x.appended.base <= offset && x.appended.pos > at.pos {
		at = x.appended // followers usually read this next
	}
	// Start after any unreadable range: a failing read can take seconds.
	if i := sort.Search(len(x.damage), func(i int) bool { return x.damage[i].next > offset }); i > 0 && x.damage[i-1].nextPos > at.pos {
		at = framePos{x.damage[i-1].next, x.damage[i-1].nextPos}
	}
	return at
}

// begin returns the position of the segment's first frame.
func (x *index) begin() framePos { return framePos{base: x.base, pos: segmentHeaderSize} }

// lost reports the known damage that offset fell into.
func (x *index) lost(offset int64) (damage, bool) {
	i := sort.Search(len(x.damage), func(i int) bool { return x.damage[i].next > offset })
	if i < len(x.damage) && x.damage[i].from <= offset && x.damage[i].readErr == nil {
		return x.damage[i], true
	}
	return damage{}, false
}

// merge adds what a walk from start found, unless the walk began beyond the scanned part. Walks of the
// same segment may overlap; the overlap is added only once.
func (x *index) merge(start framePos, found *index) {
	if start.pos > x.scanned.pos || found.scanned.pos <= x.scanned.pos {
		return
	}
	for _, e := range found.entries {
		if n := len(x.entries); e.pos >= x.scanned.pos && (n == 0 || e.pos-x.entries[n-1].pos >= indexEveryBytes) {
			x.entries = append(x.entries, e)
		}
	}
	for _, d := range found.damage {
		if d.pos >= x.scanned.pos {
			x.damage = append(x.damage, d)
		}
	}
	if found.appended.pos > x.appended.pos {
		x.appended = found.appended
	}
	x.id, x.scanned = found.id, found.scanned
}
