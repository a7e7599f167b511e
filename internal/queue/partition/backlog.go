package partition

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"unicode/utf8"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/lease"
)

// withTable calls f under the queue lock. It waits for a leadership transfer in
// progress, and fails if this node no longer serves the queue.
func (p *Partition) withTable(ctx context.Context, f func(*lease.Table)) error {
	if err := p.load(); err != nil {
		return err
	}
	s := p.queue.Load()
	if s == nil {
		return fmt.Errorf("%w: the consumer position of %s is still being read", model.ErrUnavailable, p.key)
	}
	if _, err := s.lock(ctx); err != nil {
		return err
	}
	defer s.mu.Unlock()
	switch {
	case s.moved:
		return fmt.Errorf("%w: %s moved to another node", model.ErrNotOwner, p.key)
	case s.gone:
		return model.ErrLogClosed
	case s.ended:
		return model.ErrShuttingDown
	}
	f(s.table)
	return nil
}

// checkEnd returns an error if hwm is not the true log end yet. Until a new
// leader's followers confirm the inherited records, the last records that the
// previous leader acknowledged are not visible.
func (p *Partition) checkEnd(hwm int64) error {
	if l := p.leader.Load(); l != nil && hwm < l.Inherited() {
		return fmt.Errorf("%w: the followers of %s have not confirmed offset %d", model.ErrNotEnoughReplicas, p.key, hwm)
	}
	return nil
}

// ConfirmEnd waits until a follower confirms the log end. The local files may be
// missing or restored from a backup (RS-4c).
func (p *Partition) ConfirmEnd(ctx context.Context) error {
	if l := p.leader.Load(); l != nil {
		return l.AwaitEndConfirmed(ctx)
	}
	return nil
}

// Peek lists unsettled messages without changing anything. Damaged records
// are left out.
func (p *Partition) Peek(ctx context.Context, q model.PeekRequest) (page model.PeekPage, err error) {
	if q.Replay > 0 {
		return p.replayPage(q.From, q.Replay)
	}
	if err := p.ConfirmEnd(ctx); err != nil {
		return page, err
	}
	limit := max(0, min(q.Limit, model.PeekMessagesMax))
	list, err := p.listUnsettled(ctx, q, limit+1) // one more than the limit, to find where the next page begins
	if page.Delayed = q.Delayed; err != nil {
		return page, err
	}
	now := p.clk.Now().UnixMilli()
	for i, u := range list {
		if i == limit || q.Full() {
			page.More, page.Next = true, u.Offset
			break
		}
		r, err := p.log.Read(u.Offset)
		switch {
		case ctx.Err() != nil:
			return page, ctx.Err()
		case err == nil && (q.Delayed || !r.Attrs.Hidden()):
			m := p.message(&r)
			seen := model.Peeked{Message: m, Size: len(m.Payload), AgeMS: max(0, now-m.CommittedAt), Deliveries: u.Count, LastReason: u.Reason}
			switch {
			case r.Attrs.Hidden():
				seen.DueInMS = max(0, r.Attrs.DueAt()-now)
			case q.Delayed:
				seen.DueInMS = u.Left.Milliseconds()
			default:
				seen.LeaseMS = u.Left.Milliseconds()
			}
			m.Payload = preview(m.Payload, q.Preview)
			seen.Content = m.Clone() // otherwise the page would keep whole frames alive
			q.Take(&seen)
			page.Messages = append(page.Messages, seen)
		case err != nil && !errors.Is(err, model.ErrDamaged) && !errors.Is(err, model.ErrOffsetGone):
			return page, err
		}
	}
	return page, nil
}

// listUnsettled returns the lowest offsets in the state that q asks for, at most limit.
func (p *Partition) listUnsettled(ctx context.Context, q model.PeekRequest, limit int) (list []lease.Unsettled, err error) {
	from, end := max(q.From, p.log.OldestOffset()), p.log.HighWatermark()
	var scheduled []int64
	if q.Delayed {
		if scheduled, err = p.scheduledOffsets(ctx, from, limit); err != nil {
			return nil, err
		}
	}
	err = p.withTable(ctx, func(t *lease.Table) {
		switch {
		case q.Delayed:
			list = t.Delayed(p.opts.Now(), from, limit)
		case q.Leased:
			list = t.Leased(p.opts.Now(), from, limit)
		default:
			list = t.Ready(from, end, limit)
		}
	})
	for _, offset := range scheduled {
		list = append(list, lease.Unsettled{Offset: offset})
	}
	if list = lease.Lowest(list, limit); err == nil && !q.Leased && len(list) < limit {
		err = p.checkEnd(end)
	}
	return list, err
}

// preview returns the first n bytes of a payload, or fewer to avoid splitting a
// UTF-8 character.
func preview(payload []byte, n int) []byte {
	if n = max(n, 0); n >= len(payload) {
		return payload
	}
	for end := n; end >= 0 && end > n-utf8.UTFMax; end-- {
		if utf8.RuneStart(payload[end]) {
			return payload[:end]
		}
	}
	return payload[:n]
}

// OffsetAt returns the first retained offset that was committed at or after the
// time at, or the high watermark if there is none.
func (p *Partition) OffsetAt(ctx context.Context, at int64) (int64, error) {
	if at == model.TimeOldest {
		return p.log.OldestOffset(), nil
	}
	end := p.log.HighWatermark()
	if at != model.TimeNewest {
		if offset, err := p.log.Search(ctx, at); err != nil || offset < end {
			return offset, err
		}
	}
	return end, p.checkEnd(end)
}

// Seek restarts the queue at the offset that OffsetAt returns. It returns once the
// change is durable here and on every in-sync follower.
func (p *Partition) Seek(ctx context.Context, at int64) (offset int64, err error) {
	if err := p.purging.LockWithin(ctx); err != nil {
		return 0, err
	}
	defer p.purging.Unlock()
	if err := p.flushSuccessors(ctx); err != nil {
		return 0, err
	}
	if offset, err = p.OffsetAt(ctx, at); err != nil {
		return 0, err
	}
	return offset, p.rewrite(ctx, p.SyncState, func(t *lease.Table) {
		t.Restart(offset)
		p.rehideFrom(offset)
	})
}

// Purge settles messages, clears idempotency keys and deletes storage, as q asks. It returns
// once the change is durable here and on every in-sync follower. It deletes
// nothing from the first unsettled record on, or from the offset that needed
// returns.
func (p *Partition) Purge(ctx context.Context, q model.PurgeRequest, needed func() int64) (done model.Purged, err error) {
	if err := p.purging.LockWithin(ctx); err != nil {
		return done, err
	}
	defer p.purging.Unlock()
	flush := p.flushSuccessors
	if !q.Settle {
		flush = p.flushCopies // replicas may be missing because disks are full, and a purge is the remedy
	}
	if err := flush(ctx); err != nil {
		return done, err
	}
	if q.Keys {
		if err := p.clearKeys(ctx); err != nil { // rewrite flushes the followers
			return done, err
		}
	}
	if q.Settle { // first, so that a message that comes due meanwhile is purged as a ready one
		if done.Messages, err = p.purgeScheduled(ctx); err != nil {
			return model.Purged{}, err
		}
	}
	var end, unsettled int64
	err = p.rewrite(ctx, flush, func(t *lease.Table) {
		oldest := p.log.OldestOffset()
		end = p.log.HighWatermark()
		if q.Settle {
			if q.Leased {
				t.EndLeases()
			}
			done.Messages += t.Purge(p.opts.Now(), oldest, end)
		}
		unsettled = t.Depth(oldest, end).FirstUnsettled
	})
	if err != nil || !q.Storage || end == 0 {
		return done, err
	}
	swept, err := p.log.Purge(min(unsettled, needed()))
	done.FreedBytes, done.Kept = swept.Bytes, max(0, end-p.log.OldestOffset())
	if l := p.leader.Load(); l != nil && (err == nil || swept.Segments > 0) {
		err = errors.Join(err, l.Flush(ctx))
	}
	return done, err
}

// rewrite changes the lease table with f, waits until the position is on this
// node's disk, and then calls flush to wait for the followers.
func (p *Partition) rewrite(ctx context.Context, flush func(context.Context) error, f func(*lease.Table)) error {
	if p.log.HighWatermark() == 0 {
		return nil // nothing to change, and perhaps no directory for a position
	}
	if err := p.withTable(ctx, f); err != nil {
		return err
	}
	p.opts.Wake()
	for range 2 { // write both slots, so that damage to one cannot restore the position from before a seek (POS-2)
		if err := p.queue.Load().tracked.Flush(ctx); err != nil {
			return err
		}
	}
	return flush(ctx)
}

// flushSuccessors calls flushCopies. It also fails if a failover could still undo
// the current queue state or bring back messages that the queue does not show.
func (p *Partition) flushSuccessors(ctx context.Context) error {
	l := p.leader.Load()
	if l == nil {
		return nil
	}
	return cmp.Or(p.flushCopies(ctx), l.CheckSuccessors(), p.checkEnd(p.log.HighWatermark()))
}

// flushCopies waits for the in-sync followers, if there are any. A new leader knows
// its log end only after this.
func (p *Partition) flushCopies(ctx context.Context) error {
	l := p.leader.Load()
	if l == nil {
		return nil
	}
	if err := l.Flush(ctx); err != nil {
		return err
	}
	if !l.Leads() {
		return fmt.Errorf("%w: %s may be led by another node by now", model.ErrNotOwner, p.key)
	}
	return nil
}
