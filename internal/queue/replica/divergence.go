package replica

import (
	"errors"
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/storage/commitlog"
)

// logEndState is what a leader knows about the end of the log that it inherited (RS-4d).
type logEndState uint8

const (
	endOpen      logEndState = iota // a follower may have more records
	endGrowing                      // a follower has more, and they are being fetched
	endFixed                        // a commit or a duplicate lookup relies on the end
	endRetracted                    // a follower may have records whose local fsync failed, and must truncate them
)

// endsAt reports whether a follower at position p has exactly this log. If the local log has lost its end, the position
// proves nothing.
func (l *Leader) endsAt(p commitlog.LogEnd) bool { return p == l.log.LogEnd() && l.log.Held() == p.End }

// locate compares the follower's log with the local log, and returns the position that the follower must truncate to.
// invalidPlace means its own high watermark. nil means that the follower can continue where it is, or is ahead of the
// leader. locate may wait for the disk and for the follower.
func (f *follower) locate(a *peer.AppendResponse) (cut *commitlog.LogEnd, err error) {
	l := f.l
	if to, ok := l.awaitEarlySync(a.LogEnd); ok {
		return &to, nil
	}
	l.locating <- struct{}{}
	defer func() { <-l.locating }()
	mine, err := l.segmentsTo(a.Segments)
	if err != nil {
		return nil, err
	}
	to := resumePosition(mine, a, l.log.HeldFrom())
	if to.End > l.log.End() { // the follower's log starts after this one ends, so all earlier records were committed
		a.Status = peer.AppendFollowerAhead
		return nil, nil
	}
	if to != a.LogEnd && to == l.log.LogEnd() {
		to, err = f.fetchTail(to, a)
	}
	if err != nil {
		return nil, err
	}
	return f.truncationFor(a.LogEnd, to)
}

// truncationFor returns the truncation for a follower at position at, whose last common position is to. If the local
// log has lost the records around to, its segments do not show where they ended. An old leader may have different
// records at those offsets, and any follower may have the right ones. The follower then keeps its records in the gap as
// far as they are known to be committed.
func (f *follower) truncationFor(at, to commitlog.LogEnd) (*commitlog.LogEnd, error) {
	l := f.l
	l.mu.Lock()
	known := f.mayLead() || f.confirmed >= 0 // all its records below the high watermark are valid
	l.mu.Unlock()
	if known && to == at || at.End <= l.log.OldestOffset() {
		return differing(at, to), nil
	}
	before, err := l.log.ReadForRepair(to.End-1, to.End)
	if err != nil {
		return nil, err
	}
	behind, err := l.log.ReadForRepair(to.End, l.log.End())
	gapEnd := max(to.End, behind.First())
	switch {
	case err != nil:
		return nil, err
	case gapEnd == to.End && (len(before.Frames) > 0 || to.End <= l.log.OldestOffset()):
		return differing(at, to), nil
	case at.End > gapEnd:
		return &commitlog.LogEnd{End: gapEnd}, nil
	case known:
		return nil, nil
	}
	return new(invalidPlace()), nil
}

func differing(at, to commitlog.LogEnd) *commitlog.LogEnd {
	if to == at {
		return nil
	}
	return &to
}

// fetchTail appends to the local log, which is at position at, the records that a follower has beyond it, and returns
// the new position. A commit that the local disk lost looks the same as one that was never confirmed, and completing
// the latter does no harm. Extra records on a follower that may not become leader were already given up.
func (f *follower) fetchTail(at commitlog.LogEnd, a *peer.AppendResponse) (commitlog.LogEnd, error) {
	l := f.l
	l.mu.Lock()
	set, wanted := l.lead.Set, l.endState == endOpen && f.mayLead()
	if wanted {
		l.endState = endGrowing
	}
	l.mu.Unlock()
	if !wanted {
		return at, nil
	}
	defer l.finishFetch(at.End, f.volume.Node)
	for at.End < a.LogEnd.End {
		c, err := f.read(set, at.End, a.LogEnd.End)
		if err != nil || len(c.Frames) == 0 {
			return at, err
		}
		if !slices.ContainsFunc(a.Segments, func(s commitlog.SegmentID) bool { return s.Salt == c.Salt() }) {
			return at, errRewritten
		}
		if at, err = l.log.Take(at, c); errors.Is(err, model.ErrInvalid) {
			break // the records do not continue this log after all
		} else if err != nil {
			return at, err
		}
		l.mu.Lock()
		f.waitingSince = l.now()
		l.mu.Unlock()
	}
	return at, nil
}

var errRewritten = errors.New("the follower's log changed while it was being fetched")

// finishFetch makes the leader continue as if it had inherited the log in its current state.
func (l *Leader) finishFetch(from int64, node string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.endState, l.lead.Began, l.lead.End = endOpen, l.log.End(), l.log.End()
	if l.lead.End > from {
		l.n.opts.Logger.Info("fetched records from a follower that this node's log was missing",
			"topic", l.key.Topic, "partition", l.key.Partition, "from", from, "to", l.lead.End, "copy", node)
	}
	for _, f := range l.followers {
		f.schedule()
	}
	l.stateChanged.Broadcast()
}

// endKnown reports whether no in-sync follower can have more records than this log. Caller holds mu.
func (l *Leader) endKnown() bool {
	switch {
	case l.lostEnd:
		return false
	case l.endState == endOpen:
		return !l.anyUnprobed(l.lead.Set.InSync)
	case l.endState == endRetracted:
		return !slices.ContainsFunc(l.followers, func(f *follower) bool { return f.confirmed < 0 && f.inSyncOrPending() })
	}
	return l.endState == endFixed
}

// segmentsTo lists the local segments, newest first, back to the oldest segment that a follower reported.
func (l *Leader) segmentsTo(copy []commitlog.SegmentID) ([]commitlog.SegmentID, error) {
	for limit := segmentsMax; ; limit *= 4 {
		mine, err := l.log.Segments(limit)
		if n := len(copy); err != nil || n == 0 || len(mine) < limit || mine[len(mine)-1].Base <= copy[n-1].Base {
			return mine, err
		}
	}
}

// resumePosition returns the position from which a follower can be caught up, normally the newest common one. There may
// be none, because either log has dropped its old segments. The result is then the offset at which the younger log
// starts. A follower whose log ends before the leader's starts keeps its position, and later drops everything.
func resumePosition(mine []commitlog.SegmentID, copy *peer.AppendResponse, oldest int64) commitlog.LogEnd {
	if common, ok := commitlog.Common(mine, copy.Segments); ok {
		return common
	}
	n := len(copy.Segments)
	if n == 0 || copy.LogEnd.End <= oldest {
		return copy.LogEnd
	}
	return commitlog.LogEnd{End: max(oldest, copy.Segments[n-1].Base)}
}
