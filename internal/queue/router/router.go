// Package router sends each request to the node that can serve it. It is the only package on the request
// path that looks up where a partition lives; its callers never do. The code calls a partition's leader
// its owner.
//
// A request for one partition (a pinned consume, a replay read, an ack, nack or extend) is served locally
// or forwarded to the partition's leader.
//
// A consume from any partition asks the topic's leaders, including this node, in rotation and without
// waiting. If none has a message, the consumer parks in the broker's queue and this node registers a token
// with each other leader. A token asks that leader to notify this node when it has a record (WAIT-1 to
// WAIT-5). While a fresh token is unused, further consumes that wait do not ask its leader.
//
// Inbound serves the requests of other nodes, and never forwards them again.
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

// Options configures a Router. All fields except Pending are required.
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
	tokens      *tokens
	ownerless   *ownerless
	pins        pins
	warn        *telemetry.Limiter
	epoch       time.Time // now counts from here
	unreachable sync.Map  // leader id -> time.Time until which consumes skip that leader

	stopping context.Context // done from ReleaseWaiters on
	stop     context.CancelFunc
	workers  sync.WaitGroup
}

// New creates a router and starts its background goroutines. Close stops them.
func New(o Options) *Router {
	r := &Router{Options: o, warn: telemetry.NewLimiter(o.Clock, askWarnEvery), epoch: o.Clock.Now()}
	r.stopping, r.stop = context.WithCancel(context.Background())
	r.tokens, r.ownerless = newTokens(r), newOwnerless(r)
	r.pins.byTopic = map[string]map[*pin]struct{}{}
	r.workers.Go(r.tokens.run)
	r.workers.Go(r.ownerless.run)
	return r
}

// ReleaseWaiters ends current and future consumes that wait for a partition to get a leader, or wait at a
// remote leader. They return no messages, as if their wait had expired. It is part of a graceful stop.
func (r *Router) ReleaseWaiters() { r.stop() }

// Close stops the background goroutines and waits for them. It is idempotent.
func (r *Router) Close() error {
	r.stop()
	r.workers.Wait()
	return nil
}

// now returns the monotonic time since epoch, in nanoseconds.
func (r *Router) now() int64 { return int64(r.Clock.Now().Sub(r.epoch)) }

// Read is a replay read: the message at offset, or false when offset lies at or
// past the high watermark.
func (r *Router) Read(ctx context.Context, topic string, partition int, offset int64) (m model.Message, ok bool, err error) {
	err = r.atOwner(ctx, topic, partition, leaderWait{}, func(view *model.TopicView) (err error) {
		if partition < 0 || partition >= view.Partitions {
			return errPartitionRange
		}
		if view.OwnerOf(partition) == r.Table.node {
			m, ok, err = r.Local.Read(ctx, topic, partition, offset)
			return err
		}
		owner, err := r.remoteOwner(view, partition)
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

// remoteOwner returns the leader of a partition that this node does not lead. It fails if there is no
// leader, or the leader is dead or has no address.
func (r *Router) remoteOwner(view *model.TopicView, p int) (Target, error) {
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

// ownerError classifies a failed request to a leader. It returns the context's error if the caller left
// before a response came, and ErrOwnerDown if as is ErrOwnerUnreachable and the leader says that it is
// stopping. Other error responses and ErrUnavailable keep their meaning. Anything else is wrapped in as.
func (r *Router) ownerError(ctx context.Context, view *model.TopicView, p int, owner Target, as, err error) error {
	switch {
	case ctx.Err() != nil && !isErrorResponse(err):
		return ctx.Err()
	case as == model.ErrOwnerUnreachable && (errors.Is(err, peer.ErrNotAccepting) || errors.Is(err, model.ErrShuttingDown)):
		return fmt.Errorf("%w: %s/%d is owned by %q: %w", model.ErrOwnerDown, view.Name, p, owner.ID, errStopping)
	case isErrorResponse(err), errors.Is(err, model.ErrUnavailable):
		return fmt.Errorf("%s/%d at %q: %w", view.Name, p, owner.ID, err)
	}
	return fmt.Errorf("%w: %s/%d at %q: %w", as, view.Name, p, owner.ID, err)
}

// isErrorResponse reports whether err is a node's response, rather than a failure to get one.
func isErrorResponse(err error) bool {
	var answer *peer.StatusError
	return errors.As(err, &answer)
}

var errPartitionRange = fmt.Errorf("%w: partition out of range", model.ErrInvalid)
