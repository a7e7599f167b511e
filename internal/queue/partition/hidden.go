package partition

import (
	"slices"

	"github.com/narad-mq/narad/internal/storage/commitlog"
)

// passMax bounds how many hidden records one call of Slab passes over.
const passMax = 65_536

func isHidden(r commitlog.Stored) bool { return r.Attrs.Hidden() }

// Slab is commitlog.Log.Slab without the hidden records. A batch of only such records is empty, and also
// ends after those that follow.
func (p *Partition) Slab(dst []commitlog.Stored, from int64, lim commitlog.SlabLimit) (commitlog.Slab, error) {
	s, err := p.log.Slab(dst, from, lim)
	if err != nil || p.scheduler.Load() == nil {
		return s, err
	}
	read := s.Records[len(dst):]
	if len(read) > 0 && s.Skipped == 0 && !slices.ContainsFunc(read, func(r commitlog.Stored) bool { return !isHidden(r) }) {
		s.Next, s.Gated = p.passHidden(s.Next, s.Next+passMax), 0
	}
	s.Records = s.Records[:len(dst)+len(slices.DeleteFunc(read, isHidden))]
	return s, nil
}

// passHidden returns the first offset from one on that is not a hidden record, or about until. It stops at
// a record that cannot be read, and leaves the error to the caller's read.
func (p *Partition) passHidden(from, until int64) int64 {
	var recs []commitlog.Stored
	for n := 1; from < until && p.scheduler.Load() != nil; n = min(4*n, scanRecordsMax) {
		if recs, _ = p.log.ReadRun(recs[:0], from, n, scanBytesMax); len(recs) == 0 {
			break
		}
		for _, r := range recs {
			if !isHidden(r) {
				return from
			}
			from++
		}
	}
	return from
}
