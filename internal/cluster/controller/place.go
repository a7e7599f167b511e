package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

// Place chooses the members for n new partitions of a topic creation or a partition increase. It runs on the Raft
// leader and returns one member per replica for each partition, the partition's leader first. parentOwners are the
// leaders of the parent's partitions with the same indexes, or nil if there is no parent. The caller calls done once,
// when the placement has been applied or abandoned.
//
// While the cluster is forming (some voters have a member record and others do not), Place waits for the rest, up to
// 2 s from when that was first seen. Until done is called, the caller holds a share of the assignment lock. Creates
// run concurrently, and each counts the choices of the others, but a sweep runs alone.
//
// The errors are model.ErrNoMember, which leaves the partitions unassigned (TC-17); model.ErrAllDraining (TC-16);
// model.ErrConflict if there are fewer members than replicas (TC-22); and model.ErrUnavailable if ctx ends first.
func (c *Controller) Place(ctx context.Context, n, copies int, parentOwners []string) (placed [][]string, done func(), err error) {
	if err := c.awaitFormed(ctx); err != nil {
		return nil, nil, err
	}
	if err := c.assign.Acquire(ctx, 1); err != nil {
		return nil, nil, fmt.Errorf("%w: waiting to place %d partitions: %w", model.ErrUnavailable, n, err)
	}
	placed, err = c.choose(n, copies, parentOwners)
	if err != nil {
		c.assign.Release(1)
		return nil, nil, err
	}
	return placed, sync.OnceFunc(func() {
		c.mu.Lock()
		c.count(placed, -1)
		c.mu.Unlock()
		c.assign.Release(1)
	}), nil
}

// choose picks the members and adds its choices to pending, so that they count as if they were applied.
func (c *Controller) choose(n, copies int, avoid []string) ([][]string, error) {
	members := c.store.Members()
	// A member whose metadata replica is stalled would not learn of its new partitions.
	able := slices.DeleteFunc(slices.Clone(members), func(m model.Member) bool { return c.store.ReportsStalled(m.ID) })
	if ids, _ := receivers(able); len(ids) >= max(copies, 1) {
		members = able
	}
	ids, err := receivers(members)
	if copies > 1 && len(ids) < copies && !errors.Is(err, model.ErrAllDraining) {
		return nil, fmt.Errorf("%w: replicas %d, want at most %d: the number of members that are alive and not being decommissioned", model.ErrConflict, copies, len(ids))
	}
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	led := func(id string) int { return c.store.OwnedPartitions(id) + c.pending[id].led }
	held := func(id string) int { return c.store.HeldCopies(id) + c.pending[id].held }
	placed := spread(chooseOwners(n, ids, led, avoid), copies, hosts(members, held))
	c.count(placed, 1)
	return placed, nil
}

// share counts the partitions that a member leads and those that it holds a replica of.
type share struct{ led, held int }

// count adds a placement to pending (by = 1) or removes it (by = -1). The caller holds mu.
func (c *Controller) count(placed [][]string, by int) {
	for _, members := range placed {
		for i, id := range members {
			s := c.pending[id]
			s.held += by
			if i == 0 {
				s.led += by
			}
			if c.pending[id] = s; s == (share{}) {
				delete(c.pending, id)
			}
		}
	}
}

// awaitFormed waits while the cluster is forming. It fails only if ctx ends.
func (c *Controller) awaitFormed(ctx context.Context) error {
	for {
		left := c.formingLeft()
		if left <= 0 {
			return nil
		}
		timer := c.clock.NewTimer(min(left, formingPoll))
		select {
		case <-timer.C():
		case <-c.quit.Done():
			timer.Stop()
			return nil
		case <-ctx.Done():
			timer.Stop()
			return fmt.Errorf("%w: waiting for a forming cluster: %w", model.ErrUnavailable, ctx.Err())
		}
	}
}

// formingLeft is how much longer a create waits for voters without a member record. The
// time runs from when the cluster was first seen forming, so that a voter that never
// registers costs one wait, not one per create.
func (c *Controller) formingLeft() time.Duration {
	voters, recorded, _ := registered(c.store.Servers(), c.store.Members())
	c.mu.Lock()
	defer c.mu.Unlock()
	if recorded == 0 || recorded == voters {
		c.forming = time.Time{}
		return 0
	}
	now := c.clock.Now()
	if c.forming.IsZero() {
		c.forming = now
	}
	return formingWait - now.Sub(c.forming)
}

// chooseOwners assigns leaders to n partitions round-robin over the receivers (OWN-1). avoid, which has up to n
// elements, names the member to avoid for each partition: the leader of the parent's partition of the same index.
// With two or more receivers that member is always avoided, by swapping assignments or, if no swap helps, by choosing
// the receiver that leads the fewest partitions.
func chooseOwners(n int, receivers []string, owned func(id string) int, avoid []string) []string {
	owners := roundRobin(n, receivers, owned)
	if len(receivers) > 1 {
		exchange(owners, avoid)
		reassign(owners, receivers, owned, avoid)
	}
	return owners
}

// roundRobin assigns n partitions round-robin over the receivers. It starts with the receiver that leads the fewest
// partitions, with ties broken by id, so that a create causes no moves.
func roundRobin(n int, receivers []string, owned func(id string) int) []string {
	order := slices.Clone(receivers)
	counts := make(map[string]int, len(order))
	for _, id := range order {
		counts[id] = owned(id)
	}
	slices.SortFunc(order, func(a, b string) int {
		return cmp.Or(cmp.Compare(counts[a], counts[b]), cmp.Compare(a, b))
	})
	owners := make([]string, n)
	for i := range owners {
		owners[i] = order[i%len(order)]
	}
	return owners
}

// exchange swaps leaders so that as few partitions as possible are on the member they should avoid. The number of
// partitions per member does not change.
func exchange(owners, avoid []string) {
	wrong := func(q int, id string) bool { return q < len(avoid) && avoid[q] == id }
	for p := range min(len(owners), len(avoid)) {
		if owners[p] != avoid[p] {
			continue
		}
		for q := range owners {
			if owners[q] != avoid[p] && !wrong(q, owners[p]) {
				owners[p], owners[q] = owners[q], owners[p]
				break
			}
		}
	}
}

// reassign moves each partition that is still on the member to avoid to the least loaded other receiver.
func reassign(owners, receivers []string, owned func(id string) int, avoid []string) {
	dealt := make(map[string]int, len(receivers))
	for _, id := range owners {
		dealt[id]++
	}
	for p := range min(len(owners), len(avoid)) {
		if owners[p] != avoid[p] {
			continue
		}
		others := slices.DeleteFunc(slices.Clone(receivers), func(id string) bool { return id == avoid[p] })
		best := slices.MinFunc(others, func(a, b string) int {
			return cmp.Or(cmp.Compare(owned(a)+dealt[a], owned(b)+dealt[b]), cmp.Compare(a, b))
		})
		dealt[owners[p]]--
		dealt[best]++
		owners[p] = best
	}
}

// receivers returns the members that may get new partitions. It returns model.ErrNoMember if no member is alive, and
// model.ErrAllDraining if every live member is draining.
func receivers(members []model.Member) ([]string, error) {
	var ids []string
	alive := false
	for i := range members {
		alive = alive || members[i].Status == model.MemberAlive
		if members[i].Receives() {
			ids = append(ids, members[i].ID)
		}
	}
	switch {
	case len(ids) > 0:
		return ids, nil
	case alive:
		return nil, model.ErrAllDraining
	}
	return nil, model.ErrNoMember
}
