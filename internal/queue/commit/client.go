// Package commit stores records in a partition exactly once, on whichever node leads it.
//
// Every record carries a dedup id (model.DedupID) that is the same on every attempt. To commit records that
// an earlier process or a previous leader may have committed already, derive the ids from where the records
// come from, and say from when on that may have happened:
//
//	receipt, err := client.Commit(ctx, model.Batch{PartitionKey: key, Records: recs, Since: since})
//
// Client.Commit retries until it knows the outcome. A caller that has a retry policy of its own uses
// Client.Try, or calls a Leader if it also chooses among partitions, and sets Batch.Since after a failure.
package commit

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
)

// Backoff between the attempts of Client.Commit.
const (
	backoffMin = 10 * time.Millisecond
	backoffMax = 250 * time.Millisecond
)

// Placement finds the leader of a partition. alive is membership's view of node. It returns an error before
// the first catch-up, and while the partition has no leader.
type Placement interface {
	Leader(topic string, partition int) (l Leader, node string, alive bool, err error)
}

// Client commits batches of any size. It is safe for concurrent use.
type Client struct {
	Placement Placement
	Clock     clock.Clock

	// Go runs an attempt of Commit on another goroutine, so that Commit can return when its context ends
	// although a local disk hangs. It returns false once the node stops. nil = attempts run on the caller's.
	Go func(attempt func()) bool
}

// Try makes one attempt: it finds the leader and sends it the records in order, in as many requests as their
// size needs. After an error, the receipt covers the requests that succeeded.
func (c Client) Try(ctx context.Context, b model.Batch) (receipt model.Receipt, err error) {
	leader, node, alive, err := c.Placement.Leader(b.Topic, b.Partition)
	if err == nil && (leader == nil || !alive) {
		err = fmt.Errorf("%w: %q", model.ErrOwnerDown, node)
	}
	if err != nil {
		return receipt, notSent{err}
	}
	for rest := b.Records; len(rest) > 0; {
		n := 0
		for size := (Size{}); n < len(rest) && size.Add(rest[n:n+1]); {
			n++
		}
		b.Records, rest = rest[:n], rest[n:]
		part, err := leader(ctx, b)
		if err != nil {
			return receipt, err
		}
		receipt.Append(part)
		if part.Conflict() >= 0 {
			break
		}
	}
	return receipt, nil
}

// Commit repeats Try until the receipt covers every record or has a conflict, the failure is Permanent, or
// ctx ends. It then returns the error of the last attempt, and the records must not be modified, because an
// abandoned attempt may still read them.
func (c Client) Commit(ctx context.Context, b model.Batch) (receipt model.Receipt, err error) {
	var backoff clock.Backoff
	for {
		began := c.Clock.Now().UnixMilli()
		part, err := c.tryWithin(ctx, b)
		receipt.Append(part)
		if err == nil {
			return receipt, nil
		}
		failure := Classify(err)
		if failure == Permanent || !clock.Sleep(ctx, c.Clock, backoff.Next(backoffMin, backoffMax)) {
			return receipt, err
		}
		if b.Records = b.Records[part.Count:]; failure == MaybeStored && (b.Since == 0 || began < b.Since) {
			b.Since = began
		}
	}
}

var errStopped = fmt.Errorf("%w: this node no longer commits", model.ErrShuttingDown)

// tryWithin is Try, but abandons the attempt when ctx ends; see Client.Go.
func (c Client) tryWithin(ctx context.Context, b model.Batch) (model.Receipt, error) {
	if c.Go == nil {
		return c.Try(ctx, b)
	}
	var receipt model.Receipt
	done := make(chan error, 1)
	if !c.Go(func() {
		var err error
		receipt, err = c.Try(ctx, b)
		done <- err
	}) {
		return model.Receipt{}, errStopped
	}
	select {
	case err := <-done:
		return receipt, err
	case <-ctx.Done():
		return model.Receipt{}, ctx.Err()
	}
}

// Size measures a request against the limits of one commit to another node.
type Size struct{ records, bytes int }

// Add counts recs, and reports whether the request may include them. The first always fit.
func (s *Size) Add(recs []model.Record) bool {
	first := s.records == 0
	s.records += len(recs)
	for i := range recs {
		s.bytes += peer.CommitSize(&recs[i])
	}
	return first || s.records <= peer.CommitRecordsMax && s.bytes <= peer.CommitBytesMax
}

// Failure says what an error means for the records that the receipt does not cover.
type Failure uint8

// The kinds of failure.
const (
	NotStored   Failure = iota // nothing was sent, so the attempt is no reason to set Batch.Since
	MaybeStored                // a retry must go to the same partition, with Batch.Since set
	Permanent                  // waiting a few seconds will not help; a later retry is as after MaybeStored
)

// notSent wraps the error of an attempt that found no leader to send to.
type notSent struct{ error }

func (e notSent) Unwrap() error { return e.error }

// Classify returns the kind of an error from this package.
func Classify(err error) Failure {
	for _, permanent := range []error{
		errStopped, model.ErrKeyBusy, model.ErrTopicNotFound, model.ErrTopicChanged, model.ErrIncarnation,
		model.ErrInvalid, model.ErrTooLarge, model.ErrDiskReserve,
	} {
		if errors.Is(err, permanent) {
			return Permanent
		}
	}
	if errors.As(err, new(notSent)) {
		return NotStored
	}
	return MaybeStored
}
