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

// Place chooses the members for n new partitions of a create or a partition increase, on the
// leader: for each partition as many as it has copies, its owner first. parentOwners are the
// owners of the parent's partitions of the same indexes, nil when there is no parent. done is
// called once, when they are applied or given up.
//
// While the cluster is forming (some voters have a member record, others none) it waits
// for the rest, up to 2 s from when that was first seen. Until done a create holds a
// share of the assignment lock: creates run side by side, and what one has chosen counts
// as owned for the next, but a sweep runs alone. Errors: model.ErrNoMember, which leaves
// the partitions unassigned (TC-17); model.ErrAllDraining (TC-16); model.ErrConflict when
// there are fewer members than copies (TC-22); model.ErrUnavailable when ctx ends first.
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

// choose deals, and counts what it dealt as applied.
func (c *Controller) choose(n, copies int, avoid []string) ([][]string, error) {
	members := c.store.Members()
	// One whose metadata stands still would not hear of its partitions.
	able := slices.DeleteFunc(slices.Clone(members), func(m model.Member) bool { return c.store.Stands(m.ID) })
	if ids, _ := receivers(able); len(ids) >= max(copies, 1) {
		members = able
	}
	ids, err := receivers(members)
	if copies > 1 && len(ids) < copies && !errors.Is(err, model.ErrAllDraining) {
		return nil, fmt.Errorf("%w: replicas %d, want at most %d: so many members are alive and not being decommissioned", model.ErrConflict, copies, len(ids))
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

// share is a member's part of some partitions: those it leads, and those it holds a copy of.
type share struct{ led, held int }

// count counts what was chosen in or out; caller holds mu.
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

// awaitFormed waits out a forming cluster; only the end of ctx is an error.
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

// chooseOwners names owners for n partitions (OWN-1). They are dealt round-robin over the
// receivers. avoid, up to n long, names for each partition the member it is kept off: the
// owner of the parent's partition of the same index. With two receivers or more it is
// kept off, first by exchanging what was dealt, then, where no exchange helps, by the
// receiver that owns fewest.
func chooseOwners(n int, receivers []string, owned func(id string) int, avoid []string) []string {
	owners := roundRobin(n, receivers, owned)
	if len(receivers) > 1 {
		exchange(owners, avoid)
		reassign(owners, receivers, owned, avoid)
	}
	return owners
}

// roundRobin deals n partitions round-robin over the receivers, starting at the one that
// owns fewest, ties by id, so that a create causes no moves.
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

// exchange swaps owners so that, as far as it goes, none is the one to keep off.
// How many each member gets stays as it was dealt.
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

// reassign gives what still lies wrong to the other receiver that owns fewest.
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

// receivers are the members new partitions may go to. None alive is
// model.ErrNoMember, all of the living draining is model.ErrAllDraining.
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
