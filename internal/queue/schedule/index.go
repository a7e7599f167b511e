package schedule

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"io"
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// Bounds of the index, in entries of 32 bytes.
const (
	runEntries   = 1 << 15 // held in memory before they are sorted and spilled as one run
	blockEntries = 128     // of each run are held in memory
)

// Sizes in the spill file. A block ends with its CRC-32C, and a run fills one slot.
const (
	entryBytes = 32
	blockBytes = blockEntries*entryBytes + 4
	runBlocks  = runEntries / blockEntries
	slotBytes  = runBlocks * blockBytes
)

// Entry is a scheduled message in the index.
type Entry struct {
	Due    int64 // Unix milliseconds
	First  int64 // the offset at which the message was first stored; breaks ties
	Offset int64 // of the record that holds the message now
	Size   int64 // of its content
}

func compare(a, b Entry) int {
	if a.Due != b.Due {
		return cmp.Compare(a.Due, b.Due)
	}
	return cmp.Compare(a.First, b.First)
}

// Scratch is the file that an index spills to. It is never synced, and means nothing to a later process.
type Scratch interface {
	io.ReaderAt
	io.WriterAt
	Truncate(size int64) error
}

// run is a sorted run of entries in the spill file.
type run struct {
	slot   int64
	blocks int64   // read so far
	head   []Entry // the rest of the last block that was read; never empty
	last   int64   // the highest offset in the run
}

// index is a priority queue of entries with bounded memory: a heap of the newest entries, merged with sorted
// runs on disk.
type index struct {
	file    Scratch
	fresh   heap[Entry]
	runs    heap[*run]
	slots   int64   // in the file
	free    []int64 // slots whose runs have ended
	spillAt int     // the size of fresh at which to spill; grows while the file cannot be written
}

func newIndex(file Scratch) index {
	return index{
		file: file, spillAt: runEntries,
		fresh: heap[Entry]{compare: compare},
		runs:  heap[*run]{compare: func(a, b *run) int { return compare(a.head[0], b.head[0]) }},
	}
}

// push adds an entry. If the file cannot be written, entries stay in memory until it can.
func (x *index) push(e Entry) {
	if x.fresh.push(e); len(x.fresh.items) < x.spillAt {
		return
	}
	slices.SortFunc(x.fresh.items, compare) // a sorted slice is still a heap
	for n := len(x.fresh.items); n >= runEntries && x.spill(x.fresh.items[n-runEntries:]) == nil; n -= runEntries {
		x.fresh.items = x.fresh.items[:n-runEntries]
	}
	x.spillAt = max(runEntries, 2*len(x.fresh.items))
}

// spill writes runEntries sorted entries to a free slot.
func (x *index) spill(entries []Entry) error {
	if len(x.free) == 0 {
		x.free, x.slots = append(x.free, x.slots), x.slots+1
	}
	r := &run{slot: x.free[len(x.free)-1], blocks: 1, head: slices.Clone(entries[:blockEntries])}
	buf := make([]byte, 0, slotBytes)
	for block := range slices.Chunk(entries, blockEntries) {
		start := len(buf)
		for _, e := range block {
			r.last = max(r.last, e.Offset)
			for _, v := range [...]int64{e.Due, e.First, e.Offset, e.Size} {
				buf = binary.BigEndian.AppendUint64(buf, uint64(v))
			}
		}
		buf = binary.BigEndian.AppendUint32(buf, disk.CRC32C(0, buf[start:]))
	}
	if _, err := x.file.WriteAt(buf, r.slot*slotBytes); err != nil {
		return err
	}
	x.free = x.free[:len(x.free)-1]
	x.runs.push(r)
	return nil
}

// fromRuns reports whether the earliest entry is in a run.
func (x *index) fromRuns() bool {
	return len(x.runs.items) > 0 && (len(x.fresh.items) == 0 || compare(x.runs.items[0].head[0], x.fresh.items[0]) < 0)
}

// peek returns the earliest entry.
func (x *index) peek() (e Entry, ok bool) {
	switch {
	case x.fromRuns():
		return x.runs.items[0].head[0], true
	case len(x.fresh.items) > 0:
		return x.fresh.items[0], true
	}
	return e, false
}

// pop removes the earliest entry. After an error the index has lost entries.
func (x *index) pop() error {
	if !x.fromRuns() {
		x.fresh.pop()
		return nil
	}
	r := x.runs.items[0]
	switch {
	case len(r.head) > 1:
		r.head = r.head[1:]
	case r.blocks == runBlocks:
		x.runs.pop()
		x.free = append(x.free, r.slot)
		return nil
	default:
		if err := x.readBlock(r); err != nil {
			return fmt.Errorf("read the schedule's index: %w", err)
		}
	}
	x.runs.down(0)
	return nil
}

func (x *index) readBlock(r *run) error {
	buf := make([]byte, blockBytes)
	if n, err := x.file.ReadAt(buf, r.slot*slotBytes+r.blocks*blockBytes); n < len(buf) {
		return err
	}
	if disk.CRC32C(0, buf[:blockBytes-4]) != binary.BigEndian.Uint32(buf[blockBytes-4:]) {
		return model.ErrCorrupt
	}
	r.head = make([]Entry, blockEntries)
	for i := range r.head {
		field := func(n int) int64 { return int64(binary.BigEndian.Uint64(buf[i*entryBytes+8*n:])) }
		r.head[i] = Entry{field(0), field(1), field(2), field(3)}
	}
	r.blocks++
	return nil
}

// dropBelow frees the runs whose offsets all lie below offset.
func (x *index) dropBelow(offset int64) {
	runs := x.runs.items
	x.runs.items = nil
	for _, r := range runs {
		if r.last < offset {
			x.free = append(x.free, r.slot)
		} else {
			x.runs.push(r)
		}
	}
	if len(x.runs.items) == 0 {
		x.truncate()
	}
}

// clear removes all entries.
func (x *index) clear() {
	x.truncate()
	*x = newIndex(x.file)
}

func (x *index) truncate() {
	if x.slots > 0 {
		_ = x.file.Truncate(0) // on failure the slots are only overwritten later
	}
	x.slots, x.free = 0, nil
}

// heap is a binary min-heap. Unlike container/heap, it does not allocate for each element.
type heap[T any] struct {
	items   []T
	compare func(a, b T) int
}

func (h *heap[T]) push(v T) {
	h.items = append(h.items, v)
	for i := len(h.items) - 1; i > 0 && h.compare(h.items[i], h.items[(i-1)/2]) < 0; i = (i - 1) / 2 {
		h.items[i], h.items[(i-1)/2] = h.items[(i-1)/2], h.items[i]
	}
}

func (h *heap[T]) pop() {
	last := len(h.items) - 1
	h.items[0] = h.items[last]
	h.items = slices.Delete(h.items, last, last+1)
	h.down(0)
}

// down restores the order after the item at i has grown.
func (h *heap[T]) down(i int) {
	for child := 2*i + 1; child < len(h.items); i, child = child, 2*child+1 {
		if child+1 < len(h.items) && h.compare(h.items[child+1], h.items[child]) < 0 {
			child++
		}
		if h.compare(h.items[child], h.items[i]) >= 0 {
			return
		}
		h.items[i], h.items[child] = h.items[child], h.items[i]
	}
}
