package partition

import (
	"context"
	"maps"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

// Bounds of what a partition remembers of searches. Past them, or past the node's share for all
// partitions (Dedup), a commit that comes late is stored again.
const (
	soughtMax  = 1 << 13     // records: the last so many at least, and twice as many at most
	soughtKeep = time.Minute // after the last search: longer than a connection holds a request back
)

// soughtRecordBytes is what a record takes in the map, with the map's spare capacity.
const soughtRecordBytes = 80

// inRun is the offset of a record that the running cycle commits.
const inRun = model.NotStored - 1

// sought are the records that were searched for lately. The commit that their sender gave up on may still be on
// its way, and arrive after the search: so of all commits of such a record the first is stored, and the others are
// refused (DSP-9). Guarded by the produce lock; nil = there are none.
type sought struct {
	records map[model.Source]soughtRecord
	asked   int // records so far
	peak    int // most records at once: a map does not shrink
	expires time.Time
}

type soughtRecord struct {
	offset int64 // where it was stored since it was first searched for, or model.NotStored
	asked  int   // when it was last
}

// findSources is Find for sources without a key.
func (p *Partition) findSources(ctx context.Context, sources []model.Source, since int64) ([]int64, error) {
	known := map[int]int64{}             // by place in sources
	err := p.settled(ctx, func() error { // before the log is read: no commit falls between the two
		now := p.clk.Now()
		p.sought = p.sought.unlessExpired(now)
		for i, s := range sources {
			if at := p.sought.offset(s); at >= 0 {
				known[i] = at
			}
		}
		p.sought = p.sought.with(sources, now)
		p.soughtMemory.Set(int64(p.sought.peak) * soughtRecordBytes)
		return nil
	})
	if err != nil {
		return nil, err
	}
	offsets, err := p.log.Find(ctx, sources, since, clockSkewMax)
	if err != nil {
		return nil, err
	}
	for i, at := range known { // the log may not show them any more, and each next commit would be refused
		offsets[i] = at
	}
	return offsets, nil
}

func (s *sought) unlessExpired(now time.Time) *sought {
	if s == nil || now.After(s.expires) {
		return nil
	}
	return s
}

func (s *sought) offset(source model.Source) int64 {
	if s != nil {
		if r, ok := s.records[source]; ok {
			return r.offset
		}
	}
	return model.NotStored
}

// move changes the offset of a record, if it is one of these.
func (s *sought) move(source model.Source, offset int64) {
	if r, ok := s.records[source]; ok {
		s.records[source] = soughtRecord{offset, r.asked}
	}
}

// with adds the sources of a search, for which the oldest make room.
func (s *sought) with(sources []model.Source, now time.Time) *sought {
	if s == nil {
		s = &sought{records: map[model.Source]soughtRecord{}}
	}
	for _, source := range sources[:min(len(sources), soughtMax)] {
		if source != (model.Source{}) {
			s.asked++
			s.records[source] = soughtRecord{s.offset(source), s.asked}
		}
	}
	s.peak = max(s.peak, len(s.records))
	if len(s.records) > 2*soughtMax { // seldom, for it goes through all
		maps.DeleteFunc(s.records, func(_ model.Source, r soughtRecord) bool { return r.asked <= s.asked-soughtMax })
	}
	s.expires = now.Add(soughtKeep)
	return s
}

// admit takes a batch into the running cycle, unless a record of it is stored, or in that already.
func (s *sought) admit(b *batch) error {
	for i := range b.recs {
		if s.offset(b.recs[i].Source) != model.NotStored {
			return model.ErrRepeated
		}
	}
	for i := range b.recs {
		s.move(b.recs[i].Source, inRun)
	}
	return nil
}

// note takes in what became of a cycle. Where it failed and may have stored something, nothing more is committed to
// this log before that is known, or it is opened anew.
func (s *sought) note(run []*batch, stored bool) {
	for _, b := range run {
		if stored && b.err != nil {
			continue
		}
		for i := range b.recs {
			switch source := b.recs[i].Source; {
			case s.offset(source) != inRun:
			case stored:
				s.move(source, b.first+int64(i))
			default:
				s.move(source, model.NotStored)
			}
		}
	}
}
