package ingress

import "slices"

// item is a run of records of one destination with consecutive seqs. An item of one record may hold it in
// memory. Other items are read from the WAL when they are due.
type item struct {
	seq   uint64
	n     uint64
	bytes int64   // of their bodies; an estimate once a run was split, at least one a record
	at    int64   // accept time of the first, Unix ms
	rec   *record // nil: in the WAL only
	tried bool    // record.tried, for records that are only in the WAL
}

// queue holds the items of a destination. Items popped from the front can be put back, which is free
// unless the slice was compacted meanwhile.
type queue struct {
	items []item
	head  int   // of items: the first that is queued
	bytes int64 // of all that are queued
	runs  int   // items that are in the WAL only
}

func (q *queue) len() int     { return len(q.items) - q.head }
func (q *queue) first() *item { return &q.items[q.head] }

// push appends an item, and merges it into the last run if it continues that run.
func (q *queue) push(it item) {
	q.bytes += it.bytes
	if n := len(q.items); it.rec == nil && q.len() > 0 {
		if last := &q.items[n-1]; last.rec == nil && last.tried == it.tried && last.seq+last.n == it.seq {
			last.n += it.n
			last.bytes += it.bytes
			return
		}
	}
	if q.head > 0 && len(q.items) == cap(q.items) && q.head >= len(q.items)/2 {
		n := copy(q.items, q.items[q.head:])
		clear(q.items[n:])
		q.items, q.head = q.items[:n], 0
	}
	q.items = append(q.items, it)
	if it.rec == nil {
		q.runs++
	}
}

// long reports whether a run is too long to be worth joining with others.
func (it *item) long() bool { return it.n >= longRunRecords || it.bytes >= longRunBytes }

// shortFirst moves the short runs to the front, in their order.
func (q *queue) shortFirst() {
	var long []item
	short := q.items[q.head:q.head]
	for _, it := range q.items[q.head:] {
		if it.long() {
			long = append(long, it)
		} else {
			short = append(short, it)
		}
	}
	copy(q.items[q.head+len(short):], long)
}

// pop takes the first item, or as much of its run as limit allows.
func (q *queue) pop(limit uint64) item {
	first := q.first()
	it := *first
	if it.n > limit {
		it.bytes = it.bytes / int64(it.n) * int64(limit)
		it.n = limit
		first.seq += limit
		first.n -= limit
		first.bytes -= it.bytes
		q.bytes -= it.bytes
		return it
	}
	q.bytes -= it.bytes
	*first = item{}
	if it.rec == nil {
		q.runs--
	}
	if q.head++; q.head == len(q.items) {
		if q.items, q.head = q.items[:0], 0; cap(q.items) > freeRecords {
			q.items = nil
		}
	}
	return it
}

// popRecords takes items of limit records at most.
func (q *queue) popRecords(limit uint64) (its []item) {
	for n := uint64(0); n < limit && q.len() > 0; {
		it := q.pop(limit - n)
		its = append(its, it)
		n += it.n
	}
	return its
}

// unshift puts items back before the first.
func (q *queue) unshift(its []item) {
	for i := range its {
		if q.bytes += its[i].bytes; its[i].rec == nil {
			q.runs++
		}
	}
	if len(its) > q.head {
		q.items, q.head = slices.Concat(its, q.items[q.head:]), 0
		return
	}
	q.head -= len(its)
	copy(q.items[q.head:], its)
}
