package wal

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
)

const (
	// spaceEvery is how often the free space is looked at while records come and
	// nothing else calls for it: other programs fill volumes too.
	spaceEvery = 250 * time.Millisecond
	// owedMax bounds what is kept free for the copies that the partition logs have
	// yet to make of accepted records. Most owners are on other nodes, so a backlog
	// without an end must not refuse a produce for its whole size.
	owedMax = 64 << 20
	// copies is how often a record is written on a node that owns its partition:
	// here, and in the partition's log.
	copies = 2

	// The reserve where none is configured: a share of the volume, up to a bound.
	reserveDefaultPercent = 5
	reserveDefaultMax     = 64 << 20
)

// DefaultReserve is the reserve, in bytes, of a volume that none is configured for.
func DefaultReserve(fsys disk.FS, dir string) (int64, error) {
	space, err := fsys.Space(dir)
	return int64(min(reserveDefaultMax, space.Total/100*reserveDefaultPercent)), err
}

// space is the disk reserve's state.
type space struct {
	low    atomic.Bool  // appends are refused
	asked  atomic.Bool  // something was written since the last look, and that is old
	readAt atomic.Int64 // Unix ns of the last look

	// All that was taken since the start, and how much of it was written; what lies between
	// is under way, and a look may not see it yet.
	taken, written atomic.Int64
	// limit is how far taken may go before the reserve is touched, as of the last look.
	limit atomic.Int64
	// What that look found free, and kept free for the copies of accepted records.
	available, owed atomic.Int64

	mu      sync.Mutex // held while looking; guards failing
	failing bool       // the last look failed
}

// noteWritten ends what takeSpace began, and asks for a look at the free space if the last one
// is old.
func (l *Log) noteWritten(n int64) {
	l.space.written.Add(n)
	if l.opt.ReserveBytes == 0 || l.opt.Clock.Now().UnixNano()-l.space.readAt.Load() < int64(spaceEvery) {
		return
	}
	l.space.asked.Store(true)
	wake(l.signals.maintenance)
}

// watchSpace looks at the free space if it is asked for, or appends are refused.
func (l *Log) watchSpace(now time.Time) (again time.Time) {
	if !l.space.asked.Load() && !l.space.low.Load() {
		return time.Time{}
	}
	if at := time.Unix(0, l.space.readAt.Load()).Add(spaceEvery); !now.Before(at) {
		l.readSpace()
	}
	if l.space.low.Load() {
		return time.Unix(0, l.space.readAt.Load()).Add(spaceEvery)
	}
	return time.Time{}
}

// TakeSpace asks for room for n bytes that others write to the volume, for records that nobody
// was promised: model.ErrDiskReserve if they would touch the reserve. Who gets it calls written
// once they are on the disk, or will not be.
func (l *Log) TakeSpace(n int64) (written func(), err error) {
	if err := l.takeSpace(n); err != nil {
		return nil, err
	}
	return func() { l.noteWritten(n) }, nil
}

// takeSpace is TakeSpace for the committer; noteWritten ends it. Far from the reserve it is an
// addition; near it, a look each time, so that no speed of writing gets past it.
func (l *Log) takeSpace(n int64) error {
	if l.opt.ReserveBytes > 0 && !l.space.take(n) {
		l.readSpace()
		if !l.space.take(n) {
			if l.space.low.Load() {
				wake(l.signals.maintenance) // to look again
			}
			return l.noRoom(n)
		}
	}
	return nil
}

// noRoom refuses n bytes, with the numbers of the last look. They are for the log: a client is told
// the sentinel's text.
func (l *Log) noRoom(n int64) error {
	return fmt.Errorf("%w: %d bytes are free, the reserve takes %d and undispatched messages %d; this needs %d",
		model.ErrDiskReserve, l.space.available.Load(), l.opt.ReserveBytes, l.space.owed.Load(), n)
}

func (s *space) take(n int64) bool {
	if s.taken.Add(n) <= s.limit.Load() {
		return true
	}
	s.taken.Add(-n) // a smaller write may still fit
	return false
}

// readSpace compares the free space with the reserve. If it cannot be read, the
// last verdict stands.
func (l *Log) readSpace() {
	if l.opt.ReserveBytes == 0 {
		return
	}
	l.space.mu.Lock()
	defer l.space.mu.Unlock()
	l.space.asked.Store(false)
	l.space.readAt.Store(l.opt.Clock.Now().UnixNano())
	written := l.space.written.Load()
	room, err := l.opt.FS.Space(l.opt.Dir)
	if err != nil {
		if !l.space.failing {
			l.opt.Logger.Warn("ingress WAL: free space cannot be read", "dir", l.opt.Dir, "err", err)
		}
		l.space.failing = true
		if !l.space.low.Load() {
			l.space.limit.Store(written + l.opt.ReserveBytes)
		}
		return
	}
	l.space.failing = false
	owed := min(l.catalog.undone(l.Checkpoint()), owedMax)
	available := int64(min(room.Available, 1<<62))
	l.space.available.Store(available)
	l.space.owed.Store(owed)
	spare := available - l.opt.ReserveBytes - owed
	l.space.limit.Store(written + spare)
	low := spare < 0
	if low == l.space.low.Swap(low) {
		return
	}
	if low {
		l.opt.Logger.Warn("disk almost full; appends are refused", "dir", l.opt.Dir,
			"available_bytes", room.Available, "reserve_bytes", l.opt.ReserveBytes, "undispatched_bytes", owed)
	} else {
		l.opt.Logger.Info("disk has room again; appends are accepted", "dir", l.opt.Dir,
			"available_bytes", room.Available, "reserve_bytes", l.opt.ReserveBytes, "undispatched_bytes", owed)
	}
}
