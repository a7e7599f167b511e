package commitlog

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// Commit is Append and Advance in one, for a log without copies.
func (l *Log) Commit(recs []Record) (first int64, err error) {
	l.write.Lock()
	defer l.write.Unlock()
	if first, err = l.append(recs); err == nil {
		l.advance(first + int64(len(recs)))
	}
	return first, err
}

// Append makes recs durable at consecutive offsets from first on, or fails as a whole: it
// writes their frames and fsyncs. Nobody can read them before Advance. On failure the tail is
// cut, so that a retry lands one copy at the same offsets, or the log is poisoned.
//
// recs stay the caller's, with CommittedAt raised to what was stored.
func (l *Log) Append(recs []Record) (first int64, err error) {
	l.write.Lock()
	defer l.write.Unlock()
	return l.append(recs)
}

// Advance moves the high watermark up to an offset, as far as there are records, and announces
// it. It never moves back, nor on a closed log. It waits for no disk, and is not for the time of a Cut.
func (l *Log) Advance(to int64) {
	if !l.closed.Load() {
		l.advance(min(to, l.next.Load()))
	}
}

func (l *Log) advance(to int64) {
	for was := l.hwm.Load(); was < to; was = l.hwm.Load() {
		if l.hwm.CompareAndSwap(was, to) {
			l.opt.Changed()
		}
	}
}

// Begin has new frames carry epoch, or that of the newest frame if it is higher. With fresh the
// next append goes into a new segment, of which no other node has anything.
func (l *Log) Begin(epoch uint64, fresh bool) {
	l.write.Lock()
	defer l.write.Unlock()
	l.tail.stint, l.tail.fresh = epoch, fresh
}

func (l *Log) append(recs []Record) (first int64, err error) {
	if err := l.writable(); err != nil {
		return 0, err
	}
	first = l.next.Load()
	if len(recs) == 0 {
		return first, nil
	}
	size := int64(0)
	for i := range recs {
		n := envelopeSize(&recs[i])
		size += recordLenSize + n
		if n > maxFrameBytes-recordLenSize {
			return 0, fmt.Errorf("%w: record %d of the commit takes %d bytes, at most %d", model.ErrInvalid, i, n, maxFrameBytes-recordLenSize)
		}
	}
	if l.tail.taken {
		l.learnFloor(first - 1)
	}
	if l.tail.end >= l.opt.SegmentBytes || l.tail.fresh && l.tail.end > 0 {
		l.roll(first)
	}
	buf := l.opt.Cache.buffers.write()
	defer l.opt.Cache.buffers.putWrite(buf)
	*buf = slices.Grow((*buf)[:0], int(segmentHeaderSize+size+frameHeaderSize*(size/framePayloadMax*2+1)))
	raise(recs, l.tail.floor)
	if l.tail.end == 0 {
		h := l.newHeader(l.activeBase())
		b := h.encode()
		l.tail.id, *buf = h.identity(), append(*buf, b[:]...)
	}
	*buf = l.encode(*buf, recs, first)
	if err := l.persist(*buf); err != nil {
		return 0, fmt.Errorf("commit to %s at offset %d: %w", l.opt.Dir, first, err)
	}
	l.publish(*buf, recs)
	l.tail.floor = recs[len(recs)-1].CommittedAt
	return first, nil
}

// learnFloor takes the newest commit time from the record at last, which another node wrote.
// What cannot be read costs no more than the order of two clocks.
func (l *Log) learnFloor(last int64) {
	if recs, err := l.load(last); err == nil {
		l.tail.floor = max(l.tail.floor, recs[len(recs)-1].CommittedAt)
	}
	l.tail.taken = false
}

// activeBase is the base of the active segment. Caller holds write, so it stays.
func (l *Log) activeBase() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.view.active().base
}

// writable refuses a log that was closed, or poisoned less than poisonRest ago.
func (l *Log) writable() error {
	if l.closed.Load() {
		return fmt.Errorf("%s: %w", l.opt.Dir, model.ErrLogClosed)
	}
	if l.tail.poison != nil && !l.opt.Clock.Now().Before(l.tail.rested) {
		l.leavePoisoned()
	}
	return l.tail.poison
}

// poisonRest is how long a log refuses commits after a failed fsync. Whoever commits keeps
// trying meanwhile, and a disk that is ill needs more than a moment.
const poisonRest = 10 * time.Second

// leavePoisoned has a poisoned log go on in a file of its own. The old one keeps what was
// confirmed, all of which had an fsync that succeeded; it is cut there, and never written or
// synced again. Should the cut not last, the name of the new file hides what is behind it.
func (l *Log) leavePoisoned() {
	err := l.removeSurplus(true)
	if err == nil {
		err = l.truncateActive()
	}
	if err != nil {
		l.tail.rested = l.opt.Clock.Now().Add(poisonRest)
		l.warn("storage: cannot cut the log behind a failed fsync; it goes on refusing commits", "again_in", poisonRest, "err", err)
		return
	}
	if l.tail.end > 0 {
		l.mu.Lock()
		l.view.active().spoiled = true
		l.mu.Unlock()
		l.roll(l.next.Load())
	} else {
		l.tail.entered = false // nothing of it was confirmed: create puts a new file under its name
	}
	l.tail.poison = nil
	l.warn("storage: the log goes on in a new segment after a failed fsync", "segment", segmentName(l.activeBase()))
}

func (l *Log) truncateActive() error {
	h, err := l.acquire(l.activeBase())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer l.release(h)
	return h.f.Truncate(l.tail.end)
}

// encode appends the frames of recs, which are one append.
func (l *Log) encode(dst []byte, recs []Record, base int64) []byte {
	h := frameHeader{base: base, epoch: max(l.tail.epoch, l.tail.stint)}
	var raw *[]byte
	if l.opt.Codec.enc != nil {
		raw = l.opt.Cache.buffers.write()
		defer l.opt.Cache.buffers.putWrite(raw)
	}
	for len(recs) > 0 {
		n, size := splitFrame(recs)
		h.count, h.uncompressed = int32(n), size
		dst = l.encodeFrame(dst, raw, recs[:n], h)
		h.base, h.follows = h.end(), true
		recs = recs[n:]
	}
	return dst
}

// splitFrame says how many of recs go into the next frame, and their payload size.
func splitFrame(recs []Record) (n int, size int64) {
	for i := range recs {
		s := recordLenSize + envelopeSize(&recs[i])
		if n > 0 && size+s > framePayloadMax {
			break
		}
		n, size = n+1, size+s
	}
	return n, size
}

func (l *Log) encodeFrame(dst []byte, raw *[]byte, recs []Record, h frameHeader) []byte {
	at := len(dst)
	dst = append(dst, make([]byte, frameHeaderSize)...)
	if raw == nil {
		dst = appendRecords(dst, recs)
	} else {
		*raw = appendRecords((*raw)[:0], recs)
		dst, h.codec = l.opt.Codec.encode(dst, *raw)
	}
	h.compressed = int64(len(dst) - at - frameHeaderSize)
	putFrameHeader(dst[at:], l.tail.id, h)
	return dst
}

func appendRecords(dst []byte, recs []Record) []byte {
	for i := range recs {
		dst = appendRecord(dst, &recs[i])
	}
	return dst
}

// raise makes commit times never decrease: neither below the newest one the log
// has committed, nor within the commit.
func raise(recs []Record, floor int64) {
	for i := range recs {
		floor = max(floor, recs[i].CommittedAt)
		recs[i].CommittedAt = floor
	}
}

// persist makes buf durable at the end of the active segment, and the files say so: the
// high watermark file, which may hold an older boundary, is emptied behind the fsync. On
// failure nothing of buf stays.
func (l *Log) persist(buf []byte) error {
	base := l.activeBase()
	if !l.tail.entered {
		if err := l.create(base); err != nil {
			return err
		}
	}
	h, err := l.acquire(base)
	if err != nil {
		return err
	}
	defer l.release(h)
	began := l.opt.Clock.Now()
	if _, err = h.f.WriteAt(buf, l.tail.end); err == nil {
		l.series.flushed(l.opt.Clock.Now().Sub(began), len(buf))
		err = l.sync(h.f)
	}
	if err == nil && !l.tail.released {
		err = l.releaseHWM()
	}
	if err != nil {
		l.cut(h.f)
	}
	return err
}

func (l *Log) releaseHWM() error {
	began := l.opt.Clock.Now()
	l.tail.vouched = 0
	err := releaseHWM(l.opt.FS, l.opt.Dir)
	l.tail.released = err == nil
	l.series.hwmPersisted(l.opt.Clock.Now().Sub(began), err)
	if err != nil {
		return fmt.Errorf("release high watermark file: %w", err)
	}
	return nil
}

// sync fsyncs the active segment. A failure poisons the log: the kernel may have
// dropped the dirty pages, so a second try would report success for lost bytes.
func (l *Log) sync(f disk.File) error {
	began := l.opt.Clock.Now()
	if err := f.Sync(); err != nil {
		l.poison(err)
		return l.tail.poison
	}
	l.series.synced(l.opt.Clock.Now().Sub(began))
	return nil
}

func (l *Log) poison(err error) {
	l.tail.poison = fmt.Errorf("%s: %w: %w", l.opt.Dir, model.ErrLogPoisoned, err)
	l.tail.rested = l.opt.Clock.Now().Add(poisonRest)
	l.opt.Logger.Error("storage: fsync failed; log poisoned",
		"dir", l.opt.Dir, "durable_tail", l.next.Load(), "again_in", poisonRest, "err", err)
	l.series.failed("fsync_poisoned")
}

// cut removes what a failed commit wrote. After a failed fsync the cut is not synced,
// only made: the bytes the kernel may have lost must not be taken for good ones by the
// next open.
func (l *Log) cut(f disk.File) {
	poisoned := l.tail.poison != nil
	err := f.Truncate(l.tail.end)
	if err == nil && !poisoned {
		err = f.Sync()
	}
	if err != nil && !poisoned {
		l.poison(err)
	}
}

// publish takes durable frames into the log; recs are their records, none if another node
// wrote them. The high watermark stays.
func (l *Log) publish(buf []byte, recs []Record) {
	now := l.opt.Clock.Now().UnixNano()
	l.mu.Lock()
	defer l.mu.Unlock()
	a := l.view.active()
	if l.tail.end == 0 {
		l.tail.end, buf = segmentHeaderSize, buf[segmentHeaderSize:]
		a.first = now
		l.view.salt = l.tail.id.salt
	}
	if a.idx == nil {
		a.idx = newIndex(a.base)
	}
	a.idx.id = l.tail.id
	for len(buf) > 0 {
		h, _ := parseFrameHeader(buf, l.tail.id) // encoded by this log, or checked by Take
		a.idx.add(h, l.tail.end)
		l.tail.epoch = h.epoch
		l.tail.end, buf = l.tail.end+h.size(), buf[h.size():]
	}
	a.size, a.last = l.tail.end, now
	if len(recs) > 0 && l.unread.Load() < unreadCommitsMax {
		l.unread.Add(1)
		l.cacheWritten(recs, l.next.Load())
	}
	l.tail.fresh = false
	l.next.Store(a.idx.scanned.base)
}

// roll seals the active segment and has the log go on in one at base. All of the old one is
// durable already, and its successor's file is made before the first frame that goes there, so
// there is nothing here that can fail: from now on no record gets into the old file, whatever
// becomes of the new one.
func (l *Log) roll(base int64) {
	l.mu.Lock()
	a := l.view.active()
	var files []disk.File
	if l.unread.Load() < unreadCommitsMax {
		files = l.touch(a.base)
	} else {
		files = l.letGo(a)
		a.idx = nil
	}
	l.view.segs = append(l.view.segs, segment{base: base})
	l.tail.end, l.tail.entered = 0, false
	l.mu.Unlock()
	_ = closeAll(files) // synced by the last commit
}
