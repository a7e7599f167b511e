package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/narad-mq/narad/client"
)

const (
	// tailEvery is the poll interval of sub --peek once it has caught up.
	tailEvery = 250 * time.Millisecond
	// tailTurn is how long it reads one partition before the others get their turn.
	tailTurn = time.Second
)

// tail implements sub --peek: it prints new messages without leasing them. Each round describes the topic,
// which reveals new messages, new partitions and a recreated topic alike.
type tail struct {
	stdio
	client    *client.Client
	topic     string
	partition int    // the only one to read, or client.AnyPartition
	from      *int64 // the start offset in that partition; nil = its end
	format    messageFormat

	id, restoreID string
	began         time.Time           // what atEnd refers to
	cursors       map[int]*tailCursor // by partition; nil before the first round
	printed       int
}

// tailCursor is the position in one partition.
type tailCursor struct {
	next    int64 // or atEnd
	end     int64 // of the partition, as last seen
	failing bool  // a note has said that the partition cannot be read
}

// atEnd stands for the end of a partition until that offset is known.
const atEnd = -1

func newTail(cl *client.Client, r *app, topic string, partition int, raw bool) *tail {
	return &tail{stdio: r.stdio, client: cl, topic: topic, partition: partition, format: r.messageFormat(raw)}
}

// run prints messages until the context ends, which is not an error.
func (t *tail) run(ctx context.Context) error {
	retry := retrier{notes: t.err, what: fmt.Sprintf("sub %q", t.topic)}
	for ctx.Err() == nil {
		topic, err := t.client.DescribeTopic(ctx, t.topic)
		if _, unreached := errors.AsType[*client.ConnError](err); unreached && !retry.worked && ctx.Err() == nil {
			return fmt.Errorf("%s: %w", retry.what, err) // more likely a wrong address than a restart
		}
		before := t.printed
		if err == nil {
			retry.succeeded()
			err = t.round(ctx, &topic)
		}
		if err != nil {
			if err := retry.failed(ctx, err); err != nil {
				return err
			}
		} else if t.printed == before {
			pause(ctx, tailEvery)
		}
	}
	fmt.Fprintf(t.err, "%d message(s)\n", t.printed)
	return nil
}

// round prints what is new in each partition. One that cannot be read now does not hold up the others.
func (t *tail) round(ctx context.Context, topic *client.TopicDetails) error {
	if t.partition >= topic.Partitions || topic.Partitions == 0 {
		return fmt.Errorf("no partition %d: the topic has %d", max(t.partition, 0), topic.Partitions)
	}
	t.initCursors(topic)
	for _, p := range topic.PartitionStats {
		c := t.cursors[p.Index]
		if c == nil {
			continue
		}
		var err error
		if p.Answered() {
			err = t.read(ctx, c, &p)
		} else {
			err = fmt.Errorf("its leader %s is %s", p.OwnerNode, p.OwnerLiveness)
		}
		switch {
		case ctx.Err() != nil, err != nil && p.Answered() && !transient(err):
			return err
		case err != nil && !c.failing:
			t.note("partition %d cannot be read: %v; retrying", p.Index, errorText(err))
		case err == nil && c.failing:
			t.note("partition %d can be read again", p.Index)
		}
		c.failing = err != nil
	}
	return nil
}

// initCursors gives each partition a cursor: at its end, or at its start if the partition was created after
// the command began.
func (t *tail) initCursors(topic *client.TopicDetails) {
	var start int64
	switch {
	case t.cursors == nil:
		t.cursors, start, t.began = map[int]*tailCursor{}, atEnd, time.Now()
		if t.from != nil {
			start = *t.from
		}
	case topic.ID != t.id:
		t.note("the topic was deleted and created again; reading the new one from its start")
		clear(t.cursors)
	case topic.RestoreID != t.restoreID:
		t.note("the topic was restored from a backup; continuing at its end")
		clear(t.cursors)
		start, t.began = atEnd, time.Now()
	case t.partition == client.AnyPartition && topic.Partitions > len(t.cursors):
		t.note("the topic has %d partitions now", topic.Partitions)
	}
	t.id, t.restoreID = topic.ID, topic.RestoreID
	for p := range topic.Partitions {
		if t.cursors[p] == nil && (t.partition == client.AnyPartition || t.partition == p) {
			t.cursors[p] = &tailCursor{next: start}
		}
	}
}

// read prints a partition from its cursor up to the high watermark in p, for at most tailTurn.
func (t *tail) read(ctx context.Context, c *tailCursor, p *client.PartitionStats) error {
	switch {
	case c.next == atEnd && c.failing: // it may have received messages since the command began
		places, err := t.client.Offsets(ctx, t.topic, client.At(t.began), client.Partition(p.Index))
		if err != nil || len(places) == 0 {
			return err
		}
		c.next = places[0].Offset
	case c.next == atEnd:
		c.next = p.HighWatermark
	case c.next < p.OldestOffset:
		t.note("partition %d: offsets %d to %d were removed by retention or a purge; skipping them", p.Index, c.next, p.OldestOffset-1)
		c.next = p.OldestOffset
	case p.HighWatermark < min(c.next, c.end):
		return t.checkTruncated(ctx, c, p.Index)
	}
	c.end = p.HighWatermark
	for start := time.Now(); c.next < c.end && time.Since(start) < tailTurn; {
		batch, err := t.client.ReadBatch(ctx, t.topic, p.Index, c.next, int(min(c.end-c.next, client.ReadMax)))
		switch {
		case errors.Is(err, client.ErrUnreadable):
			t.note("partition %d: offset %d is damaged; skipping it", p.Index, c.next)
			c.next++
			continue
		case errors.Is(err, client.ErrOffsetGone):
			return nil // the next round knows the oldest offset
		case len(batch) == 0:
			return err
		}
		for _, d := range batch {
			if err := t.format.print(t.out, d); err != nil {
				return err
			}
			c.next = d.Offset + 1
			t.printed++
		}
	}
	return nil
}

// checkTruncated handles a partition that seems shorter than before, as it briefly does under a new leader.
// The cursor moves back only if the replicas confirm the end, as they do after a recovery with loss.
func (t *tail) checkTruncated(ctx context.Context, c *tailCursor, partition int) error {
	ends, err := t.client.Offsets(ctx, t.topic, client.Newest, client.Partition(partition))
	if err == nil && len(ends) == 1 && ends[0].Offset < c.next {
		t.note("partition %d has lost messages and now ends at offset %d; continuing there", partition, ends[0].Offset)
		c.next, c.end = ends[0].Offset, ends[0].Offset
	}
	return err
}

func (t *tail) note(format string, args ...any) {
	note(t.err, "sub %q: %s", t.topic, fmt.Sprintf(format, args...))
}
