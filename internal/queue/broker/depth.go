package broker

import (
	"strconv"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/partition"
	"github.com/narad-mq/narad/internal/storage/commitlog"
	"github.com/narad-mq/narad/internal/storage/datadir"
	"github.com/narad-mq/narad/internal/storage/position"
)

// ageReadMax is how long to wait for a record's commit time to be read from disk.
const ageReadMax = time.Second

// ages caches the commit times of a partition's oldest ready and oldest unsettled
// records, so that a queue that does not move is read from disk only once.
type ages struct {
	ready, unsettled atomic.Pointer[stamp]
	reads            singleflight.Group // keyed by offset, so a hung read blocks only one goroutine
}

// stamp holds a record's commit time (at) and when it was last seen to be the
// oldest record (seen), in Unix milliseconds.
type stamp struct{ offset, at, seen int64 }

// age returns the age in milliseconds of the record at offset, without I/O. If the
// queue has advanced since the stamp was taken, it returns the age that the oldest
// record had then. Without a stamp it estimates from the oldest segment.
func (s *stamp) age(g *partition.Gauges, offset int64, now time.Time) int64 {
	switch {
	case offset >= g.HighWatermark || g.OldestSegmentAt.IsZero():
		return 0
	case s == nil:
		return max(0, now.Sub(g.OldestSegmentAt).Milliseconds())
	case s.offset != offset:
		return max(0, s.seen-s.at)
	}
	return max(0, now.UnixMilli()-s.at)
}

// depth returns the queue depth for the state g. It does no I/O; see readAges.
func (a *ages) depth(g *partition.Gauges, now time.Time) model.Depth {
	return model.Depth{
		Ready: g.Ready, Leased: g.Leased, Delayed: g.Delayed + g.Scheduled, BlockedBy: g.BlockedBy,
		OldestReadyAgeMS:     a.ready.Load().age(g, g.FirstReady, now),
		OldestUnsettledAgeMS: a.unsettled.Load().age(g, g.FirstUnsettled, now),
	}
}

// readAges updates the cached commit times of a partition for the state g.
func (b *Broker) readAges(t *topic, p int, g *partition.Gauges) {
	a := &t.slot(p).ages
	read := func(offset int64) *stamp {
		if offset >= g.HighWatermark {
			return &stamp{offset: -1}
		}
		at, ok := b.committedAt(t, p, offset)
		if !ok {
			return nil
		}
		return &stamp{offset, at, b.opts.Clock.Now().UnixMilli()}
	}
	s := read(g.FirstUnsettled)
	a.unsettled.Store(s)
	if g.FirstReady != g.FirstUnsettled {
		s = read(g.FirstReady)
	}
	a.ready.Store(s)
}

// committedAt returns the commit time of a record. It does not open the log or
// delay its idle eviction.
func (b *Broker) committedAt(t *topic, p int, offset int64) (at int64, ok bool) {
	a := &t.slot(p).ages
	for _, s := range []*stamp{a.unsettled.Load(), a.ready.Load()} {
		if s != nil && s.offset == offset {
			return s.at, true
		}
	}
	read := a.reads.DoChan(strconv.FormatInt(offset, 10), func() (any, error) {
		if pt := t.open(p); pt != nil {
			return pt.Log().CommittedAt(offset)
		}
		dir, err := datadir.PartitionDir(b.opts.DataDir, t.name, p)
		if err != nil {
			return nil, err
		}
		return commitlog.CommittedAt(b.logOptions(t, p, dir), offset)
	})
	timer := b.opts.Clock.NewTimer(ageReadMax)
	defer timer.Stop()
	select {
	case r := <-read:
		at, _ = r.Val.(int64)
		return at, r.Err == nil
	case <-timer.C():
		return 0, false
	}
}

// gauges returns the state of a partition that this node leads: from memory if it
// is open, otherwise from its files. Loaded is false if the files do not show the
// log end or the consumer position. The partition is opened only if this node has
// just become its leader, because a follower's files may lack both, or if some of
// its messages are not ready.
func (b *Broker) gauges(v *model.TopicView, p int) (partition.Gauges, error) {
	t := b.entry(v.Name)
	if t != nil && t.id == v.ID {
		if pt := t.open(p); pt != nil {
			return pt.Gauges(), nil
		}
	}
	st, clean, err := b.logStats(v, p)
	switch {
	case err != nil:
		return partition.Gauges{}, err
	case v.SetOf(p) != nil && (!clean || t != nil && t.hasTransferredQueue(p)):
		id := model.PartitionID{Topic: v.Name, Incarnation: v.ID, Partition: p}
		return withPartition(b, id, func(pt *partition.Partition) (partition.Gauges, error) { return pt.Gauges(), nil })
	case !clean:
		return partition.Gauges{Stats: st}, nil
	case st.HighWatermark == 0:
		return partition.GaugesAt(st, model.NoPosition()), nil
	}
	dir, err := datadir.PartitionDir(b.opts.DataDir, v.Name, p)
	if err != nil {
		return partition.Gauges{}, err
	}
	if pos, err := position.Load(b.opts.FS, dir, v.ID); err == nil {
		if b.holdsBack(dir, v.ID, pos) {
			id := model.PartitionID{Topic: v.Name, Incarnation: v.ID, Partition: p}
			return withPartition(b, id, func(pt *partition.Partition) (partition.Gauges, error) { return pt.Gauges(), nil })
		}
		return partition.GaugesAt(st, pos), nil
	}
	return partition.Gauges{Stats: st}, nil
}

// depth returns the queue depth for the state g with exact ages, or nil if it is
// unknown.
func (b *Broker) depth(v *model.TopicView, p int, g *partition.Gauges) *model.Depth {
	if !g.Loaded || g.EndOpen {
		return nil
	}
	if g.Unsettled() == 0 {
		return &model.Depth{Delayed: g.Scheduled}
	}
	t, _, err := b.lookupIncarnation(v.Name, v.ID)
	if err != nil {
		return nil
	}
	b.readAges(t, p, g)
	b.dropTooOld(t, v, p, g)
	d := t.slot(p).ages.depth(g, b.opts.Clock.Now())
	return &d
}

// forget drops the cached state of a partition that another node leads from now on.
func (s *slot) forget() {
	s.led.Store(false)
	s.snapshot.Store(nil)
	s.ages.ready.Store(nil)
	s.ages.unsettled.Store(nil)
}
