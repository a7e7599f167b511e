package ingress

import (
	"sync"

	"github.com/narad-mq/narad/internal/storage/wal"
)

// handover carries fresh records from the WAL's sync goroutine to the
// dispatcher in memory. It is bounded: when it is full, what arrives is dropped
// and read from the file later; nothing blocks and nothing is lost.
//
// What it holds is one unbroken run of seqs that ends at next. A group that does
// not start at next is dropped, so one dropped group drops all later ones until
// the dispatcher has caught up from the file and attaches again.
type handover struct {
	wake     chan struct{} // one token: something became durable
	bytesMax int64

	mu      sync.Mutex // guards everything below; held for a few stores
	groups  []group
	records int
	bytes   int64
	next    uint64 // where the next group has to start
	end     uint64 // first seq that is not durable, as far as told
	closed  bool
}

// group is a run of fresh records with consecutive seqs.
type group struct {
	first   uint64
	entries []wal.Entry
}

func newHandover(bytesMax int64) *handover {
	return &handover{wake: make(chan struct{}, 1), bytesMax: bytesMax}
}

// held returns the bytes that the handover holds.
func (h *handover) held() int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.bytes
}

// start says where the WAL's durable part ends before anything fresh arrives;
// everything below next is in the file.
func (h *handover) start(next uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.next, h.end = next, next
}

// push is the WAL's OnDurable: it never blocks.
func (h *handover) push(first uint64, entries []wal.Entry) {
	bytes := sizeOf(entries)
	h.mu.Lock()
	h.end = first + uint64(len(entries))
	fits := h.records+len(entries) <= handoverRecordsMax && h.bytes+bytes <= h.bytesMax
	if first == h.next && fits && !h.closed {
		h.groups = append(h.groups, group{first, entries})
		h.records += len(entries)
		h.bytes += bytes
		h.next = h.end
	}
	h.mu.Unlock()
	select {
	case h.wake <- struct{}{}:
	default:
	}
}

// take returns the group that holds seq frontier. Without one, file says up to
// where the records from frontier on have to be read from the file; file ==
// frontier means there is nothing to read at all.
func (h *handover) take(frontier uint64) (g group, file uint64) {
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
	// Empty: whatever starts at frontier is welcome again.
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
func (h *handover) close() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.closed, h.groups, h.records, h.bytes = true, nil, 0, 0
}
