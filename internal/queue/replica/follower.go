package replica

import (
	"slices"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/storage/commitlog"
	"github.com/narad-mq/narad/internal/storage/deliveries"
)

// Size limits of one append request.
const (
	chunkMax    = 1 << 20 // bytes of frames; a single frame may be larger
	liveMax     = 4 << 20 // the same for an in-sync follower, where each request costs commits one sync
	segmentsMax = 64      // newest segments that a follower reports
)

// follower is the leader's view of one other replica. Its fields are guarded by the leader's lock.
type follower struct {
	l      *Leader
	volume model.Volume
	link   *link

	removed          bool // the leader no longer replicates to it
	busy             bool // the link owns it until there is nothing left to send
	placed           bool // the follower has reported place in this term
	place            commitlog.LogEnd
	truncateTo       *commitlog.LogEnd   // the position that it must truncate to first
	confirmed        int64               // confirmed log end; -1 = none in this term
	targetEnd        int64               // the leader's log end when the request in flight was built
	retractions      int                 // earlyFrame.retractions at that time
	nearEnd          bool                // its last request reached targetEnd; see awaited
	waitingSince     time.Time           // since when a confirmation is outstanding; zero = none is
	sidecarVersion   int                 // the Leader.sidecarVersion that it has
	sendingVersion   int                 // the version that it will have after the request in flight
	skipsFile        bool                // that request omits an unreadable file
	skippedUpdates   int                 // consecutive updates that omitted a file
	sums             map[string]uint32   // checksums of its sidecar files; owned by the link while busy
	journal          *deliveries.Mark    // what it last reported of the delivery state; nil = unknown, or an older release
	sendingJournal   *deliveries.Mark    // what it must report for sendingVersion to count; owned by the link while busy
	overdue          *peer.AppendRequest // built too late for its RPC, so it goes with the next; owned by the link while busy
	outage           outage              // zero = it responded to the last read
	failures         failures
	transferFailures failures // failed leadership transfers to it as the preferred leader
}

// schedule queues the follower so that it is sent what it lacks. Caller holds the leader's lock.
func (f *follower) schedule() {
	if f.busy || f.removed {
		return
	}
	f.busy = true
	if f.waitingSince.IsZero() {
		f.waitingSince = f.l.now()
	}
	f.link.push(f)
}

// hasAll reports whether the follower needs no request, given that the log ends at end. Caller holds the leader's lock.
func (f *follower) hasAll(end int64) bool {
	return f.placed && f.truncateTo == nil && f.sidecarVersion == f.l.sidecarVersion && f.place.End >= end
}

// inSync reports whether the follower is in InSync. Caller holds the leader's lock.
func (f *follower) inSync() bool { return slices.Contains(f.l.lead.Set.InSync, f.volume) }

// lacks reports whether the follower has reported a log that lacks committed records. That shows from the high
// watermark, which after a crash is before the last commit, or from ReplicaSet.Used if the follower's log is empty.
// Caller holds the leader's lock.
func (f *follower) lacks() bool {
	lead := &f.l.lead
	return f.confirmed >= 0 && f.confirmed < lead.Committed || f.confirmed == 0 && lead.Set.Used && lead.Began > 0
}

// inSyncOrPending reports whether the follower is in sync or proposed to be. Caller holds the leader's lock.
func (f *follower) inSyncOrPending() bool {
	return f.inSync() || slices.Contains(f.l.lead.Pending, f.volume)
}

// awaited reports whether commits wait for the follower, because it is in sync or nearly so. Otherwise a follower that
// is one round trip behind could never catch up while commits continue. Caller holds the leader's lock.
func (f *follower) awaited() bool { return f.nearEnd && !f.l.timedOut(f.volume) || f.inSyncOrPending() }

// wantedEnd returns the offset up to which the follower can be sent records. Caller holds the leader's lock.
func (f *follower) wantedEnd() int64 {
	if f.l.early.continues(f.place) {
		return f.l.early.chunk.Next
	}
	return f.l.log.End()
}

// releaseIfIdle takes the follower from the link if there is nothing to send, and reports whether it did. Caller holds
// the leader's lock, and is the link that owns the follower.
func (f *follower) releaseIfIdle() bool {
	l := f.l
	// A follower that lost confirmed records is sent nothing while it may become leader. Once partly refilled, it could
	// no longer detect its loss.
	ousting := f.lacks() && (f.mayLead() || f.inSyncOrPending())
	if l.ended == nil && !f.removed && !ousting && !f.hasAll(f.wantedEnd()) {
		return false
	}
	f.busy, f.waitingSince, f.failures = false, time.Time{}, failures{}
	if !f.inSync() {
		l.reconcile() // no confirmation is outstanding any more
	}
	l.stateChanged.Broadcast()
	return true
}

// planRequest chooses the follower's next append request; ok is false if there is nothing to send. If the request needs
// the disk, read is not nil and returns it. Only the link that owns the follower may call either function.
func (f *follower) planRequest() (_ peer.AppendRequest, read func() (peer.AppendRequest, error), ok bool) {
	l := f.l
	l.mu.Lock()
	defer l.mu.Unlock()
	if f.releaseIfIdle() {
		return peer.AppendRequest{}, nil, false
	}
	end, news := f.wantedEnd(), l.sidecarVersion
	behind := f.place.End < end
	s := peer.AppendRequest{
		Topic: l.key.Topic, Partition: l.key.Partition, Incarnation: l.id, Epoch: l.lead.Set.Epoch, Volume: f.volume.Instance,
		At: f.place, Committed: l.lead.Committed, Oldest: l.log.OldestOffset(), Recovered: l.lead.Set.Recovered,
	}
	f.targetEnd, f.sendingVersion = end, f.sidecarVersion // unless the request carries the files
	f.sendingJournal, f.retractions = nil, l.early.retractions
	journal := f.journal
	most, bare := chunkMax, !f.placed || f.truncateTo != nil
	switch {
	case !f.placed:
		s.At = invalidPlace() // a probe: the follower responds with its position
		s.Cut, s.To = f.probeCondition()
	case f.truncateTo != nil:
		s.Cut, s.To = true, *f.truncateTo
	case l.early.continues(f.place):
		s.Chunk, behind = l.early.chunk, false
		if f.sidecarVersion == news && l.marked.Load() >= s.Recovered {
			return s, nil, true
		}
	case f.awaited():
		most = liveMax
	}
	planned := s // only this copy escapes to the heap
	return s, func() (peer.AppendRequest, error) {
		if err := l.markRecovered(planned.Recovered); err != nil || bare {
			return planned, err
		}
		return f.fill(planned, news, journal, behind, most)
	}, true
}

// fill adds data to a request: the sidecar files if the follower lacks version news, and up to most bytes of frames if
// it is behind.
func (f *follower) fill(s peer.AppendRequest, news int, journal *deliveries.Mark, behind bool, most int) (_ peer.AppendRequest, err error) {
	l := f.l
	if f.sidecarVersion != news {
		if s.Files, f.skipsFile, err = f.files(journal); err != nil {
			return s, err
		}
		f.sendingVersion = news
	}
	committed := l.log.HighWatermark()  // no sidecar file refers to a later offset
	if behind && s.At.End >= s.Oldest { // otherwise the follower must first drop its log
		s.Chunk, err = l.log.Frames(nil, s.At.End, most)
		if err == nil && s.Chunk.Lost {
			s.Chunk, err = f.fillGap(s.At.End, s.Chunk)
		}
	}
	if err != nil || max(s.At.End, s.Chunk.Next) < committed {
		// A consumer position past the follower's log end would hide new records if that follower became leader
		// (RS-15).
		s.Files, f.sums, f.sendingJournal, f.sendingVersion = nil, nil, nil, f.sidecarVersion
	}
	return s, err
}

// takeOverdue returns the request that missed its RPC, if the follower still belongs to this term.
func (f *follower) takeOverdue() (s peer.AppendRequest, ok bool) {
	if f.overdue == nil {
		return s, false
	}
	s, f.overdue = *f.overdue, nil
	f.l.mu.Lock()
	defer f.l.mu.Unlock()
	return s, f.l.ended == nil && !f.removed
}

// applyResponse applies the response to an append request, and reports whether to back off before the next one. cut is
// the result of locate for a follower that was at an unexpected position.
func (f *follower) applyResponse(a *peer.AppendResponse, cut *commitlog.LogEnd) (rest bool) {
	l := f.l
	l.mu.Lock()
	defer l.mu.Unlock()
	defer l.reconcile()
	if f.retractions != l.early.retractions { // the response may confirm records that this log has dropped since
		f.sums = nil
		return false
	}
	f.nearEnd = a.Status == peer.AppendDone && a.LogEnd.End >= f.targetEnd
	if a.Status != peer.AppendDone {
		f.sums = nil // the follower did not store the files
	}
	journalGrew := f.noteJournal(a)
	switch a.Status {
	case peer.AppendDone:
		if f.truncateTo != nil && f.truncateTo.Salt == 0 && *f.truncateTo != invalidPlace() { // not truncated to a common position, so probe again
			f.placed, f.truncateTo, f.nearEnd = false, nil, false
			return false
		}
		rest = f.placed && a.LogEnd == f.place && f.sidecarVersion == f.sendingVersion && !journalGrew // no progress, so an immediate retry would spin
		if f.sidecarVersion != f.sendingVersion {
			f.noteSidecarsSent()
		}
		f.place, f.placed, f.truncateTo, f.sidecarVersion = a.LogEnd, true, nil, f.sendingVersion
	case peer.AppendEndMismatch:
		f.place, f.placed, f.truncateTo = a.LogEnd, true, cut
		if cut != nil {
			return false
		}
	case peer.AppendFollowerAhead:
		f.placed = false
		l.stepDown(f)
		return true
	case peer.AppendStopping:
		f.placed, f.waitingSince = false, l.now().Add(-followerTimeout) // time out now, so that commits do not wait
		return true
	default:
		f.placed = false
		f.failures.add(l.now(), f.link.backAt())
		return true
	}
	if f.place.End > f.confirmed || a.Status == peer.AppendDone && !rest && f.place.End >= f.targetEnd {
		f.waitingSince = l.now() // the follower made progress, or has all that it was sent
	}
	if f.place.End > max(f.confirmed, l.log.OldestOffset()) { // reaching the oldest offset needs no write of a record
		f.failures = failures{}
	}
	f.confirmed = f.place.End // may decrease, if its disk lost records
	return rest
}
