package replica

import (
	"context"
	"fmt"
	"path"
	"slices"

	"github.com/narad-mq/narad/internal/disk"
	"github.com/narad-mq/narad/internal/model"
)

// Flush waits until every copy in sync has what lies beside the log now, and has
// dropped what was trimmed. No other copy comes into sync without it.
func (l *Leader) Flush(ctx context.Context) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.tell()
	news := l.news
	l.flushed = news
	lacks := func(f *follower) bool { return f.told < news && f.counts() }
	return l.waitWhile(ctx, func() bool { return l.lead.Undecided || slices.ContainsFunc(l.copies, lacks) })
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

// purgedFile lies beside a log whose storage was purged: a disk.EncodeFact of the oldest offset that
// was left. By it a later leader has a copy drop the same that was away at the time.
const purgedFile = "purged.offset"

func purgedMagic() [4]byte { return [4]byte{'N', 'P', 'G', '1'} }

// Purged is Trimmed for what no retention would remove from a copy that misses it.
func (l *Leader) Purged() error {
	fact := disk.EncodeFact(purgedMagic(), l.log.OldestOffset())
	defer l.Trimmed()
	return disk.WriteFileAtomic(l.n.opts.FS, path.Join(l.dir, purgedFile), fact[:])
}

// purged is how far the last purge went. Where that cannot be read, copies keep what they have.
func (l *Leader) purged() int64 {
	oldest := l.log.OldestOffset()
	if oldest == 0 {
		return 0
	}
	b, err := disk.ReadFile(l.n.opts.FS, path.Join(l.dir, purgedFile), disk.FactSize)
	if to, ok := disk.DecodeFact(purgedMagic(), b); err == nil && ok {
		return min(to, oldest)
	}
	return 0
}
