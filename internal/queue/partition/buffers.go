package partition

import (
	"sync"

	"github.com/narad-mq/narad/internal/queue/lease"
	"github.com/narad-mq/narad/internal/storage/commitlog"
)

// Buffers are the reusable per-call buffers of all partitions of a process.
type Buffers struct {
	batches, scratches, cycles sync.Pool
}

// NewBuffers returns an empty set.
func NewBuffers() *Buffers {
	return &Buffers{
		batches:   sync.Pool{New: func() any { return &batch{wake: make(chan struct{}, 1)} }},
		scratches: sync.Pool{New: func() any { return new(scratch) }},
		cycles:    sync.Pool{New: func() any { return new([]commitlog.Record) }},
	}
}

func (b *Buffers) batch() *batch { return b.batches.Get().(*batch) }

func (b *Buffers) putBatch(x *batch) {
	x.ctx, x.recs, x.err = nil, nil, nil
	b.batches.Put(x)
}

// recordsKeepMax is the largest capacity of a record buffer that is kept for reuse.
const recordsKeepMax = 4096

// records returns an empty buffer for the records of one commit cycle. Partitions
// keep no buffer between cycles, because that would add up over thousands of
// partitions.
func (b *Buffers) records() *[]commitlog.Record { return b.cycles.Get().(*[]commitlog.Record) }

func (b *Buffers) putRecords(x *[]commitlog.Record) {
	if cap(*x) <= recordsKeepMax {
		clear(*x)
		*x = (*x)[:0]
		b.cycles.Put(x)
	}
}

// scratch holds the working buffers of one Take or Fetch.
type scratch struct {
	leases  []lease.Lease
	stored  []commitlog.Stored
	expired expiredRecords
	failed  int // reads that failed with an I/O error
}

func (b *Buffers) scratch() *scratch { return b.scratches.Get().(*scratch) }

func (b *Buffers) putScratch(x *scratch) {
	clear(x.stored[:cap(x.stored)]) // so that an idle buffer does not keep records alive
	x.stored, x.failed = x.stored[:0], 0
	x.expired.records, x.expired.bytes = 0, 0
	b.scratches.Put(x)
}
