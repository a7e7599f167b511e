package replica

import (
	"context"
	"fmt"
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
)

// Flush waits until every copy in sync has what lies beside the log now, and has
// dropped what was trimmed. No other copy comes into sync without it, but see unreadTries.
// It fails where a file cannot be read.
func (l *Leader) Flush(ctx context.Context) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.tell()
	news := l.news
	l.flushed = news
	l.decide() // a follower on a node that is down is not waited for
	lacks := func(f *follower) bool { return f.told < news && f.counts() }
	err := l.waitWhile(ctx, func() bool { return l.lead.Undecided || slices.ContainsFunc(l.copies, lacks) })
	if err == nil && slices.ContainsFunc(l.copies, func(f *follower) bool { return f.unread > 0 && f.counts() }) {
		return fmt.Errorf("%w: the copies of %s are behind: %w", model.ErrUnavailable, l.key, errUnread)
	}
	return err
}

// waitWhile waits for the copies, at most until ctx or the leader ends. Caller holds mu.
func (l *Leader) waitWhile(ctx context.Context, open func() bool) error {
	defer context.AfterFunc(ctx, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.moved.Broadcast()
	})()
	for l.ended == nil && open() {
		if err := ctx.Err(); err != nil {
			return fmt.Errorf("wait for the copies of %s: %w", l.key, err)
		}
		l.moved.Wait()
	}
	return l.ended
}

// CheckSuccessors is ErrNotEnoughReplicas while a copy may take over that Flush does not wait for (RS-7a).
func (l *Leader) CheckSuccessors() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if away := l.lead.Set.Eligible; len(away) > 0 {
		return fmt.Errorf("%w: the copy of %s on %q is not in sync, and may take over", model.ErrNotEnoughReplicas, l.key, away[0].Node)
	}
	return nil
}

// Inherited is where the log ended when this stint began. An earlier leader may have committed all of that.
func (l *Leader) Inherited() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lead.Began
}

// LostEnd reports whether the log is known to have lost its last records, which a copy may have.
func (l *Leader) LostEnd() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lostEnd
}
