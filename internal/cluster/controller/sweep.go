package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
)

// sweep assigns the partitions that have no leader, for up to sweepTopics topics.
func (c *Controller) sweep(ctx context.Context) {
	r := c.term
	r.sweepDue = false
	version := c.store.Version(catalog.DomainTopics)
	if r.scanned && version == r.placed {
		return
	}
	left, colocated := c.scan()
	c.metrics.colocated.Set(float64(colocated))
	r.placed, r.scanned = version, len(left) == 0
	if r.scanned {
		r.drained = false
		return
	}
	ctx, cancel := context.WithTimeout(ctx, passTimeout)
	defer cancel()
	if err := c.assign.Acquire(ctx, assignWhole); err != nil {
		return // creates held the lock too long; the next tick retries
	}
	defer c.assign.Release(assignWhole)
	ids, err := receivers(c.store.Members())
	if err != nil {
		c.unplaced(len(left), err)
		return
	}
	r.drained = false
	if err := c.placeAll(ctx, left, ids); err != nil {
		c.log.Debug("controller: placement pass ended early", "err", err)
		return
	}
	r.sweepDue = len(left) == sweepTopics
}

// unplaced logs, once per episode, that partitions are unassigned because every live member is draining.
func (c *Controller) unplaced(topics int, why error) {
	if errors.Is(why, model.ErrAllDraining) && !c.term.drained {
		c.term.drained = true
		c.log.Error("every live member is being decommissioned, so new partitions have no leader until a member is back, "+
			"a decommission is canceled or a node is added", "topics", topics)
	}
}

// scan returns up to sweepTopics topics that have unassigned partitions. It also counts the child partitions that
// share a leader with the parent's partition of the same index.
func (c *Controller) scan() (left []string, colocated int) {
	c.store.Range(func(v *model.TopicView) bool {
		unowned := false
		parents := c.parentOwners(v)
		for p, id := range v.Owners {
			switch {
			case id == "":
				unowned = true
			case p < len(parents) && parents[p] == id:
				colocated++
			}
		}
		if unowned && len(left) < sweepTopics {
			left = append(left, v.Name)
		}
		return true
	})
	return left, colocated
}

// parentOwners returns the partition leaders of a topic's parent, or nil if it has no parent.
func (c *Controller) parentOwners(v *model.TopicView) []string {
	if v.Parent == "" {
		return nil
	}
	parent, ok := c.store.Topic(v.Parent)
	if !ok {
		return nil
	}
	return parent.Owners
}

// placeAll assigns the unassigned partitions of the named topics. The caller holds the assignment lock, and each
// topic is read under it.
func (c *Controller) placeAll(ctx context.Context, topics, receivers []string) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(inFlight)
	for _, entry := range c.plan(topics, receivers) {
		g.Go(func() error { return c.insert(ctx, entry) })
	}
	return g.Wait()
}

// plan chooses leaders for the unassigned partitions of the named topics: parents before children, then by name.
func (c *Controller) plan(topics, receivers []string) (entries []catalog.InsertPlacement) {
	var views []*model.TopicView
	for _, name := range topics {
		if v, ok := c.store.Topic(name); ok {
			views = append(views, v)
		}
	}
	slices.SortFunc(views, func(a, b *model.TopicView) int {
		return cmp.Or(cmp.Compare(min(len(a.Parent), 1), min(len(b.Parent), 1)), cmp.Compare(a.Name, b.Name))
	})
	dealt := map[string]int{}
	owned := func(id string) int { return c.store.OwnedPartitions(id) + dealt[id] }
	planned := map[string][]string{} // leaders by topic, including those chosen here
	for _, v := range views {
		parents, ok := planned[v.Parent]
		if !ok {
			parents = c.parentOwners(v)
		}
		entry, owners := placementEntry(v, receivers, owned, parents)
		for _, id := range entry.Owners {
			dealt[id]++
		}
		planned[v.Name] = owners
		if entry.Owners != nil {
			entries = append(entries, entry)
		}
	}
	return entries
}

// placementEntry returns the entry that assigns every unassigned partition of a topic, and the resulting leaders. The
// entry's Owners is nil if there is nothing to assign.
func placementEntry(v *model.TopicView, receivers []string, owned func(id string) int, parents []string) (catalog.InsertPlacement, []string) {
	var free []int
	var avoid []string // for each unassigned partition, the member to avoid
	for p, id := range v.Owners {
		if id != "" {
			continue
		}
		free = append(free, p)
		off := ""
		if p < len(parents) {
			off = parents[p]
		}
		avoid = append(avoid, off)
	}
	entry := catalog.InsertPlacement{Topic: v.Name, ID: v.ID}
	if free == nil {
		return entry, v.Owners
	}
	entry.First = free[0]
	entry.Owners = make([]string, free[len(free)-1]-free[0]+1)
	owners := slices.Clone(v.Owners)
	for i, id := range chooseOwners(len(free), receivers, owned, avoid) {
		entry.Owners[free[i]-entry.First] = id
		owners[free[i]] = id
	}
	return entry, owners
}

// insert proposes a placement. A rejection (the topic was deleted or recreated, or a member was removed) is not an
// error, because the next pass reads the state again.
func (c *Controller) insert(ctx context.Context, entry catalog.InsertPlacement) error {
	err := c.store.Propose(ctx, entry)
	if err != nil && !errors.Is(err, model.ErrUnavailable) {
		c.log.Debug("controller: a placement was rejected", "topic", entry.Topic, "err", err)
		return nil
	}
	return err
}

// prune deletes assignment rows that belong to no partition. While some member cannot apply the prune entry, each row
// is only logged, once. Such a row refers to no data.
func (c *Controller) prune(ctx context.Context) {
	rows, err := c.store.OrphanPlacements(pruneRows)
	if err != nil {
		c.log.Error("controller: could not read the assignment rows", "err", err)
		return
	}
	if len(rows) == 0 {
		return
	}
	if err := c.store.Applies(catalog.PrunePlacement{}); err != nil {
		c.reportOrphans(rows)
		return
	}
	pruned, err := c.pruneAll(ctx, rows)
	if err != nil {
		c.log.Debug("controller: pruning ended early", "err", err)
	}
	if pruned > 0 {
		c.log.Info("controller: pruned assignment rows that belonged to no partition", "rows", pruned)
	}
}

// pruneAll proposes deleting each row and counts the deletions. A rejected row belongs to a partition by now.
func (c *Controller) pruneAll(ctx context.Context, rows []model.PartitionKey) (pruned int, err error) {
	ctx, cancel := context.WithTimeout(ctx, passTimeout)
	defer cancel()
	for _, row := range rows {
		err := c.store.Propose(ctx, catalog.PrunePlacement{Topic: row.Topic, Partition: row.Partition})
		if errors.Is(err, model.ErrUnavailable) {
			return pruned, err
		}
		if err == nil {
			pruned++
		}
	}
	return pruned, nil
}

// reportOrphans logs each orphan row once per term, for as long as the row exists.
func (c *Controller) reportOrphans(rows []model.PartitionKey) {
	known := make(map[model.PartitionKey]bool, len(rows))
	for _, row := range rows {
		if !c.term.orphans[row] {
			c.log.Error(fmt.Sprintf("orphan assignment row for %s; it is pruned once every member runs 3.1.0", row))
		}
		known[row] = true
	}
	c.term.orphans = known
}
