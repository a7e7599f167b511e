package lease

import "slices"

// Watch asks a table to report the end of certain leases.
type Watch struct {
	Offsets []int64 // ascending
	// Ended is called when a lease of one of the offsets may have ended, possibly in the middle of a change.
	// It must not block or use the table.
	Ended func()
}

// Watch adds w until Unwatch removes it.
func (t *Table) Watch(w *Watch) { t.watches = append(t.watches, w) }

// Unwatch removes w.
func (t *Table) Unwatch(w *Watch) {
	if t.watches = slices.DeleteFunc(t.watches, func(x *Watch) bool { return x == w }); len(t.watches) == 0 {
		t.watches = nil
	}
}

// WakeWatches calls Ended of every watch, for a change that concerns all leases.
func (t *Table) WakeWatches() {
	for _, w := range t.watches {
		w.Ended()
	}
}

// Holds reports whether the lease with this nonce is in the table. One that is due counts until it is expired.
func (t *Table) Holds(offset, nonce int64) bool {
	_, ok := t.find(offset, nonce)
	return ok
}

// end removes a lease and tells those who watch it.
func (t *Table) end(offset int64) {
	delete(t.leases, offset)
	for _, w := range t.watches {
		if _, watched := slices.BinarySearch(w.Offsets, offset); watched {
			w.Ended()
		}
	}
}
