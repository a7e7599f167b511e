package reclaim

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
)

// Limits for notifying the other members of a deletion. That takes about 17 s at most, and the client does
// not wait for it. A member that misses the notification finds the data in its own sweep.
const (
	tellQueueMax = 1024                    // deletions in the queue
	tellAtOnce   = 8                       // deletions being broadcast at once
	tellPeersMax = 16                      // members asked at once about one delete
	tellTries    = 3                       // attempts per member
	tellBudget   = 5500 * time.Millisecond // per attempt: the member's purgeWait plus a margin
	tellPause    = 250 * time.Millisecond  // between two tries
)

// Peers sends a purge request to the node whose API address is addr. *peer.Client implements it.
type Peers interface {
	Purge(ctx context.Context, addr, topic string, id model.Incarnation) error
}

// BroadcastOptions configures a Broadcast.
type BroadcastOptions struct {
	Self    string // this node's member id, which is skipped
	Members func() []model.Member
	Peers   Peers
	Clock   clock.Clock
	Logger  *slog.Logger
}

// Broadcast tells the live members to purge a deleted topic. It is best effort: the deletion takes effect
// when it commits, and every node also runs its own sweeps.
type Broadcast struct {
	o     BroadcastOptions
	queue chan deletion
	slots chan struct{}
	ctx   context.Context
	stop  context.CancelFunc
	work  sync.WaitGroup
}

// NewBroadcast starts a broadcast.
func NewBroadcast(o BroadcastOptions) *Broadcast {
	b := &Broadcast{o: o, queue: make(chan deletion, tellQueueMax), slots: make(chan struct{}, tellAtOnce)}
	b.ctx, b.stop = context.WithCancel(context.Background())
	b.work.Go(b.run)
	return b
}

// Deleted queues the broadcast for an incarnation whose deletion has committed. It never blocks.
func (b *Broadcast) Deleted(name string, id model.Incarnation) {
	select {
	case b.queue <- deletion{name, id}:
	default:
		b.unfinished(deletion{name, id}, nil, fmt.Errorf("more than %d topic deletions are waiting to be broadcast", tellQueueMax))
	}
}

// Close cancels the broadcasts in progress and waits for them. It is idempotent.
func (b *Broadcast) Close() error {
	b.stop()
	b.work.Wait()
	return nil
}

func (b *Broadcast) run() {
	for {
		select {
		case <-b.ctx.Done():
			return
		case b.slots <- struct{}{}:
		}
		select {
		case <-b.ctx.Done():
			return
		case d := <-b.queue:
			b.work.Go(func() {
				defer func() { <-b.slots }()
				b.tell(d)
			})
		}
	}
}

// tell asks every other live member to purge.
func (b *Broadcast) tell(d deletion) {
	var mu sync.Mutex // guards missed and why
	var missed []string
	var why []error
	var group sync.WaitGroup
	slots := make(chan struct{}, tellPeersMax)
	for _, m := range b.o.Members() {
		if m.ID == b.o.Self || m.Status != model.MemberAlive || m.Addr == "" {
			continue
		}
		slots <- struct{}{}
		group.Go(func() {
			defer func() { <-slots }()
			if err := b.purgeMember(m.Addr, d); err != nil {
				mu.Lock()
				defer mu.Unlock()
				missed, why = append(missed, m.ID), append(why, fmt.Errorf("%s: %w", m.ID, err))
			}
		})
	}
	group.Wait()
	if len(missed) > 0 && b.ctx.Err() == nil {
		b.unfinished(d, missed, errors.Join(why...))
	}
}

// purgeMember asks one member to purge, with a few retries.
func (b *Broadcast) purgeMember(addr string, d deletion) (err error) {
	for try := range tellTries {
		if try > 0 && !clock.Sleep(b.ctx, b.o.Clock, tellPause) {
			return err
		}
		if err = b.try(addr, d); err == nil {
			return nil
		}
	}
	return err
}

func (b *Broadcast) try(addr string, d deletion) error {
	ctx, cancel := context.WithTimeout(b.ctx, tellBudget)
	defer cancel()
	return b.o.Peers.Purge(ctx, addr, d.name, d.id)
}

func (b *Broadcast) unfinished(d deletion, members []string, err error) {
	b.o.Logger.Error("topic purge unfinished on some members",
		"topic", d.name, "purged_incarnation", d.id, "members", members, "err", err)
}
