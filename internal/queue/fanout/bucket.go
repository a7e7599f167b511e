package fanout

import "github.com/narad-mq/narad/internal/base/model"

// buckets holds a batch sorted by child partition. It is reused from batch to batch.
type buckets struct {
	place   []int32        // partition of each record
	starts  []int          // by partition: its first record in sorted that is not committed
	ends    []int          // by partition: end of its records in sorted
	sorted  []model.Record // by partition, each in batch order
	offsets []int64        // parent offsets of the records in sorted
}

// sort distributes recs over count partitions, as chosen by place. It is a stable counting sort, so each bucket keeps
// the batch order and therefore the per-key order. offsets are the parent offsets of recs.
func (b *buckets) sort(recs []model.Record, offsets []int64, count int, place func(r *model.Record, offset int64) int) {
	b.place, b.ends = b.place[:0], append(b.ends[:0], make([]int, count)...)
	for i := range recs {
		p := place(&recs[i], offsets[i])
		b.place = append(b.place, int32(p))
		b.ends[p]++
	}
	sum := 0
	for p, n := range b.ends { // counts become starts ...
		b.ends[p] = sum
		sum += n
	}
	b.starts = append(b.starts[:0], b.ends...)
	if cap(b.sorted) < len(recs) {
		b.sorted, b.offsets = make([]model.Record, len(recs)), make([]int64, len(recs))
	}
	b.sorted, b.offsets = b.sorted[:len(recs)], b.offsets[:len(recs)]
	for i, p := range b.place { // ... and starts become ends
		b.sorted[b.ends[p]], b.offsets[b.ends[p]] = recs[i], offsets[i]
		b.ends[p]++
	}
}

// of returns the uncommitted records of one partition.
func (b *buckets) of(p int) []model.Record { return b.sorted[b.starts[p]:b.ends[p]:b.ends[p]] }

// filled returns the partitions that have records.
func (b *buckets) filled() (partitions []int) {
	for p := range b.ends {
		if len(b.of(p)) > 0 {
			partitions = append(partitions, p)
		}
	}
	return partitions
}

// committed removes the first n records from a partition's bucket. It may be called concurrently for
// different partitions.
func (b *buckets) committed(p, n int) { b.starts[p] += n }

// clear drops the references to records, so that they can be garbage collected.
func (b *buckets) clear() { clear(b.sorted[:cap(b.sorted)]) }

// placement is the rule that assigns a batch's records to child partitions (FO-4).
type placement struct {
	count      int  // partitions of the child
	keepsIndex bool // keyless records keep the parent partition's index
	parent     int  // that index
}

// of returns the child partition of a record. The result is the same on every node.
func (p *placement) of(r *model.Record, offset int64) int {
	switch {
	case len(r.Key) > 0:
		return model.KeyPartition(r.Key, p.count)
	case p.keepsIndex:
		return p.parent
	}
	return int((offset + int64(p.parent)) % int64(p.count)) // round robin
}
