package wal

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/workers"
	"github.com/narad-mq/narad/internal/storage/disk"
)

const (
	// spaceEvery is how often the free space is checked while records arrive, even far from the reserve,
	// because other programs also fill the volume.
	spaceEvery = 250 * time.Millisecond
	// owedMax bounds the space kept free for writing accepted records to the partition logs. Most
	// partition leaders are on other nodes, so a large backlog must not reserve its full size and block
	// produces.
	owedMax = 64 << 20
	// writesPerRecord is how often a node writes a record whose partition it leads: once to the WAL and
	// once to the partition log.
	writesPerRecord = 2

	// The default reserve is a percentage of the volume, up to a maximum.
	reserveDefaultPercent = 5
	reserveDefaultMax     = 64 << 20
)

// DefaultReserve returns the disk reserve, in bytes, to use when none is configured.
func DefaultReserve(fsys disk.FS, dir string) (int64, error) {
	space, err := fsys.Space(dir)
	return int64(min(reserveDefaultMax, space.Total/100*reserveDefaultPercent)), err
}

// space is the disk reserve's state.
type space struct {
	low    atomic.Bool  // appends are rejected
	asked  atomic.Bool  // something was written since the last check, which is old
	readAt atomic.Int64 // Unix ns of the last check

	// Bytes reserved since the start, and bytes of those that were written. The difference is in flight,
	// and a free space check may not see it yet.
	taken, written atomic.Int64
	// limit is the highest value of taken that leaves the reserve untouched, as of the last check.
	limit atomic.Int64
	// The free bytes at the last check, and the bytes kept free for undispatched records.
	available, owed atomic.Int64

	mu      sync.Mutex // held during a check; guards failing
	failing bool       // the last check failed
}

// noteWritten completes a takeSpace, and requests a free space check if the last one is old.
func (l *Log) noteWritten(n int64) {
	l.space.written.Add(n)
	if l.opt.ReserveBytes == 0 || l.opt.Clock.Now().UnixNano()-l.space.readAt.Load() < int64(spaceEvery) {
		return
	}
	l.space.asked.Store(true)
	workers.Wake(l.signals.maintenance)
}

// watchSpace checks the free space if that was requested or while appends are being rejected.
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

// TakeSpace reserves n bytes for another writer on the volume, for records that were not yet acknowledged.
// It returns model.ErrDiskReserve if they would use the disk reserve. On success the caller must call
// written once the bytes are on disk or the write is abandoned.
func (l *Log) TakeSpace(n int64) (written func(), err error) {
	if err := l.takeSpace(n); err != nil {
		return nil, err
	}
	return func() { l.noteWritten(n) }, nil
}

// takeSpace is TakeSpace for the committer; noteWritten completes it. Far from the reserve it is one
// atomic addition. Near the reserve it checks the free space on every call, so that fast writers cannot
// overrun it.
func (l *Log) takeSpace(n int64) error {
	if l.opt.ReserveBytes > 0 && !l.space.take(n) {
		l.readSpace()
		if !l.space.take(n) {
			if l.space.low.Load() {
				workers.Wake(l.signals.maintenance) // to check again
			}
			return l.noRoom(n)
		}
	}
	return nil
}

// noRoom returns the error for rejecting n bytes, with the figures of the last check. The figures are for
// the server log; clients see only the sentinel's text.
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

// LowOnSpace reports whether the last check found too little free space to accept appends.
func (l *Log) LowOnSpace() bool { return l.space.low.Load() }

// readSpace compares the free space with the reserve. If the free space cannot be read, the previous
// result stays in force.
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
