package ingress

import (
	"slices"
	"sync"

	"github.com/narad-mq/narad/internal/base/workers"
	"github.com/narad-mq/narad/internal/storage/wal"
)

// freshQueue passes newly synced records from the WAL's committer to the dispatcher in memory. It is
// bounded: when it is full, new records are dropped and read from the file later, so nothing blocks and
// nothing is lost.
//
// It holds one contiguous range of seqs that ends at next. A group that does not start at next is dropped.
// So after one drop all later groups are dropped too, until the dispatcher has caught up from the file.
type freshQueue struct {
	wake     chan struct{} // capacity 1: signals that records became durable
	bytesMax int64

	mu      sync.Mutex // guards everything below; held for a few stores
	groups  []group
	records int
	bytes   int64
	next    uint64 // where the next group has to start
	end     uint64 // first seq not known to be durable
	closed  bool

	gatherBytes int64 // records without demand wake nobody until this much is queued; 0 = they do
	demanded    bool  // another kind of record has arrived since takeDemanded
}

// group is a run of fresh records with consecutive seqs.
type group struct {
	first   uint64
	entries []wal.Entry
}

func newFreshQueue(bytesMax int64) *freshQueue {
	return &freshQueue{wake: make(chan struct{}, 1), bytesMax: bytesMax}
}

// held returns the size of the queued records in bytes.
func (h *freshQueue) held() int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.bytes
}

// start sets the end of the WAL before the first push. Everything below next is in the file.
func (h *freshQueue) start(next uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.next, h.end = next, next
}

// push is the WAL's OnDurable: it never blocks.
func (h *freshQueue) push(first uint64, entries []wal.Entry) {
	bytes, demanded := sizeOf(entries), slices.ContainsFunc(entries, inDemand)
	h.mu.Lock()
	h.end = first + uint64(len(entries))
	fits := h.records+len(entries) <= freshQueueRecordsMax && h.bytes+bytes <= h.bytesMax
	if first == h.next && fits && !h.closed {
		h.groups = append(h.groups, group{first, entries})
		h.records += len(entries)
		h.bytes += bytes
		h.next = h.end
	}
	h.demanded = h.demanded || demanded
	if demanded || h.next != h.end || h.bytes >= h.gatherBytes {
		h.gatherBytes = 0
		workers.Wake(h.wake)
	}
	h.mu.Unlock()
}

// inDemand reports whether anybody may be waiting for an entry.
func inDemand(e wal.Entry) bool {
	r, ok := e.(*record)
	return !ok || r.demand != demandNone
}

// takeDemanded reports whether a record in demand has arrived since the last call.
func (h *freshQueue) takeDemanded() (demanded bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	demanded, h.demanded = h.demanded, false
	return demanded
}

// gather lets up to bytes of records without demand arrive without a wake-up, and reports whether it does.
// It does not if there are records from frontier on.
func (h *freshQueue) gather(frontier uint64, bytes int64) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.end == frontier {
		h.gatherBytes = bytes
	}
	return h.gatherBytes > 0
}

// keepGathering ends the gathering unless keep is set, and reports whether it goes on.
func (h *freshQueue) keepGathering(keep bool) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !keep {
		h.gatherBytes = 0
	}
	return h.gatherBytes > 0
}

// take returns the group that contains seq frontier. If there is none, the records from frontier up to
// file must be read from disk; file == frontier means that there is nothing to read.
func (h *freshQueue) take(frontier uint64) (g group, file uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for len(h.groups) > 0 {
		g := h.groups[0]
		if g.first > frontier {
			return group{}, g.first
		}
		h.groups[0] = group{}
		h.groups = h.groups[1:]
		h.records -= len(g.entries)
		h.bytes -= sizeOf(g.entries)
		if g.first+uint64(len(g.entries)) > frontier {
			return g, frontier
		}
	}
	// The queue is empty, so accept a group that starts at frontier again.
	h.next = frontier
	return group{}, max(h.end, frontier)
}

// sizeOf is what it costs to hold the entries, in bytes.
func sizeOf(entries []wal.Entry) (n int64) {
	for _, e := range entries {
		n += int64(e.Size()) + recordOverhead
	}
	return n
}

// close drops what is held and everything that arrives later.
func (h *freshQueue) close() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.closed, h.groups, h.records, h.bytes = true, nil, 0, 0
}
