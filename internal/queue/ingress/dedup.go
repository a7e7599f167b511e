package ingress

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"sync/atomic"

	"github.com/narad-mq/narad/internal/base/model"
)

// dedupIDs gives each record that this process accepts a unique dedup id (model.Source).
type dedupIDs struct {
	origin uint64
	last   atomic.Uint64
}

func newDedupIDs() *dedupIDs {
	var b [8]byte
	rand.Read(b[:])
	return &dedupIDs{origin: model.NumberSource(binary.BigEndian.Uint64(b[:]), 0).Origin}
}

func (n *dedupIDs) next() model.Source { return model.NumberSource(n.origin, n.last.Add(1)) }

// mayBeStored reports whether this process or an earlier one may already have committed a record, or
// whether the WAL may contain it twice.
func (s *scheduler) mayBeStored(r *record) bool {
	return r.tried || r.Source.Origin != s.origin || r.AcceptedAt <= s.reappend.maybeCopiedAt
}

// commit stores the records of a task, except those that an earlier attempt stored.
func (f *task) commit(ctx context.Context, r *result) {
	if f.since == 0 {
		r.first, r.err = f.to.Commit(ctx, f.from.topic.name, int(f.at.partition), f.recs)
		return
	}
	if f.commitRest(ctx, r); errors.Is(r.err, model.ErrRepeated) {
		// An earlier attempt completed after the lookup. Retry here, because reporting a failure could
		// reroute the records to a second partition.
		f.commitRest(ctx, r)
	}
}

// commitRest asks the leader which records it has, and commits the others.
func (f *task) commitRest(ctx context.Context, r *result) {
	topic, partition := f.from.topic.name, int(f.at.partition)
	sources := make([]model.Source, len(f.recs))
	for i := range f.recs {
		sources[i] = f.recs[i].Source
	}
	offsets, err := f.to.Find(ctx, topic, partition, sources, f.since)
	if r.err = err; err != nil {
		return
	}
	recs := make([]model.Record, 0, len(f.recs))
	place := map[model.Source]int64{} // index in recs; a killed process may leave both a record and its copy in the WAL
	for i, s := range sources {
		if _, again := place[s]; !again && offsets[i] < 0 {
			place[s] = int64(len(recs))
			recs = append(recs, f.recs[i])
		}
	}
	if len(recs) > 0 {
		r.first, r.err = f.to.Commit(ctx, topic, partition, recs)
	}
	for i, s := range sources {
		if offsets[i] < 0 {
			offsets[i] = r.first + place[s]
		}
	}
	r.offsets = offsets
}

// offset returns the partition offset of the task's record i.
func (r *result) offset(i int) int64 {
	if r.offsets != nil {
		return r.offsets[i]
	}
	return r.first + int64(i)
}
