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

// Commit combines Append and Advance, for a log that is not replicated.
func (l *Log) Commit(recs []Record) (first int64, err error) {
	l.write.Lock()
	defer l.write.Unlock()
	if first, err = l.append(recs, nil); err == nil {
		l.advance(first + int64(len(recs)))
	}
	return first, err
}

// Append writes and fsyncs recs at consecutive offsets starting at first, or fails as a whole. Readers do
// not see the records until Advance. On failure the partial write is truncated, so that a retry stores the
// records once at the same offsets, or else the log is poisoned.
//
// The caller keeps ownership of recs. Their CommittedAt is raised to the value that was stored.
func (l *Log) Append(recs []Record) (first int64, err error) { return l.AppendEarly(recs, nil) }

// AppendEarly is like Append, but calls send between the write and the fsync, so that other replicas can sync the
// records at the same time. send gets the log end that the chunk continues, and may keep the chunk. It runs under
// the write lock. If the append fails after that call, the log is poisoned and never appends to that segment
// again, so the chunk's salt and offsets never name other records.
//
// send is called only for a single frame that continues a segment. A power loss leaves such a frame whole or not
// at all, never as a gap.
func (l *Log) AppendEarly(recs []Record, send func(at LogEnd, c Chunk)) (first int64, err error) {
	l.write.Lock()
	defer l.write.Unlock()
	return l.append(recs, send)
}

// Advance raises the high watermark to the given offset, capped at End, and calls Options.Changed. It
// never lowers the high watermark, does nothing on a closed log and does no I/O. It must not run
// concurrently with Cut.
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

// Begin sets the epoch of new frames; if the newest frame has a higher epoch, that one is used. With
// fresh, the next append starts a new segment, which no other replica has any part of.
func (l *Log) Begin(epoch uint64, fresh bool) {
	l.write.Lock()
	defer l.write.Unlock()
	l.tail.leaderEpoch, l.tail.fresh = epoch, fresh
}

func (l *Log) append(recs []Record, send func(LogEnd, Chunk)) (first int64, err error) {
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
	clampCommitTimes(recs, l.tail.floor)
	if l.tail.end == 0 {
		h := l.newHeader(l.activeBase())
		b := h.encode()
		l.tail.id, *buf = h.identity(), append(*buf, b[:]...)
	}
	*buf = l.encode(*buf, recs, first)
	var written func()
	if send != nil && l.tail.end > 0 && l.tail.released && size <= framePayloadMax { // released: only the fsync can still fail
		written = func() {
			send(LogEnd{l.tail.id.salt, first}, Chunk{Header: l.tail.id.encode(), Frames: slices.Clone(*buf), Next: first + int64(len(recs))})
		}
	}
	if err := l.persist(*buf, written); err != nil {
		return 0, fmt.Errorf("commit to %s at offset %d: %w", l.opt.Dir, first, err)
	}
	l.publish(*buf, recs)
	l.tail.floor = recs[len(recs)-1].CommittedAt
	return first, nil
}

// learnFloor takes the newest commit time from the record at offset last, which another node wrote. If the
// record cannot be read, commit times may go back by the clock skew between the two nodes.
func (l *Log) learnFloor(last int64) {
	if recs, err := l.load(last); err == nil {
		l.tail.floor = max(l.tail.floor, recs[len(recs)-1].CommittedAt)
	}
	l.tail.taken = false
}

// activeBase returns the base offset of the active segment. Caller holds write, so it cannot change.
func (l *Log) activeBase() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.view.active().base
}

// writable returns an error if the log is closed or poisoned. It tries to recover a poisoned log once
// poisonCooldown has passed.
func (l *Log) writable() error {
	if l.closed.Load() {
		return fmt.Errorf("%s: %w", l.opt.Dir, model.ErrLogClosed)
	}
	if l.tail.poison != nil && !l.opt.Clock.Now().Before(l.tail.poisonedUntil) {
		l.leavePoisoned()
	}
	return l.tail.poison
}

// poisonCooldown is how long a log rejects commits after a failed fsync. Callers keep retrying in the
// meantime, and a failing disk needs time to recover.
const poisonCooldown = 10 * time.Second

// leavePoisoned lets a poisoned log continue in a new file. The old file keeps the confirmed records, all
// of which were fsynced successfully. It is truncated after them and never written or synced again. If a
// crash undoes the truncation, the base offset in the new file's name hides the extra bytes.
func (l *Log) leavePoisoned() {
	err := l.removeSurplus(true)
	if err == nil {
		err = l.truncateActive()
	}
	if err != nil {
		l.tail.poisonedUntil = l.opt.Clock.Now().Add(poisonCooldown)
		l.warn("storage: cannot truncate the log after a failed fsync; it still rejects commits", "again_in", poisonCooldown, "err", err)
		return
	}
	if l.tail.end > 0 {
		l.mu.Lock()
		l.view.active().syncFailed = true
		l.mu.Unlock()
		l.roll(l.next.Load())
	} else {
		l.tail.fileDurable = false // nothing of it was confirmed: create puts a new file under its name
	}
	l.tail.poison = nil
	l.warn("storage: the log continues in a new segment after a failed fsync", "segment", segmentName(l.activeBase()))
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
	h := frameHeader{base: base, epoch: max(l.tail.epoch, l.tail.leaderEpoch)}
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

// clampCommitTimes raises commit times so that they never decrease, neither below floor (the newest time
// in the log) nor within the commit.
func clampCommitTimes(recs []Record, floor int64) {
	for i := range recs {
		floor = max(floor, recs[i].CommittedAt)
		recs[i].CommittedAt = floor
	}
}

// persist writes buf at the end of the active segment and fsyncs it. It then empties the high watermark
// file, which may hold an older value. On failure the write is truncated away. written, if not nil, is
// called before the fsync.
func (l *Log) persist(buf []byte, written func()) error {
	base := l.activeBase()
	if !l.tail.fileDurable {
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
		if written != nil {
			written()
		}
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
	l.tail.storedHWM = 0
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
	l.tail.poisonedUntil = l.opt.Clock.Now().Add(poisonCooldown)
	l.opt.Logger.Error("storage: fsync failed; log poisoned",
		"dir", l.opt.Dir, "durable_tail", l.next.Load(), "again_in", poisonCooldown, "err", err)
	l.series.failed("fsync_poisoned")
}

// cut truncates what a failed commit wrote. After a failed fsync the truncation is not synced. It is still
// needed, so that the next open does not accept bytes that the kernel may have lost.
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

// publish adds durable frames to the in-memory state. recs are their records, or nil if the frames were
// replicated from another node. The high watermark does not move.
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

// roll seals the active segment and starts a new one at base. It cannot fail: the old segment is already
// durable, and the new file is created later, before its first frame. No record goes into the old file
// after this, even if the new file cannot be created.
func (l *Log) roll(base int64) {
	l.mu.Lock()
	a := l.view.active()
	var files []disk.File
	if l.unread.Load() < unreadCommitsMax {
		files = l.touch(a.base)
	} else {
		files = l.dropHandle(a)
		a.idx = nil
	}
	l.view.segs = append(l.view.segs, segment{base: base})
	l.tail.end, l.tail.fileDurable = 0, false
	l.mu.Unlock()
	_ = closeAll(files) // synced by the last commit
}
