package lease

import (
	"slices"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

// Bounds of the gate.
const (
	// WindowMin is the smallest Table.window.
	WindowMin = 1 << 17
	// lookahead is how many records should be ready for their first delivery before the
	// indexing pauses.
	lookahead = 512
)

// Key is a hash of a record's key. Keys that collide share their order, which is safe.
type Key uint64

// NoKey is the Key of a record without a key. Such records are not ordered.
const NoKey Key = 0

// gate decides which records of an ordered table are delivered. It is only
// an index from keys to offsets, rebuilt from the log by every leader. The state of each
// offset stays in the table.
type gate struct {
	cursor int64               // the unsettled offsets below it are indexed
	keys   map[Key]*keyQueue   // without NoKey
	of     map[int64]*keyQueue // by indexed offset
	grown  bool                // the maps have been larger than keptEntries

	turns  []*keyQueue // the open keys in delivery order, and some that have closed since
	open   int         // open keys
	weight int         // the sum of their weights

	// followers lists for a lease the later offsets of its key that were leased with it,
	// unless the leases have the mark model.Independent.
	followers map[int64][]int64

	paused   bool // the record at cursor could not be read
	resumeAt int64
}

// keyQueue holds the unsettled offsets of one key, ascending. The key is open if the first
// of them is available.
type keyQueue struct {
	key     Key
	offsets []int64
	open    bool
	listed  bool // in gate.turns
	// weight is how many records it adds to the lookahead: one batch at most, and none if
	// the first is a redelivery. So neither a long run nor failing keys hide other keys.
	weight int
}

// window returns how many unsettled records are indexed by key. Later ones are not delivered
// until there is room.
func (t *Table) window() int { return max(WindowMin, t.caps.MaxAckedAhead) }

// NextUnindexed returns the offset whose key the caller should read from the log and pass
// to Index. ok is false if no key is needed now, and always on a table that is not ordered.
func (t *Table) NextUnindexed(hwm int64) (offset int64, ok bool) {
	g := t.gate
	if g == nil {
		return 0, false
	}
	t.Grow(hwm)
	t.reopen()
	offset = t.unindexed()
	return offset, offset < hwm && !g.paused && len(g.of) < t.window() && g.weight < lookahead
}

// unindexed returns the lowest unsettled offset that is not indexed.
func (t *Table) unindexed() int64 {
	g := t.gate
	if g.cursor = t.unresolvedFrom(max(g.cursor, t.Frontier())); g.cursor >= t.next {
		g.cursor = t.fresh()
	}
	return g.cursor
}

// Index tells an ordered table the key of a visible record. It ignores every offset but the
// next one that it needs, so concurrent readers of the log may all report what they read.
func (t *Table) Index(offset int64, key Key) {
	g := t.gate
	if offset != t.unindexed() || len(g.of) >= t.window() {
		return
	}
	if g.of == nil {
		g.of, g.keys = map[int64]*keyQueue{}, map[Key]*keyQueue{}
	}
	q := g.keys[key]
	if q == nil {
		if q = (&keyQueue{key: key}); key != NoKey {
			g.keys[key] = q
		}
	}
	q.offsets, g.of[offset] = append(q.offsets, offset), q
	g.cursor, t.next = offset+1, max(t.next, offset+1)
	g.grown = g.grown || len(g.of) > keptEntries
	if q.open || len(q.offsets) == 1 {
		t.review(q)
	}
}

// IndexKeyless indexes the unsettled offsets of [from, to) as records without a key. It is
// for a damaged range, in which Corrupt has left the leased and delayed records.
func (t *Table) IndexKeyless(from, to int64) {
	for x := t.unindexed(); x >= from && x < to && len(t.gate.of) < t.window(); x = t.unindexed() {
		t.Index(x, NoKey)
	}
}

// PauseIndexing makes NextUnindexed ask for nothing during the backoff after a failed read.
// Nothing behind an unreadable record is delivered, because it may have the same key.
func (t *Table) PauseIndexing(now int64, backoff time.Duration) {
	t.gate.paused, t.gate.resumeAt = true, later(now, backoff)
}

// available reports whether an unsettled offset could be leased, its key aside.
func (t *Table) available(offset int64) bool {
	if _, leased := t.leases[offset]; leased {
		return false
	}
	if n := t.notes[offset]; n != nil && (n.delay != 0 || n.cause != model.Alive) {
		return false
	}
	return !slices.ContainsFunc(t.unread, func(d deferredStretch) bool { return d.Start <= offset && offset < d.End })
}

// deliveries returns how often an offset that is not leased has been delivered.
func (t *Table) deliveries(offset int64) int {
	if n := t.notes[offset]; n != nil {
		return n.count
	}
	return 0
}

// review opens or closes a key after a change to its offsets or to the state of the first.
func (t *Table) review(q *keyQueue) {
	g := t.gate
	if q.open {
		g.open, g.weight = g.open-1, g.weight-q.weight
	}
	q.open, q.weight = len(q.offsets) > 0 && t.available(q.offsets[0]), 0
	switch {
	case len(q.offsets) == 0 && g.keys[q.key] == q:
		delete(g.keys, q.key)
	case q.open:
		if t.deliveries(q.offsets[0]) == 0 {
			q.weight = min(len(q.offsets), model.ScanMessagesMax)
		}
		g.open, g.weight = g.open+1, g.weight+q.weight
		if !q.listed {
			q.listed, g.turns = true, append(g.turns, q)
		}
	}
}

// reviewOffset reviews the key of an offset whose state has changed.
func (t *Table) reviewOffset(offset int64) {
	if t.gate != nil && t.gate.of[offset] != nil {
		t.review(t.gate.of[offset])
	}
}

// reopen reviews the keys of the records that have become available again. In an ordered
// table, the waiting queue only passes these on; see parked.
func (t *Table) reopen() {
	if t.waiting.size == 0 {
		return
	}
	for _, s := range t.waiting.live() {
		for offset := s.Start; offset < min(s.End, t.gate.cursor); offset++ {
			t.reviewOffset(offset)
		}
	}
	t.waiting = queue{}
}

// reserveInOrder is ReserveOn for an ordered table. From each open key in turn, it leases the
// run of available records that begins at the oldest, as far as limit allows.
func (t *Table) reserveInOrder(terms model.LeaseTerms, dst []Lease, now int64, limit int) []Lease {
	g := t.gate
	t.reopen()
	full := len(dst) + min(limit, model.ScanMessagesMax, t.caps.MaxInFlight-len(t.leases))
	for len(dst) < full && len(g.turns) > 0 {
		q := g.turns[0]
		g.turns[0], g.turns, q.listed = nil, g.turns[1:], false
		first := len(dst)
		for _, offset := range q.offsets {
			count := t.deliveries(offset)
			if len(dst) == full || !t.available(offset) || t.dies(now, offset, count) {
				break
			}
			dst = append(dst, t.deliver(now, offset, count, terms))
		}
		if n := len(dst) - first; n > 1 && terms.Marks&model.Independent == 0 {
			g.tie(slices.Clone(q.offsets[:n]))
		}
		t.review(q)
	}
	return dst
}

// tie records that the leases of a run, which it keeps, are released with any earlier one.
func (g *gate) tie(run []int64) {
	if g.followers == nil {
		g.followers = map[int64][]int64{}
	}
	for i := range len(run) - 1 {
		g.followers[run[i]] = run[i+1:]
	}
}

// untie forgets the followers of a lease that has ended, and lets them go on.
func (g *gate) untie(offset int64) {
	if g != nil {
		delete(g.followers, offset)
	}
}

// releaseFollowers ends the leases that are tied to one that has ended without an ack. Their
// deliveries do not count, or a message that always fails would use up those of its successors.
func (t *Table) releaseFollowers(offset int64) {
	if t.gate == nil {
		return
	}
	run := t.gate.followers[offset]
	delete(t.gate.followers, offset)
	for _, follower := range run {
		delete(t.gate.followers, follower)
		if l, ok := t.leases[follower]; ok {
			t.undo(follower, l)
			t.reviewOffset(follower)
		}
	}
}

// unindex removes an offset that is being resolved.
func (t *Table) unindex(offset int64) {
	g := t.gate
	if g == nil {
		return
	}
	g.untie(offset)
	q := g.of[offset]
	if q == nil {
		return
	}
	delete(g.of, offset)
	if i, _ := slices.BinarySearch(q.offsets, offset); i < len(q.offsets)/2 {
		copy(q.offsets[1:], q.offsets[:i])
		q.offsets = q.offsets[1:]
	} else {
		q.offsets = slices.Delete(q.offsets, i, i+1)
	}
	t.review(q)
}

// reviewAll brings the index up to date after a change to whole ranges of offsets.
func (t *Table) reviewAll() {
	g := t.gate
	if g == nil {
		return
	}
	var queues []*keyQueue
	for offset, q := range g.of {
		if q.offsets[0] == offset {
			queues = append(queues, q)
		}
	}
	slices.SortFunc(queues, func(a, b *keyQueue) int { return slices.Compare(a.offsets, b.offsets) })
	for _, q := range queues {
		q.offsets = slices.DeleteFunc(q.offsets, func(offset int64) bool {
			resolved := !t.unsettled(offset)
			if resolved {
				delete(g.of, offset)
			}
			return resolved
		})
		t.review(q)
	}
	for offset := range g.followers {
		if _, leased := t.leases[offset]; !leased {
			delete(g.followers, offset)
		}
	}
}

// shrink frees the memory of a burst.
func (g *gate) shrink() {
	if g != nil && g.grown && len(g.of) == 0 {
		g.keys, g.of, g.turns, g.followers, g.grown = nil, nil, nil, nil, false
	}
}
