package dedup

import (
	"hash/maphash"
	"sync"
	"unsafe"

	"github.com/narad-mq/narad/internal/base/model"
)

const (
	keyChunkEntries = 64
	keyChunkBytes   = int64(unsafe.Sizeof(keyChunk{})) + 8 // with the pointer to it
	keySlotBytes    = 4
	keySlotsMin     = 128
	keySlotUsed     = 1 << 31 // set in every slot that is not empty
)

// keyEntry is one idempotency key in 24 bytes, without pointers. It has the low 32 bits of the offset and of
// the commit time; the table's newest entry supplies the rest.
type keyEntry struct {
	source     model.DedupID
	offset, at uint32
}

type keyChunk [keyChunkEntries]keyEntry

// keyTable holds the idempotency keys of one partition: a queue of entries in commit order, and a hash index
// into it with linear probing. It takes 30 to 33 bytes a key, and is safe for concurrent use.
type keyTable struct {
	budget *Budget
	seed   maphash.Seed

	mu      sync.Mutex // guards the rest
	chunks  []*keyChunk
	first   uint32   // number of the oldest entry; numbers wrap around
	count   int      // entries
	slots   []uint32 // keySlotUsed and an entry's number, or 0
	offset  int64    // of the newest entry
	at      int64    // its commit time in Unix ms
	charged int64    // bytes taken from the budget
	closed  bool
}

// entry returns the i-th oldest entry.
func (t *keyTable) entry(i int) *keyEntry {
	i += int(t.first % keyChunkEntries)
	return &t.chunks[i/keyChunkEntries][i%keyChunkEntries]
}

// slotOf is the slot value of the i-th oldest entry, and entryIn is its inverse.
func (t *keyTable) slotOf(i int) uint32 { return (t.first + uint32(i)) | keySlotUsed }

func (t *keyTable) entryIn(slot uint32) *keyEntry {
	return t.entry(int((slot - t.first) &^ keySlotUsed))
}

// home returns the slot where probing for a key starts. The hash is seeded because
// producers choose the keys.
func (t *keyTable) home(s model.DedupID) int {
	return int(maphash.Comparable(t.seed, s.Name()) >> 32 * uint64(len(t.slots)) >> 32)
}

func (t *keyTable) after(i int) int {
	if i++; i == len(t.slots) {
		return 0
	}
	return i
}

// probe returns the index of the slot that has the key of s, or of the empty slot where it belongs.
func (t *keyTable) probe(s model.DedupID) int {
	i := t.home(s)
	for t.slots[i] != 0 && t.entryIn(t.slots[i]).source.Name() != s.Name() {
		i = t.after(i)
	}
	return i
}

// find returns the offset of the message with the key of s, model.NotStored or model.KeyConflict.
func (t *keyTable) find(s model.DedupID) int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.count == 0 {
		return model.NotStored
	}
	slot := t.slots[t.probe(s)]
	if slot == 0 {
		return model.NotStored
	}
	e := t.entryIn(slot)
	if e.source != s {
		return model.KeyConflict
	}
	return t.offset - int64(uint32(t.offset)-e.offset)
}

// fits reports whether n more keys are within the bounds of the partition and of the node.
func (t *keyTable) fits(n int) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	count, slots := t.count+n, len(t.slots)
	if overloaded(count, slots) {
		slots = slotsFor(count)
	}
	chunks := (int(t.first%keyChunkEntries) + count + keyChunkEntries - 1) / keyChunkEntries
	return count <= keysMax && t.budget.hasRoomForKeys(keyTableBytes(chunks, slots)-t.charged)
}

func overloaded(count, slots int) bool { return count > slots/4*3 }

func slotsFor(count int) int { return max(2*count, keySlotsMin) }

func keyTableBytes(chunks, slots int) int64 {
	return int64(chunks)*keyChunkBytes + int64(slots)*keySlotBytes
}

// add appends a committed key, even if the budget is used up. Offsets must ascend.
func (t *keyTable) add(s model.DedupID, offset, at int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.count == 0 || at > t.at { // a clock that was set back keeps keys longer
		t.at = at
	}
	t.offset = offset
	if overloaded(t.count+1, len(t.slots)) {
		t.reindex(slotsFor(t.count + 1))
	}
	if int(t.first%keyChunkEntries)+t.count >= len(t.chunks)*keyChunkEntries {
		t.chunks = append(t.chunks, new(keyChunk))
	}
	*t.entry(t.count) = keyEntry{s, uint32(offset), uint32(t.at)}
	t.slots[t.probe(s)] = t.slotOf(t.count)
	t.count++
	t.charge()
}

func (t *keyTable) reindex(slots int) {
	t.slots = make([]uint32, slots)
	for i := range t.count {
		t.slots[t.probe(t.entry(i).source)] = t.slotOf(i)
	}
}

// expire drops the keys that were committed before a time, and frees their memory.
func (t *keyTable) expire(before int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.at < before {
		t.count = 0
	}
	for t.count > 0 && t.at-int64(uint32(t.at)-t.entry(0).at) < before {
		if i := t.probe(t.entry(0).source); t.slots[i] == t.slotOf(0) { // else the key was used again
			t.clearSlot(i)
		}
		t.first, t.count = t.first+1, t.count-1
		if t.first%keyChunkEntries == 0 {
			t.chunks[0] = nil
			t.chunks = t.chunks[1:]
		}
	}
	if t.count == 0 {
		t.chunks, t.slots, t.first = nil, nil, 0
	} else if len(t.slots) > 2*slotsFor(t.count) {
		t.reindex(slotsFor(t.count))
	}
	t.charge()
}

// clearSlot empties a slot, and moves back the later ones that could not be found across the hole.
func (t *keyTable) clearSlot(hole int) {
	distance := func(from, to int) int { return (to - from + len(t.slots)) % len(t.slots) }
	for i := t.after(hole); t.slots[i] != 0; i = t.after(i) {
		if distance(t.home(t.entryIn(t.slots[i]).source), i) >= distance(hole, i) {
			t.slots[hole], hole = t.slots[i], i
		}
	}
	t.slots[hole] = 0
}

// close returns the table's memory to the budget. The keys stay for a commit that is still running.
func (t *keyTable) close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.closed = true
	t.charge()
}

func (t *keyTable) charge() {
	var bytes int64
	if !t.closed {
		bytes = keyTableBytes(len(t.chunks), len(t.slots))
	}
	if bytes != t.charged {
		t.budget.chargeKeys(bytes - t.charged)
		t.charged = bytes
	}
}
