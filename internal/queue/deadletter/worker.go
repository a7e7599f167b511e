package deadletter

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"sync"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/commit"
	"github.com/narad-mq/narad/internal/queue/lease"
)

// worker moves the dying messages of one source, until there are none.
type worker struct {
	*Mover
	source Source
	synced bool // every ticket of the source is known to be durable

	// Of the current pass.
	target *model.TopicView
	failed map[int]bool // target partitions that get no more letters, so that none overtakes another
	left   error        // why some message stays dying; nil = none does
}

// letter is a dying message on its way.
type letter struct {
	entry     *lease.Entry
	message   model.Message
	partition int  // of the target
	retry     bool // the ticket is from an earlier attempt, which may have stored the letter
}

var errNoTarget = errors.New("the topic has no dead-letter topic now")

func (w *worker) run() {
	var backoff clock.Backoff
	for {
		err := w.pass()
		closed := errors.Is(err, model.ErrLogClosed) || w.ctx.Err() != nil
		if err = cmp.Or(err, w.left); err == nil || closed {
			if backoff.Reset(); w.finish(w.source, closed) {
				return
			}
			continue
		}
		if backoff.Delay == backoffMax {
			key := w.source.Key()
			w.warn.Warn(w.opts.Logger, key.Topic, "dead letters cannot be moved yet; retrying", "topic", key.Topic, "partition", key.Partition, "err", err)
		}
		clock.Sleep(w.ctx, w.opts.Clock, backoff.Next(backoffMin, backoffMax))
	}
}

// pass makes one attempt for each dying message. It returns only errors of the source; those of the target, and
// of single messages, are in w.left.
func (w *worker) pass() error {
	w.target, w.failed, w.left = w.currentTarget(), map[int]bool{}, nil
	for from := int64(0); w.ctx.Err() == nil; {
		entries, err := w.source.Dying(w.ctx, from, batchLettersMax)
		switch {
		case err != nil || len(entries) == 0:
			return err
		case w.target == nil:
			return errNoTarget // the lease table is about to deliver them again
		case len(w.failed) == w.target.Partitions:
			return nil
		}
		n, err := w.move(entries)
		if err != nil {
			return err
		}
		from = entries[n-1].Offset + 1
	}
	return nil
}

func (w *worker) currentTarget() *model.TopicView {
	v, ok := w.opts.Topics.Topic(w.source.Key().Topic)
	if !ok || v.ID.Differs(w.source.Incarnation()) {
		return nil
	}
	return v.DeadLetterTarget(w.opts.Topics.Topic)
}

// move takes a batch of the first n entries through the four steps; n is at least 1.
func (w *worker) move(entries []lease.Entry) (n int, err error) {
	release, err := w.acquire(w.target.Name)
	if err != nil {
		return 0, err
	}
	defer release()
	letters, lost, n := w.read(entries)
	if err := w.stamp(letters); err != nil {
		return n, err
	}
	stored := w.commitAll(letters)
	if len(stored)+len(lost) == 0 {
		return n, nil
	}
	return n, w.source.SettleDead(w.ctx, append(stored, lost...))
}

// read returns the letters for the first n entries, and the entries whose messages no longer exist.
func (w *worker) read(entries []lease.Entry) (letters []letter, lost []*lease.Entry, n int) {
	for bytes := 0; n < len(entries) && bytes < batchBytesMax; n++ {
		l := letter{entry: &entries[n]}
		if l.partition, l.retry = partitionOf(l.entry.Ticket, w.target); l.retry && w.failed[l.partition] {
			continue
		}
		m, ok, err := w.source.ReadDying(l.entry.Offset)
		if err != nil {
			w.left = fmt.Errorf("read offset %d: %w", l.entry.Offset, err)
			return letters, lost, n + 1 // a failing disk is slow, so the batch does not wait for more
		}
		if !ok {
			lost = append(lost, l.entry)
			continue
		}
		if l.message = m; !l.retry {
			l.entry.Ticket = newTicket(&m, w.target)
			l.partition, _ = partitionOf(l.entry.Ticket, w.target)
		}
		letters, bytes = append(letters, l), bytes+m.Size()
	}
	return letters, lost, n
}

// stamp stores the new tickets, and makes all tickets durable.
func (w *worker) stamp(letters []letter) error {
	var fresh []*lease.Entry
	for i := range letters {
		if !letters[i].retry {
			fresh = append(fresh, letters[i].entry)
		}
	}
	if len(letters) == 0 || len(fresh) == 0 && w.synced {
		return nil
	}
	ctx, cancel := context.WithTimeout(w.ctx, stepTimeout)
	defer cancel()
	err := w.source.SetTickets(ctx, fresh)
	if err == nil {
		err = w.source.SyncState(ctx)
	}
	w.synced = err == nil
	return err
}

// commitAll commits the letters, to all their partitions at once, and returns the entries of the stored ones.
func (w *worker) commitAll(letters []letter) (stored []*lease.Entry) {
	byPartition := map[int][]*letter{}
	for i := range letters {
		if l := &letters[i]; l.entry.Ticket != 0 && !w.failed[l.partition] {
			byPartition[l.partition] = append(byPartition[l.partition], l)
		}
	}
	var mu sync.Mutex // guards stored, w.failed and w.left
	var group sync.WaitGroup
	for partition, letters := range byPartition {
		group.Go(func() {
			entries, err := w.commit(partition, letters)
			mu.Lock()
			defer mu.Unlock()
			if stored = append(stored, entries...); err != nil {
				w.failed[partition], w.left = true, fmt.Errorf("commit to %s/%d: %w", w.target.Name, partition, err)
			}
		})
	}
	group.Wait()
	return stored
}

// commit makes one attempt to store letters in a partition, and returns the entries of those that it now has.
func (w *worker) commit(partition int, letters []*letter) (stored []*lease.Entry, err error) {
	b := model.Batch{PartitionKey: model.PartitionKey{Topic: w.target.Name, Partition: partition}}
	for _, l := range letters {
		b.Records = append(b.Records, w.record(l))
		if since := max(l.entry.DiedAt, 1); l.retry && (b.Since == 0 || since < b.Since) {
			b.Since = since
		}
	}
	ctx, cancel := context.WithTimeout(w.ctx, stepTimeout)
	defer cancel()
	receipt, err := commit.Client{Placement: w.opts.Placement}.Try(ctx, b)
	for _, l := range letters[:receipt.Count] {
		stored = append(stored, l.entry)
	}
	w.count(w.source.Key().Topic, stored)
	return stored, err
}

// record returns what the target stores. AcceptedAt is unset, because no producer waits for a letter: a
// target whose disk is nearly full may reject it.
func (w *worker) record(l *letter) model.Record {
	e, source := l.entry, w.source.Incarnation()
	reason := e.Reason
	if e.Cause == model.DiedExpired {
		reason = e.Cause.String()
	}
	c, deliveries := l.message.Carried(), e.Count
	if e.Marks&model.DiesLate != 0 { // its last consumer used the SQS API (SQS-77)
		earlier, _ := c.Attrs.DeadLetter()
		deliveries = min(deliveries, math.MaxInt32-earlier.Deliveries) + earlier.Deliveries
		if w.target.Ordered() {
			c.Attrs = c.Attrs.WithSentAt(e.DiedAt)
		}
	}
	c.Attrs = c.Attrs.WithDeadLetter(model.DeadLetter{
		Topic: l.message.Topic, Incarnation: source, Partition: l.message.Partition, Offset: e.Offset,
		Deliveries: deliveries, DiedAt: e.DiedAt, Reason: reason,
	})
	return model.Record{Content: c, Incarnation: w.target.ID, DedupID: dedupID(source, l.message.Partition, e)}
}
