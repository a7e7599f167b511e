package client

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"time"
)

// replayWaitMax is how long a replay waits for an unavailable partition.
const replayWaitMax = 30 * time.Second

// ReplayOptions configure Replay. The zero value reads the whole topic.
type ReplayOptions struct {
	Pin  Pin   // restricts the replay to one partition
	From int64 // first offset to read in each partition
	To   int64 // offset to stop before; 0 = the end as it was when the replay began

	Since time.Time // skips messages committed before this time; zero = none
}

// Replay yields a topic's stored messages without leasing or acking them. It reads one partition after
// another, each in order and up to its end at the start of the replay. Offsets that retention deleted are
// skipped. An error is yielded with the partition and offset that it concerns:
//
//   - [ErrUnreadable]: the message is damaged. The replay continues with the next message.
//   - A [Retryable] error: the partition was unavailable for 30 s. The replay continues with the next
//     partition.
//   - Any other error ends the replay, as does the end of ctx.
//
// Stop at the first error to be sure that no message is missing.
func (c *Client) Replay(ctx context.Context, topic string, o ReplayOptions) iter.Seq2[Delivery, error] {
	return func(yield func(Delivery, error) bool) {
		t, err := c.describe(ctx, topic, o.Pin)
		if err != nil {
			yield(Delivery{Topic: topic, Partition: max(0, o.Pin.number())}, fmt.Errorf("replay %s: %w", topic, err))
			return
		}
		timedOut := map[string]bool{}
		for _, stats := range t.PartitionStats {
			r := replay{c: c, topic: topic, partition: stats.Index, yield: yield, timedOut: timedOut}
			if !r.run(ctx, stats, o) {
				return
			}
		}
	}
}

// replay reads one partition.
type replay struct {
	c            *Client
	topic        string
	partition    int
	yield        func(Delivery, error) bool
	waitingSince time.Time       // when waiting for the partition began; zero = it is readable
	timedOut     map[string]bool // leaders that timed out: their other partitions get one more attempt, without waiting
}

// run reads the partition; false ends the whole replay.
func (r *replay) run(ctx context.Context, stats PartitionStats, o ReplayOptions) bool {
	for fails := 1; !stats.Answered(); fails++ {
		away := &Error{Status: 503, Message: fmt.Sprintf("partition leader %s is %s", stats.OwnerNode, stats.OwnerLiveness)}
		if fails > 1 && r.timedOut[stats.OwnerNode] || !r.wait(ctx, fails, away) {
			r.timedOut[stats.OwnerNode] = true
			return r.report(ctx, o.From, fmt.Errorf("replay %s/%d: %w", r.topic, r.partition, &callError{err: away, retryable: true}))
		}
		var err error
		if stats, err = r.stats(ctx); err != nil {
			return r.report(ctx, o.From, err)
		}
	}
	r.waitingSince = time.Time{}
	end := stats.HighWatermark
	if o.To > 0 {
		end = min(end, o.To)
	}
	at := max(o.From, stats.OldestOffset)
	if !o.Since.IsZero() {
		var err error
		if at, err = r.since(ctx, o.Since, at); err != nil {
			return r.report(ctx, at, err)
		}
	}
	for fails := 0; at < end; {
		next, err := r.readRange(ctx, at, end)
		if next > at {
			at, fails, r.waitingSince = next, 0, time.Time{}
		}
		switch {
		case err == nil:
		case errors.Is(err, errStopped):
			return false
		case errors.Is(err, ErrUnreadable):
			if !r.yield(r.deliveryAt(at), err) {
				return false
			}
			at++
		case errors.Is(err, ErrOffsetGone):
			stats, err := r.stats(ctx)
			if err != nil {
				return r.report(ctx, at, err)
			}
			at = max(at+1, stats.OldestOffset)
		case Retryable(err):
			if fails++; !r.wait(ctx, fails, err) {
				return r.report(ctx, at, err)
			}
		default:
			return r.report(ctx, at, err)
		}
	}
	return true
}

// since returns the first offset, not below from, that was committed at or after the given time.
func (r *replay) since(ctx context.Context, at time.Time, from int64) (int64, error) {
	places, err := r.c.Offsets(ctx, r.topic, At(at), Partition(r.partition))
	if err != nil {
		return from, fmt.Errorf("replay %s/%d: %w", r.topic, r.partition, err)
	}
	for _, p := range places {
		from = max(from, p.Offset)
	}
	return from, nil
}

var errStopped = errors.New("the loop over the replay ended")

// stats asks for the partition's state.
func (r *replay) stats(ctx context.Context) (PartitionStats, error) {
	t, err := r.c.describe(ctx, r.topic, Partition(r.partition))
	if err != nil {
		return PartitionStats{}, fmt.Errorf("replay %s: %w", r.topic, err)
	}
	for _, s := range t.PartitionStats {
		if s.Index == r.partition {
			return s, nil
		}
	}
	return PartitionStats{}, fmt.Errorf("replay %s: no partition %d any more", r.topic, r.partition)
}

// wait sleeps before the next attempt. It returns false once replayWaitMax is used up or ctx has ended.
func (r *replay) wait(ctx context.Context, fails int, why error) bool {
	now := time.Now()
	if r.waitingSince.IsZero() {
		r.waitingSince = now
		r.c.opt.log.Warn("waiting for a partition that cannot be read", "topic", r.topic, "partition", r.partition, "at_most", replayWaitMax, "err", why)
	}
	return now.Sub(r.waitingSince) < replayWaitMax && pause(ctx, r.c.backoff(fails))
}

// report yields an error; false ends the whole replay.
func (r *replay) report(ctx context.Context, at int64, err error) bool {
	if ctx.Err() != nil {
		err = fmt.Errorf("replay %s: %w", r.topic, ctx.Err())
	}
	return r.yield(r.deliveryAt(at), err) && Retryable(err)
}

func (r *replay) deliveryAt(at int64) Delivery {
	return Delivery{Topic: r.topic, Partition: r.partition, Offset: at}
}

// readRange yields the messages in [at, end), batch by batch, until a read fails. It returns the offset that it
// reached and the error that stopped it.
func (r *replay) readRange(ctx context.Context, at, end int64) (int64, error) {
	for at < end {
		batch, err := r.c.ReadBatch(ctx, r.topic, r.partition, at, int(min(end-at, ReadMax)))
		if err != nil {
			return at, fmt.Errorf("replay %s/%d@%d: %w", r.topic, r.partition, at, err)
		}
		if len(batch) == 0 { // only scheduled messages are left, or the log has been replaced
			return end, nil
		}
		for _, d := range batch {
			if err := ctx.Err(); err != nil {
				return at, err
			}
			if d.Offset >= end { // the offsets before it hold scheduled messages
				return end, nil
			}
			if !r.yield(d, nil) {
				return at, errStopped
			}
			at = max(at, d.Offset) + 1
		}
	}
	return at, nil
}
