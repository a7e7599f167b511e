package router

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
)

// Pauses before a leader is asked again that cannot wait for a lease to end, because it failed, no longer leads
// the partition or runs an older release.
const (
	leasesPollMin = 5 * time.Millisecond
	leasesPollMax = 250 * time.Millisecond
)

// Held is a lease that a consumer was given.
type Held struct {
	Handle model.Handle
	Count  int // the delivery's count

	ended        bool
	unknownSince time.Time // since when no leader has said anything about it; zero = one just did
}

// AwaitLeases removes the leases that have ended from held, in place, whichever node they were settled through.
// While none has, it waits at their leaders until the given time or the end of ctx. A lease whose leader cannot be
// asked counts as ended once that has lasted for length, the longest that an extend without a duration gives it.
func (r *Router) AwaitLeases(ctx context.Context, topic string, held []Held, length time.Duration, until time.Time) ([]Held, error) {
	var backoff clock.Backoff
	for ctx.Err() == nil && r.Clock.Now().Before(until) && r.stopping.Err() == nil {
		view, err := r.Table.topic(topic)
		if err != nil {
			return held, err
		}
		q := leaseQuery{r: r, view: view, length: length, byOwner: map[string][]*Held{}}
		for i := range held {
			owner := view.OwnerOf(held[i].Handle.Partition)
			q.byOwner[owner] = append(q.byOwner[owner], &held[i])
		}
		// The first leader that ends its wait cancels the others. So all are asked without a wait first, or a
		// near leader would keep the others from ever being heard.
		if len(q.byOwner) > 1 {
			q.askAll(ctx, 0, 0)
		}
		if !slices.ContainsFunc(held, hasEnded) {
			left := until.Sub(r.Clock.Now())
			q.askAll(ctx, left, min(left, backoff.Next(leasesPollMin, leasesPollMax)))
		}
		if live := slices.DeleteFunc(held, hasEnded); len(live) < len(held) {
			return live, nil
		}
	}
	return held, ctx.Err()
}

func hasEnded(h Held) bool { return h.ended }

// leaseQuery is one round of AwaitLeases.
type leaseQuery struct {
	r       *Router
	view    *model.TopicView
	length  time.Duration
	byOwner map[string][]*Held
}

// askAll asks the leaders concurrently. With a wait it ends when the first has returned, but no sooner than pause
// if that leader reported no ended lease.
func (q *leaseQuery) askAll(ctx context.Context, wait, pause time.Duration) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	earliest := q.r.Clock.Now().Add(pause)
	var wg sync.WaitGroup
	left := len(q.byOwner)
	for owner, held := range q.byOwner {
		ask := func() {
			ended := q.record(ctx, held, q.ask(ctx, cancel, owner, held, wait))
			if wait > 0 {
				if !ended {
					clock.Sleep(ctx, q.r.Clock, earliest.Sub(q.r.Clock.Now()))
				}
				cancel()
			}
		}
		if left--; left > 0 {
			wg.Go(ask)
		} else {
			ask()
		}
	}
	wg.Wait()
}

// record notes the states of one leader's leases, and reports whether any has ended. nil states are all unknown.
func (q *leaseQuery) record(ctx context.Context, held []*Held, states []model.LeaseState) (ended bool) {
	if states == nil && ctx.Err() != nil {
		return false // the leader is not to blame
	}
	now := q.r.Clock.Now()
	for i, h := range held {
		switch {
		case states != nil && states[i] != model.LeaseUnknown:
			h.ended, h.unknownSince = states[i] == model.LeaseEnded, time.Time{}
		case h.unknownSince.IsZero():
			h.unknownSince = now
		default:
			h.ended = now.Sub(h.unknownSince) >= q.length
		}
		ended = ended || h.ended
	}
	return ended
}

// ask returns the states of the leases at one leader, or nil if it cannot be asked. It calls moved if one of the
// partitions gets another leader during the wait.
func (q *leaseQuery) ask(ctx context.Context, moved func(), owner string, held []*Held, wait time.Duration) []model.LeaseState {
	r := q.r
	handles := make([]model.Handle, len(held))
	for i, h := range held {
		handles[i] = h.Handle
	}
	if owner == r.Table.node {
		return r.Local.AwaitLeases(ctx, q.view.Name, handles, wait)
	}
	o, err := r.remoteOwner(q.view, handles[0].Partition)
	if err != nil || r.isUnreachable(o) {
		return nil
	}
	if wait > 0 {
		for _, partition := range partitionsOf(held) {
			p := &pin{view: q.view, partition: partition, end: moved}
			r.pins.add(p, r.Table)
			defer r.pins.remove(p)
		}
	}
	states, err := r.Peers.AwaitLeases(ctx, o.Addr, q.view.Name, handles, wait)
	if errors.Is(err, peer.ErrUnsupported) {
		states, err = q.peek(ctx, o, held)
	}
	if err != nil && ctx.Err() == nil && !isErrorResponse(err) {
		r.unreachable.Store(o.ID, r.Clock.Now().Add(skipUnreachableFor))
	}
	return states
}

func partitionsOf(held []*Held) []int {
	list := make([]int, len(held))
	for i, h := range held {
		list[i] = h.Handle.Partition
	}
	slices.Sort(list)
	return slices.Compact(list)
}

// peek finds the states of leases at a leader of an older release, from the leased messages that it lists. The list
// has no nonces, so a delivery is recognised by its offset and count.
func (q *leaseQuery) peek(ctx context.Context, o Target, held []*Held) ([]model.LeaseState, error) {
	type delivery struct {
		partition, count int
		offset           int64
	}
	leased := map[delivery]bool{}
	for _, p := range partitionsOf(held) {
		first, last := int64(math.MaxInt64), int64(0)
		for _, h := range held {
			if h.Handle.Partition == p {
				first, last = min(first, h.Handle.Offset), max(last, h.Handle.Offset)
			}
		}
		id := model.PartitionID{Topic: q.view.Name, Incarnation: q.view.ID, Partition: p}
		for first <= last {
			page, err := q.r.Peers.QueueManager(o.Addr).Peek(ctx, id, model.PeekRequest{
				Leased: true, From: first, Limit: int(min(last-first+1, model.PeekMessagesMax)), Bytes: model.PeekBytesMax,
			})
			if err != nil {
				return nil, err
			}
			for i := range page.Messages {
				leased[delivery{p, page.Messages[i].Deliveries, page.Messages[i].Offset}] = true
			}
			if !page.More || page.Next <= first {
				break
			}
			first = page.Next
		}
	}
	states := make([]model.LeaseState, len(held))
	for i, h := range held {
		if states[i] = model.LeaseEnded; leased[delivery{h.Handle.Partition, h.Count, h.Handle.Offset}] {
			states[i] = model.LeaseLive
		}
	}
	return states, nil
}

// AwaitLeases is broker.Broker.AwaitLeases. It waits no longer than this node's own clients may, and not during a stop.
func (in Inbound) AwaitLeases(ctx context.Context, topic string, handles []model.Handle, wait time.Duration) []model.LeaseState {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(in.r.stopping, cancel)()
	return in.r.Local.AwaitLeases(ctx, topic, handles, min(wait, in.r.MaxWait))
}
