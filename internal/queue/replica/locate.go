package replica

import (
	"errors"
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/storage/commitlog"
)

// ending is what a leader knows of the end of the log that it found (RS-4d).
type ending uint8

const (
	endOpen    ending = iota // a copy may have more
	endGrowing               // one has, and it is being fetched
	endFixed                 // somebody relies on it: a commit, or a search for repeats
)

// endsAt reports whether a copy at a place has just this log. Where its end is lost the place says nothing.
func (l *Leader) endsAt(p commitlog.Place) bool { return p == l.log.Place() && l.log.Held() == p.End }

// locate holds the log of a copy against this one, and answers where the copy has to go back to: nowhere
// for what it knows as committed; nil when it can go on where it is, or is found to be ahead. It may wait for
// the disk and for the copy.
func (f *follower) locate(a *peer.CopyAnswer) (cut *commitlog.Place, err error) {
	l := f.l
	l.locating <- struct{}{}
	defer func() { <-l.locating }()
	mine, err := l.segmentsTo(a.Segments)
	if err != nil {
		return nil, err
	}
	to := meet(mine, a, l.log.HeldFrom())
	if to.End > l.log.End() { // its log begins behind the end of this one, so all before was committed
		a.Status = peer.CopyAhead
		return nil, nil
	}
	if to != a.Place && to == l.log.Place() {
		to, err = f.adopt(to, a)
	}
	if err != nil {
		return nil, err
	}
	return f.cutFor(a.Place, to)
}

// cutFor is the cut for a copy at a place, whose last one in common is to. Where this log has lost the records
// around that, its segments do not say where they ended: an old leader may have others at the same offsets, and
// any copy may have the right ones. Then a copy keeps what lies in the gap as far as it is known to be committed.
func (f *follower) cutFor(at, to commitlog.Place) (*commitlog.Place, error) {
	l := f.l
	l.mu.Lock()
	known := f.mayLead() || f.confirmed >= 0 // all that it has below the high watermark
	l.mu.Unlock()
	if known && to == at || at.End <= l.log.OldestOffset() {
		return differing(at, to), nil
	}
	before, err := l.log.Lend(to.End-1, to.End)
	if err != nil {
		return nil, err
	}
	behind, err := l.log.Lend(to.End, l.log.End())
	gapEnd := max(to.End, behind.First())
	switch {
	case err != nil:
		return nil, err
	case gapEnd == to.End && (len(before.Frames) > 0 || to.End <= l.log.OldestOffset()):
		return differing(at, to), nil
	case at.End > gapEnd:
		return &commitlog.Place{End: gapEnd}, nil
	case known:
		return nil, nil
	}
	return new(nowhere()), nil
}

func differing(at, to commitlog.Place) *commitlog.Place {
	if to == at {
		return nil
	}
	return &to
}

// adopt appends to this log, which is at a place, what a copy has behind it, and answers where that leaves
// the log. Nothing tells a commit that this disk has lost from one that never was confirmed, and to finish
// one of those does no harm. What a copy has that may not lead was given up already.
func (f *follower) adopt(at commitlog.Place, a *peer.CopyAnswer) (commitlog.Place, error) {
	l := f.l
	l.mu.Lock()
	set, wanted := l.lead.Set, l.ending == endOpen && f.mayLead()
	if wanted {
		l.ending = endGrowing
	}
	l.mu.Unlock()
	if !wanted {
		return at, nil
	}
	defer l.grown(at.End, f.volume.Node)
	for at.End < a.Place.End {
		c, err := f.read(set, at.End, a.Place.End)
		if err != nil || len(c.Frames) == 0 {
			return at, err
		}
		if !slices.ContainsFunc(a.Segments, func(s commitlog.SegmentID) bool { return s.Salt == c.Salt() }) {
			return at, errRewritten
		}
		if at, err = l.log.Take(at, c); errors.Is(err, model.ErrInvalid) {
			break // it does not go on from this log after all
		} else if err != nil {
			return at, err
		}
		l.mu.Lock()
		f.owes = l.now()
		l.mu.Unlock()
	}
	return at, nil
}

var errRewritten = errors.New("the copy's log is no longer what it said")

// grown has the leader go on as if it had found its log as it is now.
func (l *Leader) grown(from int64, node string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ending, l.lead.Began, l.lead.End = endOpen, l.log.End(), l.log.End()
	if l.lead.End > from {
		l.n.opts.Logger.Info("a copy had more than this node's log, which goes on behind that",
			"topic", l.key.Topic, "partition", l.key.Partition, "from", from, "to", l.lead.End, "copy", node)
	}
	for _, f := range l.copies {
		f.kick()
	}
	l.moved.Broadcast()
}

// endKnown reports whether no copy in sync can have more than this log. Caller holds mu.
func (l *Leader) endKnown() bool {
	return !l.lostEnd && (l.ending == endFixed || l.ending == endOpen && !l.unheard(l.lead.Set.InSync))
}

// segmentsTo lists this log's segments, newest first, as far back as a copy tells of its own.
func (l *Leader) segmentsTo(copy []commitlog.SegmentID) ([]commitlog.SegmentID, error) {
	for limit := segmentsMax; ; limit *= 4 {
		mine, err := l.log.Segments(limit)
		if n := len(copy); err != nil || n == 0 || len(mine) < limit || mine[len(mine)-1].Base <= copy[n-1].Base {
			return mine, err
		}
	}
}

// meet is the place to which a copy goes back so that it can be brought on from there: the newest
// one in common. Without one, because the old segments of either are gone, it is the last one of its own
// before the younger log begins; a copy that ends before the leader's log does is left there, and
// drops all.
func meet(mine []commitlog.SegmentID, copy *peer.CopyAnswer, oldest int64) commitlog.Place {
	if common, ok := commitlog.Common(mine, copy.Segments); ok {
		return common
	}
	n := len(copy.Segments)
	if n == 0 || copy.Place.End <= oldest {
		return copy.Place
	}
	return commitlog.Place{End: max(oldest, copy.Segments[n-1].Base)}
}
