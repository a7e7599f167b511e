package replica

import (
	"time"

	"github.com/narad-mq/narad/internal/storage/commitlog"
)

// A leader sends the frame of a commit to its followers while it syncs the frame itself (RS-2b). The frame is no part
// of the local log until that fsync succeeds, so Lead.End, which bounds the high watermark, does not cover it.

// earlyFrame is the leader's state of frames that are sent before the local fsync. It is guarded by the leader's lock.
type earlyFrame struct {
	at      commitlog.LogEnd // the position that chunk continues
	chunk   commitlog.Chunk  // of the commit in flight; zero = its frames are read from the log
	syncing bool             // the fsync of chunk is running
	began   time.Time        // when it began
	awaited chan struct{}    // closed when that fsync ends; nil = nobody waits
	highest int64            // the highest end of any such frame

	retractions int              // frames whose fsync failed
	retracted   commitlog.LogEnd // the position of a follower that has the last of them
	retractedAt commitlog.LogEnd // the position that such a follower truncates to
}

// continues reports whether the frame is what a follower at position p needs next.
func (e *earlyFrame) continues(p commitlog.LogEnd) bool { return len(e.chunk.Frames) > 0 && p == e.at }

// noteSynced records that the fsync has ended, whatever its result.
func (e *earlyFrame) noteSynced() {
	if e.awaited != nil {
		close(e.awaited)
	}
	e.syncing, e.awaited = false, nil
}

// sendEarly has a frame that is written but not synced sent to the followers that commits wait for.
func (l *Leader) sendEarly(at commitlog.LogEnd, c commitlog.Chunk) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e := &l.early
	e.at, e.chunk, e.syncing, e.began, e.highest = at, c, true, l.now(), max(e.highest, c.Next)
	for _, f := range l.followers {
		if f.awaited() {
			f.schedule()
		}
	}
}

// owesOnlyUnsynced reports whether the follower is in sync, and lacks no record but the frame that the leader is still
// syncing. It does not time out meanwhile: if that fsync hangs, the leader is the one to leave InSync, and it would stay
// eligible to lead if a follower had left first (RS-7b). Caller holds the leader's lock.
func (f *follower) owesOnlyUnsynced() bool {
	l := f.l
	return l.early.syncing && f.inSync() && f.confirmed >= l.early.at.End
}

// discountSync takes the duration of the leader's fsync, which has just succeeded, off the time for which the follower
// has been waited for. Otherwise a stall of storage that the replicas share would remove every follower from InSync as
// soon as the leader's fsync returns. Caller holds the leader's lock.
func (f *follower) discountSync() {
	if f.waitingSince.IsZero() || !f.owesOnlyUnsynced() {
		return
	}
	waited := max(f.l.early.began.Sub(f.waitingSince), 0) // before the fsync
	f.waitingSince = f.l.now().Add(-waited)
}

// retractEarly takes back a frame whose fsync failed. Other records will get its offsets, so no earlier confirmation
// counts, and neither does the response to a request in flight. Commits and duplicate lookups wait until the followers
// have truncated the frame, because a follower that became leader would commit it. Caller holds mu.
func (l *Leader) retractEarly() {
	e := &l.early
	if !e.syncing {
		return
	}
	e.retractions++
	e.retracted, e.retractedAt = commitlog.LogEnd{Salt: e.at.Salt, End: e.chunk.Next}, e.at
	e.chunk = commitlog.Chunk{}
	e.noteSynced()
	l.endState = endRetracted
	for _, f := range l.followers {
		f.placed, f.nearEnd, f.truncateTo, f.confirmed = false, false, nil, -1
		f.schedule()
	}
}

// awaitEarlySync waits for the running fsync, if any, before the log of a follower at position p is compared with the
// local log. The follower may have the frame, and must not truncate it while it can still be committed. If the follower
// has a retracted frame, awaitEarlySync returns the position to truncate to, so that a failing disk need not be read.
func (l *Leader) awaitEarlySync(p commitlog.LogEnd) (to commitlog.LogEnd, retracted bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e := &l.early
	if e.syncing && p.Salt == e.at.Salt && p.End > e.at.End {
		if e.awaited == nil {
			e.awaited = make(chan struct{})
		}
		synced := e.awaited
		l.mu.Unlock()
		<-synced
		l.mu.Lock()
	}
	return e.retractedAt, e.retractions > 0 && p == e.retracted
}
