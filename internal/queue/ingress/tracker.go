package ingress

import "math/bits"

// blockRecords is how many seqs one block of the tracker covers.
const blockRecords = 4096

// tracker records which of the records picked up from the WAL are not done. The first of them is the
// checkpoint. It uses one bit per record in blocks that contain an unfinished record, and no memory for
// other blocks.
//
// Invariant: base <= frontier, and either they are equal or base is not done.
type tracker struct {
	base     uint64 // first seq not done
	frontier uint64 // first seq not taken
	open     int    // records not done
	blocks   map[uint64]*block
	free     *block // the last block that emptied, kept for reuse
}

// block has a bit for each record that is not done.
type block struct {
	bits [blockRecords / 64]uint64
	open int
}

func newTracker(first uint64) *tracker {
	return &tracker{base: first, frontier: first, blocks: map[uint64]*block{}}
}

// take notes that the record at the frontier is taken, and returns its seq.
func (t *tracker) take() uint64 {
	seq := t.frontier
	b := t.blocks[seq/blockRecords]
	if b == nil {
		if b = t.free; b == nil {
			b = &block{}
		}
		t.free = nil
		t.blocks[seq/blockRecords] = b
	}
	b.bits[seq%blockRecords/64] |= 1 << (seq % 64)
	b.open++
	t.open++
	t.frontier++
	return seq
}

// done notes that a record that was taken is done, and lets the checkpoint follow.
func (t *tracker) done(seq uint64) {
	b := t.blocks[seq/blockRecords]
	b.bits[seq%blockRecords/64] &^= 1 << (seq % 64)
	b.open--
	t.open--
	if b.open == 0 {
		delete(t.blocks, seq/blockRecords)
		t.free = b
	}
	if seq == t.base {
		t.advance()
	}
}

func (t *tracker) advance() {
	for t.base < t.frontier {
		b := t.blocks[t.base/blockRecords]
		if b == nil {
			t.base = min(t.frontier, (t.base/blockRecords+1)*blockRecords)
			continue
		}
		if rest := b.bits[t.base%blockRecords/64] >> (t.base % 64); rest != 0 {
			t.base += uint64(bits.TrailingZeros64(rest))
			return
		}
		t.base = min(t.frontier, (t.base/64+1)*64)
	}
}

// gapless reports whether no record above the checkpoint is done, so that a restart would repeat no
// commit.
func (t *tracker) gapless() bool { return uint64(t.open) == t.frontier-t.base }
