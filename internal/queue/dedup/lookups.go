package dedup

import (
	"context"
	"maps"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

// Limits on the lookups that a partition remembers. Beyond them, or beyond the
// node's share for all partitions (Budget), a delayed commit is stored as a
// duplicate.
const (
	lookupsMax  = 1 << 13     // at least this many records are remembered, and at most twice as many
	lookupsKeep = time.Minute // counted from the last lookup; longer than a connection can delay a request
)

// clockSkewMax is the assumed maximum clock difference between two nodes when one
// tells the other from what time on to search for a record. With a larger skew, a
// record may be stored twice.
const clockSkewMax = 2 * time.Second

// lookupRecordBytes is the memory of one map entry, including the map's spare
// capacity.
const lookupRecordBytes = 80

// inCycle is the placeholder offset of a record that the running cycle is committing.
const inCycle = model.NotStored - 1

// recentLookups holds the records that were recently looked up with Find. A commit
// that its sender gave up on may still be in flight and arrive after the lookup. So
// only the first commit of such a record is stored, and later ones are rejected
// (DSP-9). It is guarded by the produce lock; nil means no lookups.
type recentLookups struct {
	records map[model.DedupID]lookupRecord
	asked   int // number of records looked up so far
	peak    int // largest size of records, because a map does not shrink
	expires time.Time
}

type lookupRecord struct {
	offset int64 // where it has been stored since its first lookup, or model.NotStored
	asked  int   // sequence number of its last lookup
}

// findInLog implements Find for dedup ids that are not idempotency keys.
func (x *Index) findInLog(ctx context.Context, ids []model.DedupID, since int64) ([]int64, error) {
	known := map[int]int64{}                    // offsets by index in ids
	err := x.p.AfterCommits(ctx, func() error { // before the log is read, so that no commit is missed
		now := x.clk.Now()
		x.recentLookups = x.recentLookups.unlessExpired(now)
		for i, s := range ids {
			if at := x.recentLookups.offset(s); at >= 0 {
				known[i] = at
			}
		}
		x.recentLookups = x.recentLookups.with(ids, now)
		x.lookupsMemory.Set(int64(x.recentLookups.peak) * lookupRecordBytes)
		return nil
	})
	if err != nil {
		return nil, err
	}
	offsets, err := x.log.Find(ctx, ids, since, clockSkewMax)
	if err != nil {
		return nil, err
	}
	for i, at := range known { // the log may no longer show these, yet every retry would be rejected
		offsets[i] = at
	}
	return offsets, nil
}

func (s *recentLookups) unlessExpired(now time.Time) *recentLookups {
	if s == nil || now.After(s.expires) {
		return nil
	}
	return s
}

func (s *recentLookups) offset(id model.DedupID) int64 {
	if s != nil {
		if r, ok := s.records[id]; ok {
			return r.offset
		}
	}
	return model.NotStored
}

// move sets the offset of a record if it was recently looked up.
func (s *recentLookups) move(id model.DedupID, offset int64) {
	if r, ok := s.records[id]; ok {
		s.records[id] = lookupRecord{offset, r.asked}
	}
}

// with adds the dedup ids of a lookup, evicting the oldest entries if necessary.
func (s *recentLookups) with(ids []model.DedupID, now time.Time) *recentLookups {
	if s == nil {
		s = &recentLookups{records: map[model.DedupID]lookupRecord{}}
	}
	for _, id := range ids[:min(len(ids), lookupsMax)] {
		if id != (model.DedupID{}) {
			s.asked++
			s.records[id] = lookupRecord{s.offset(id), s.asked}
		}
	}
	s.peak = max(s.peak, len(s.records))
	if len(s.records) > 2*lookupsMax { // done rarely, because it scans the whole map
		maps.DeleteFunc(s.records, func(_ model.DedupID, r lookupRecord) bool { return r.asked <= s.asked-lookupsMax })
	}
	s.expires = now.Add(lookupsKeep)
	return s
}

// admit accepts a batch into the running cycle, unless one of its records is
// already stored or already in the cycle.
func (s *recentLookups) admit(recs []model.Record) error {
	for i := range recs {
		if s.offset(recs[i].DedupID) != model.NotStored {
			return model.ErrDuplicate
		}
	}
	for i := range recs {
		s.move(recs[i].DedupID, inCycle)
	}
	return nil
}

// resolve records the outcome of a record that admit accepted. After a failure it counts as not stored. That
// is safe: if the failed cycle may have stored something, the log accepts no commit until the outcome is known
// or the log is reopened.
func (s *recentLookups) resolve(id model.DedupID, offset int64, committed bool) {
	if !committed {
		offset = model.NotStored
	}
	if s.offset(id) == inCycle {
		s.move(id, offset)
	}
}
