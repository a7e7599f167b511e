package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
)

// This file holds the operator's decisions about one partition, which override failover and the planner.

// Recover makes the replica on member from the leader of a partition whose in-sync replicas are all gone. Messages
// that only those replicas had are lost (RS-15).
func (c *Controller) Recover(ctx context.Context, key model.PartitionKey, from string) error {
	err := c.override(ctx, key, func(s model.ReplicaSet) (model.ReplicaSet, error) {
		now := c.volumesOf(ctx, func(id string) bool { return id == from || s.Names(id) })
		for id, volume := range c.reachableMembers() { // a member that just responded to Raft is not gone either
			if _, said := now[id]; !said && id != from {
				now[id] = volume
			}
		}
		return recovered(s, from, now)
	})
	if err == nil {
		c.log.Warn("controller: partition recovered from an out-of-sync replica", "topic", key.Topic, "partition", key.Partition, "member", from)
	}
	return err
}

// recovered returns a replica set that restarts from whatever data member from has.
func recovered(s model.ReplicaSet, from string, now reachable) (model.ReplicaSet, error) {
	for _, v := range slices.Concat(s.InSync, s.Eligible) {
		if now.answers(v) {
			return s, fmt.Errorf("%q has every committed message and is reachable, so no data loss is necessary", v.Node)
		}
	}
	if _, ok := now[from]; !ok {
		return s, fmt.Errorf("%q is not a reachable member; the partition's replicas are assigned to %q", from, s.Replicas)
	}
	if !slices.Contains(s.Replicas, from) {
		if now.count(s.Replicas) > 0 && s.Reason == "" { // otherwise from may have been replaced by a member with less data
			return s, fmt.Errorf("%q has no replica: choose a reachable member from %q", from, s.Replicas)
		}
		s.Replicas = slices.Concat([]string{from}, s.Replicas[1:])
	}
	s.Leader = from
	return now.empty(s), nil
}

// AbortMove cancels a partition's move and pins the partition, so that rebalancing moves others instead (MV-4).
func (c *Controller) AbortMove(ctx context.Context, key model.PartitionKey) error {
	return c.override(ctx, key, aborted)
}

// abortedBy tells the operator how to end the kinds of move that the planner would restart immediately.
var abortedBy = map[model.MoveReason]string{
	model.MoveDrain:    "it is moving off a member that is being decommissioned: abort the decommission instead",
	model.MoveReplicas: "the move applies the topic's replica count: alter the topic's replicas instead",
	model.MoveRepair:   "the move replaces a missing replica: lower the topic's replicas instead",
}

// aborted returns the replica set with its target reset to the replicas it currently has.
func aborted(s model.ReplicaSet) (model.ReplicaSet, error) {
	moves := MovesOf("", 0, &s)
	if len(moves) == 0 || moves[0].To == "" {
		return s, fmt.Errorf("no move or leadership transfer is in progress; its replicas are on %q", s.Replicas)
	}
	if why, ok := abortedBy[moves[0].Reason]; ok {
		return s, errors.New(why)
	}
	wish := []string{s.Leader}
	for _, v := range slices.Concat(s.InSync, s.Eligible) {
		if !slices.Contains(wish, v.Node) {
			wish = append(wish, v.Node)
		}
	}
	if len(wish) < len(s.Replicas) {
		return s, fmt.Errorf("only %q have every message, and the partition needs %d replicas: the move creates a missing one", wish, len(s.Replicas))
	}
	s.Replicas, s.Pinned = wish[:len(s.Replicas)], true
	return s, nil
}

// override replaces a partition's replica set with the result of decide. An error from decide is returned as
// model.ErrConflict.
func (c *Controller) override(ctx context.Context, key model.PartitionKey, decide func(model.ReplicaSet) (model.ReplicaSet, error)) error {
	release, err := c.lockTerm(ctx)
	if err != nil {
		return err
	}
	defer release()
	v, ok := c.store.Topic(key.Topic)
	if !ok {
		return fmt.Errorf("%w: %q", model.ErrTopicNotFound, key.Topic)
	}
	if key.Partition < 0 || v.OwnerOf(key.Partition) == "" {
		return fmt.Errorf("%w: partition %d is not assigned; topic %q has 0 to %d", model.ErrInvalid, key.Partition, key.Topic, v.Partitions-1)
	}
	set, err := decide(c.setOf(v, key.Partition))
	if err == nil {
		err = c.store.Applies(catalog.ChangeReplicas{})
	}
	if err != nil {
		return fmt.Errorf("%w: %s: %w", model.ErrConflict, key, err)
	}
	change := catalog.ReplicaChange{Topic: v.Name, ID: v.ID, Partition: key.Partition, Epoch: set.Epoch, Set: set}
	return c.store.Propose(ctx, catalog.ChangeReplicas{Changes: []catalog.ReplicaChange{change}})
}
