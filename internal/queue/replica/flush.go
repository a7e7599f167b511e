package replica

import (
	"context"
	"fmt"
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
)

// Flush waits until every in-sync follower has the current sidecar files and has dropped the trimmed records. No other
// follower joins InSync without them, except as described at sidecarReadTries. Flush fails if a file cannot be read.
func (l *Leader) Flush(ctx context.Context) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.notifyFollowers()
	news := l.sidecarVersion
	l.flushedVersion = news
	l.reconcile() // a follower on a node that is down is not waited for
	lacks := func(f *follower) bool { return f.sidecarVersion < news && f.inSyncOrPending() }
	err := l.waitWhile(ctx, func() bool { return l.lead.Undecided || slices.ContainsFunc(l.followers, lacks) })
	if err == nil && slices.ContainsFunc(l.followers, func(f *follower) bool { return f.skippedUpdates > 0 && f.inSyncOrPending() }) {
		return fmt.Errorf("%w: the followers of %s are behind: %w", model.ErrUnavailable, l.key, errSidecarUnreadable)
	}
	return err
}

// waitWhile blocks while open returns true, or until ctx or the leader ends. Caller holds mu.
func (l *Leader) waitWhile(ctx context.Context, open func() bool) error {
	defer context.AfterFunc(ctx, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.stateChanged.Broadcast()
	})()
	for l.ended == nil && open() {
		if err := ctx.Err(); err != nil {
			return fmt.Errorf("wait for the followers of %s: %w", l.key, err)
		}
		l.stateChanged.Wait()
	}
	return l.ended
}

// CheckSuccessors returns ErrNotEnoughReplicas while a replica that Flush does not wait for is eligible to become
// leader (RS-7a).
func (l *Leader) CheckSuccessors() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if away := l.lead.Set.Eligible; len(away) > 0 {
		return fmt.Errorf("%w: the replica of %s on %q is out of sync but eligible to become leader", model.ErrNotEnoughReplicas, l.key, away[0].Node)
	}
	return nil
}

// Inherited returns the log end at the start of this term. An earlier leader may have committed everything up to it.
func (l *Leader) Inherited() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lead.Began
}

// LostEnd reports whether the log is considered to have lost its last records, which a follower may have.
func (l *Leader) LostEnd() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lostEnd
}
