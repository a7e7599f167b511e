package wal

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/base/workers"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// segmentBytesDefault is the size at which a segment is followed by the next.
const segmentBytesDefault = 64 << 20

// ErrCompacted is returned by a Reader whose next record was in a segment that has been removed because
// all of its records were done.
var ErrCompacted = errors.New("record lies below the oldest WAL segment")

// Entry is a record on its way into the log. The log keeps no reference to it
// after OnDurable, or without OnDurable after the append returned.
type Entry interface {
	// Size is the exact number of bytes AppendTo appends, 1 to BodyMax.
	Size() int
	// AppendTo appends the record's body to dst and returns the extended slice. It
	// is called once, under the log's staging lock: encode, nothing else.
	AppendTo(dst []byte) []byte
}

// Options of a Log. FS, Dir, Clock and Logger are required.
type Options struct {
	FS       disk.FS
	Dir      string // <data>/ingress/produce; created if missing
	Clock    clock.Clock
	Logger   *slog.Logger
	Registry prometheus.Registerer // nil = metrics are not registered
	// SegmentBytes is the length a segment's frames do not pass, except that a
	// segment holds at least one; 0 = 64 MiB.
	SegmentBytes int64
	// Growing turns off preallocation, so files grow with their data. By default retired segments are
	// recycled and zeros are written ahead of the tail, because syncing a growing file costs a journal
	// commit (the package comment has the figures).
	Growing bool
	// ReserveBytes: while the volume has less free space than this plus what the partition
	// logs will take for records not done yet, appends fail with model.ErrDiskReserve before
	// anything is written. 0 = off.
	ReserveBytes int64
	// OnDurable, if set, receives every group of records once it is synced, in seq order and before their
	// appends return: entries[i] has seq first+i. It runs on the committer (see stage) and must not block.
	// It may keep the slice.
	OnDurable func(first uint64, entries []Entry)
}

// Log is the ingress write-ahead log of one node. All methods are safe for
// concurrent use. Two goroutines belong to it: the commit loop, which writes the
// groups that no append writes itself, and maintenance, which stores the
// checkpoint, retires segments and watches the free space.
type Log struct {
	opt     Options
	stage   stage
	tail    tail // committer's own, once it runs
	catalog catalog
	spares  spares
	check   checkpoint
	space   space
	zeros   []byte // what is written ahead of the tail, a step and a block long; nobody writes to it

	next   atomic.Uint64 // first seq that is not durable; moved by the committer
	failed atomic.Pointer[failure]

	signals    signals
	running    sync.WaitGroup
	unregister func() // takes the metrics out of the registry
	closing    closing
}

// signals are how the log's goroutines are woken.
type signals struct {
	committer   chan struct{} // capacity 1; makes the commit loop the committer
	maintenance chan struct{} // capacity 1, see wake
	stop        chan struct{} // closed to end maintenance
}

// failure is the permanent error of a failed log.
type failure struct{ err error }

// closing makes Close run once and return the same result to every caller.
type closing struct {
	once sync.Once
	err  error
}

// Open recovers the log in o.Dir and starts it. It changes no segment before
// all of them have been checked; damage it must not repair is an error that
// matches model.ErrCorrupt and names file and position (decision table in the
// package comment).
func Open(o Options) (*Log, error) {
	if o.SegmentBytes < 0 || o.ReserveBytes < 0 {
		return nil, fmt.Errorf("%w: WAL segment bytes %d, reserve bytes %d: neither may be negative", model.ErrInvalid, o.SegmentBytes, o.ReserveBytes)
	}
	o.SegmentBytes = cmp.Or(o.SegmentBytes, segmentBytesDefault)
	o.Dir = path.Clean(o.Dir)
	if err := disk.MkdirDurable(o.FS, o.Dir); err != nil {
		return nil, fmt.Errorf("ingress WAL: %w", err)
	}
	l := &Log{
		opt:     o,
		catalog: catalog{fs: o.FS, dir: o.Dir},
		zeros:   make([]byte, zeroStep+blockBytes),
		signals: signals{committer: make(chan struct{}, 1), maintenance: make(chan struct{}, 1), stop: make(chan struct{})},
	}
	l.stage.init()
	home, err := o.FS.OpenDir(o.Dir)
	if err != nil {
		return nil, fmt.Errorf("ingress WAL: %w", err)
	}
	l.catalog.home = home
	if err := l.recover(); err != nil {
		if errors.Is(err, syscall.ENOSPC) {
			err = fmt.Errorf("%w: free space on the volume, then start again", err)
		}
		return nil, errors.Join(fmt.Errorf("ingress WAL: %w", err), l.release())
	}
	if l.unregister, err = telemetry.RegisterAll(l.opt.Registry, l.metrics()...); err != nil {
		return nil, errors.Join(fmt.Errorf("ingress WAL: %w", err), l.release())
	}
	l.readSpace()
	l.running.Go(l.commitLoop)
	l.running.Go(l.maintain)
	return l, nil
}

// Append writes one record and returns once it is durable. After the record was
// staged the context no longer matters: the caller gets the true outcome. Errors:
// model.ErrTooLarge, model.ErrDiskReserve, model.ErrWALFailed, model.ErrShuttingDown,
// the context's, or that of creating the next segment, after which the next append
// tries again.
func (l *Log) Append(ctx context.Context, e Entry) error {
	one := [1]Entry{e}
	return l.append(ctx, one[:])
}

// AppendMany writes records under consecutive seqs and returns once all are
// durable. Nothing is staged unless all can be. On an error the records are not
// durable as a whole; a prefix of them may be, and will be read.
func (l *Log) AppendMany(ctx context.Context, es []Entry) error {
	if len(es) == 0 {
		return nil
	}
	return l.append(ctx, es)
}

func (l *Log) append(ctx context.Context, es []Entry) error {
	total := 0
	for _, e := range es {
		n := e.Size()
		if n < 1 {
			return fmt.Errorf("%w: WAL record of %d bytes", model.ErrInvalid, n)
		}
		if n > BodyMax {
			return fmt.Errorf("%w: WAL record of %d bytes, at most %d", model.ErrTooLarge, n, BodyMax)
		}
		total += frameHeaderSize + n
	}
	if total > stagedMax {
		return fmt.Errorf("%w: %d bytes of WAL records at once, at most %d", model.ErrTooLarge, total, stagedMax)
	}
	if l.space.low.Load() {
		l.readSpace() // space may have been freed since the last check
		if l.space.low.Load() {
			return l.noRoom(int64(total) * writesPerRecord)
		}
	}
	at, err := l.stage.add(ctx, es, total, l.failed.Load)
	if err != nil {
		return err
	}
	if at.commits {
		l.commitOwn()
	}
	return at.wait()
}

// Next is the first seq that is not durable yet.
func (l *Log) Next() uint64 { return l.next.Load() }

// Failed returns nil until a write or sync of the log fails. From then until the process restarts, it and
// every append return that error, which matches model.ErrWALFailed.
func (l *Log) Failed() error {
	if f := l.failed.Load(); f != nil {
		return f.err
	}
	return nil
}

// latch fails the log permanently with err, and returns the error that appends will get.
func (l *Log) latch(err error) error {
	f := &failure{fmt.Errorf("%w: %w", model.ErrWALFailed, err)}
	if l.failed.CompareAndSwap(nil, f) {
		l.opt.Logger.Error("ingress WAL failed; appends are refused until restart", "dir", l.opt.Dir, "next_seq", l.next.Load(), "err", err)
	}
	return l.Failed()
}

// closeMax bounds Close: a sync may never end.
const closeMax = 10 * time.Second

// Close writes what is staged, stores and syncs the checkpoint, and removes the spares. It also starts an
// empty segment, so that later damage to the last records can be told apart from a crash. Close is
// idempotent. If the disk does not respond within closeMax, the files are left as after a crash and the
// error matches model.ErrWALFailed.
func (l *Log) Close() error {
	l.closing.once.Do(func() {
		var err error
		if clock.Within(l.opt.Clock, closeMax, func() { err = l.close() }) {
			l.closing.err = err
		} else {
			l.closing.err = fmt.Errorf("%w: the disk is unresponsive; the next start recovers what was accepted", model.ErrWALFailed)
			l.opt.Logger.Error("ingress WAL: not closed", "dir", l.opt.Dir, "waited", closeMax, "err", l.closing.err)
		}
	})
	return l.closing.err
}

func (l *Log) close() error {
	if l.stage.close() {
		workers.Wake(l.signals.committer)
	}
	close(l.signals.stop)
	l.running.Wait()

	err := l.finalCheckpoint()
	if l.Failed() == nil && l.tail.pos != 0 {
		if rerr := l.roll(); rerr != nil {
			l.opt.Logger.Warn("ingress WAL: could not seal the last segment", "dir", l.opt.Dir, "err", rerr)
		}
	}
	err = errors.Join(err, l.compact(), l.trim(0))
	if err != nil {
		l.opt.Logger.Error("produce dispatcher: final checkpoint", "err", err)
	}
	l.unregister()
	return errors.Join(err, l.release())
}

// release closes what the log holds open.
func (l *Log) release() error {
	return errors.Join(l.check.close(), l.releaseActive(), l.catalog.home.Close())
}
