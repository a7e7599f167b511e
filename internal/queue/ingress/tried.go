package ingress

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"sync/atomic"

	"github.com/narad-mq/narad/internal/base/model"
)

// numbers gives each record that this process accepts a source of its own.
type numbers struct {
	origin uint64
	last   atomic.Uint64
}

func newNumbers() *numbers {
	var b [8]byte
	rand.Read(b[:])
	return &numbers{origin: model.NumberSource(binary.BigEndian.Uint64(b[:]), 0).Origin}
}

func (n *numbers) next() model.Source { return model.NumberSource(n.origin, n.last.Add(1)) }

// mayBeStored reports whether an earlier try may have stored a record, by this process or by one
// before it, or whether the WAL may have it twice.
func (s *scheduler) mayBeStored(r *record) bool {
	return r.tried || r.Source.Origin != s.origin || r.AcceptedAt <= s.moving.doubted
}

// commit stores the records of a flight, but for those that an earlier try has stored.
func (f *flight) commit(ctx context.Context, r *result) {
	if f.since == 0 {
		r.first, r.err = f.to.Commit(ctx, f.from.topic.name, int(f.at.partition), f.recs)
		return
	}
	if f.commitRest(ctx, r); errors.Is(r.err, model.ErrRepeated) {
		// An earlier try came after the search. As a failure it would send the records to another partition too.
		f.commitRest(ctx, r)
	}
}

// commitRest asks the owner what it has, and stores the other records.
func (f *flight) commitRest(ctx context.Context, r *result) {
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
	place := map[model.Source]int64{} // in recs. A process that was killed may leave a record and its copy in the WAL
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

// offset is where the partition has the flight's record i.
func (r *result) offset(i int) int64 {
	if r.offsets != nil {
		return r.offsets[i]
	}
	return r.first + int64(i)
}
