package dedup

import (
	"hash/maphash"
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

// keyEntry is one idempotency key, without pointers.
type keyEntry struct {
	id         model.DedupID
	offset, at int64
}

// answer returns the result of a lookup of id, which has the entry's key.
func (e *keyEntry) answer(id model.DedupID) int64 {
	if id != e.id && id != e.id.AnyMessage() {
		return model.KeyConflict
	}
	return e.offset
}

type keyChunk [keyChunkEntries]keyEntry

// keyTable holds the newest keys of a KeyMap: a queue of entries in commit order, and a hash index into it with
// linear probing. It takes 38 to 41 bytes a key.
type keyTable struct {
	seed   maphash.Seed
	chunks []*keyChunk
	first  uint32   // number of the oldest entry; numbers wrap around
	count  int      // entries
	slots  []uint32 // keySlotUsed and an entry's number, or 0
	at     int64    // commit time of the newest entry in Unix ms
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

// hash returns the hash of the key of id. It is seeded because producers choose the keys.
func (t *keyTable) hash(id model.DedupID) uint64 { return maphash.Comparable(t.seed, id.Name()) }

// home returns the slot where probing for a key starts.
func (t *keyTable) home(id model.DedupID) int { return scale(t.hash(id), len(t.slots)) }

func (t *keyTable) after(i int) int {
	if i++; i == len(t.slots) {
		return 0
	}
	return i
}

// probe returns the index of the slot that has the key of id, or of the empty slot where it belongs. The search
// begins at the key's home, i.
func (t *keyTable) probe(id model.DedupID, i int) int {
	for t.slots[i] != 0 && t.entryIn(t.slots[i]).id.Name() != id.Name() {
		i = t.after(i)
	}
	return i
}

// find returns the offset of the message with the key of id, model.NotStored or model.KeyConflict.
func (t *keyTable) find(id model.DedupID, hash uint64) int64 {
	if t.count == 0 {
		return model.NotStored
	}
	slot := t.slots[t.probe(id, scale(hash, len(t.slots)))]
	if slot == 0 {
		return model.NotStored
	}
	return t.entryIn(slot).answer(id)
}

func overloaded(count, slots int) bool { return count > slots/4*3 }

func slotsFor(count int) int { return max(2*count, keySlotsMin) }

func (t *keyTable) bytes() int64 {
	return int64(len(t.chunks))*keyChunkBytes + int64(len(t.slots))*keySlotBytes
}

// add appends a key.
func (t *keyTable) add(id model.DedupID, offset, at int64) {
	if t.count == 0 || at > t.at { // a clock that was set back keeps keys longer
		t.at = at
	}
	if overloaded(t.count+1, len(t.slots)) {
		t.reindex(slotsFor(t.count + 1))
	}
	if int(t.first%keyChunkEntries)+t.count >= len(t.chunks)*keyChunkEntries {
		t.chunks = append(t.chunks, new(keyChunk))
	}
	*t.entry(t.count) = keyEntry{id, offset, t.at}
	t.slots[t.probe(id, t.home(id))] = t.slotOf(t.count)
	t.count++
}

func (t *keyTable) reindex(slots int) {
	t.slots = make([]uint32, slots)
	for i := range t.count {
		id := t.entry(i).id
		t.slots[t.probe(id, t.home(id))] = t.slotOf(i)
	}
}

func (t *keyTable) clear() { *t = keyTable{seed: t.seed} }

// expire drops the keys that were committed before a time, and frees their memory.
func (t *keyTable) expire(before int64) {
	if t.at < before {
		t.count = 0
	}
	for t.count > 0 && t.entry(0).at < before {
		id := t.entry(0).id
		if i := t.probe(id, t.home(id)); t.slots[i] == t.slotOf(0) { // else the key was used again
			t.clearSlot(i)
		}
		t.first, t.count = t.first+1, t.count-1
		if t.first%keyChunkEntries == 0 {
			t.chunks[0] = nil
			t.chunks = t.chunks[1:]
		}
	}
	if t.count == 0 {
		t.clear()
	} else if len(t.slots) > 2*slotsFor(t.count) {
		t.reindex(slotsFor(t.count))
	}
}

// clearSlot empties a slot, and moves back the later ones that could not be found across the hole.
func (t *keyTable) clearSlot(hole int) {
	distance := func(from, to int) int { return (to - from + len(t.slots)) % len(t.slots) }
	for i := t.after(hole); t.slots[i] != 0; i = t.after(i) {
		if distance(t.home(t.entryIn(t.slots[i]).id), i) >= distance(hole, i) {
			t.slots[hole], hole = t.slots[i], i
		}
	}
	t.slots[hole] = 0
}
