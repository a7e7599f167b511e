// Package router brings a request to the node that can serve it. It is the one place that
// knows where a partition lives; callers never look at owners.
//
// A request for one partition (pinned consume, replay, settlement) is served here or
// forwarded to the partition's owner. A queue consume asks the topic's leaders, this node
// among them, in rotation and without waiting; if none has a message, the consumer parks in
// the broker's queue, and this node leaves tokens with the other owners, so that they tell
// it when they have a record (WAIT-1 to WAIT-5). What other nodes ask of this one is served
// by Inbound and never forwarded again.
package router

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/queue/broker"
)

// Options is what a Router is made of; all but Pending is required.
type Options struct {
	Table   *Table
	Local   *broker.Broker
	Peers   *peer.Client
	MaxWait time.Duration // of a long poll that another node forwards to this one
	Clock   clock.Clock
	Logger  *slog.Logger

	// Pending returns a new map of what this node has accepted and not committed, by topic id.
	// If it is nil, descriptions do not count such messages.
	Pending func() map[model.Incarnation]int64
}

// Router routes consumes, replays, settlements and descriptions.
type Router struct {
	Options
	tokens    *tokens
	ownerless *ownerless
	pins      pins
	warn      *telemetry.Limiter
	epoch     time.Time // now counts from here
	silent    sync.Map  // owner id -> when consumes ask it again, time.Time

	stopping context.Context // done from ReleaseWaiters on
	stop     context.CancelFunc
	workers  sync.WaitGroup
}

// New makes a router and starts what it does in the background; see Close.
func New(o Options) *Router {
	r := &Router{Options: o, warn: telemetry.NewLimiter(o.Clock, askWarnEvery), epoch: o.Clock.Now()}
	r.stopping, r.stop = context.WithCancel(context.Background())
	r.tokens, r.ownerless = newTokens(r), newOwnerless(r)
	r.pins.byTopic = map[string]map[*pin]struct{}{}
	r.workers.Go(r.tokens.run)
	r.workers.Go(r.ownerless.run)
	return r
}

// ReleaseWaiters ends the consumes that wait for an owner, or at one, now and from now on:
// they return nothing, as if their wait were over. Part of a graceful stop.
func (r *Router) ReleaseWaiters() { r.stop() }

// Close ends what goes on in the background and waits for it. It is idempotent.
func (r *Router) Close() error {
	r.stop()
	r.workers.Wait()
	return nil
}

// now is monotonic, in nanoseconds.
func (r *Router) now() int64 { return int64(r.Clock.Now().Sub(r.epoch)) }

// Read is a replay read: the message at offset, or false when offset lies at or
// past the high watermark.
func (r *Router) Read(ctx context.Context, topic string, partition int, offset int64) (m model.Message, ok bool, err error) {
	err = r.atOwner(ctx, topic, partition, patience{handOver: followMax}, func(view *model.TopicView) (err error) {
		if partition < 0 || partition >= view.Partitions {
			return errPartitionRange
		}
		if view.OwnerOf(partition) == r.Table.node {
			m, ok, err = r.Local.Read(ctx, topic, partition, offset)
			return err
		}
		owner, err := r.other(view, partition)
		if err != nil {
			return err
		}
		if m, ok, err = r.Peers.Read(ctx, owner.Addr, topic, partition, offset); err != nil {
			err = r.ownerError(ctx, view, partition, owner, model.ErrOwnerUnreachable, err)
		}
		return err
	})
	return m, ok, err
}

// other is the owner of a partition that this node does not own, as somebody to send to.
func (r *Router) other(view *model.TopicView, p int) (Target, error) {
	owner := view.OwnerOf(p)
	if owner == "" {
		return Target{}, fmt.Errorf("%w: %s/%d has no owner", model.ErrNotOwner, view.Name, p)
	}
	t := r.Table.member(owner)
	if !t.Alive || t.Addr == "" {
		return t, fmt.Errorf("%w: %s/%d is owned by %q", model.ErrOwnerDown, view.Name, p, owner)
	}
	return t, nil
}

// ownerError is what a failed request to an owner means: its refusal as it is, the end of
// the caller's context, or as.
func (r *Router) ownerError(ctx context.Context, view *model.TopicView, p int, owner Target, as, err error) error {
	switch {
	case ctx.Err() != nil && !refused(err):
		return ctx.Err()
	case as == model.ErrOwnerUnreachable && (errors.Is(err, peer.ErrTakesNone) || errors.Is(err, model.ErrShuttingDown)):
		return fmt.Errorf("%w: %s/%d is owned by %q: %w", model.ErrOwnerDown, view.Name, p, owner.ID, errStopping)
	case refused(err), errors.Is(err, model.ErrUnavailable):
		return fmt.Errorf("%s/%d at %q: %w", view.Name, p, owner.ID, err)
	}
	return fmt.Errorf("%w: %s/%d at %q: %w", as, view.Name, p, owner.ID, err)
}

// refused reports whether err is a node's answer, not the want of one.
func refused(err error) bool {
	var answer *peer.StatusError
	return errors.As(err, &answer)
}

var errPartitionRange = fmt.Errorf("%w: partition out of range", model.ErrInvalid)
