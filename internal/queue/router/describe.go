package router

import (
	"context"
	"log/slog"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/narad-mq/narad/internal/base/model"
)

// Statuses and livenesses of a described partition.
const (
	statusOK            = "ok"
	statusUnder         = "under_replicated" // fewer replicas are in sync than the topic requires
	statusUnavailable   = "owner_unavailable"
	statusWaiting       = "waiting_for_leader" // the partition is replicated and has no live leader
	livenessDead        = "dead"
	livenessUnreachable = "unreachable"
	livenessUnknown     = "unknown"
	livenessUnassigned  = "unassigned"
)

// statsMax limits how many nodes are asked for statistics at once.
const statsMax = 16

// Details is a topic with the state of its partitions.
type Details struct {
	View     *model.TopicView
	Stats    []model.PartitionStats // in partition order
	Partial  bool                   // some entry is a placeholder with zero numbers, or lacks its depth
	Messages model.Depth            // the sum over the entries that have a depth
}

// Describe reports a topic and one of its partitions, or all (-1). Assignments beyond the partition count
// are ignored. A partition gets a placeholder entry if its leader cannot be asked or does not respond in
// time, or if its directory cannot be read. So the state of one partition never fails the whole call
// (TG-2).
func (r *Router) Describe(ctx context.Context, topic string, partition int) (Details, error) {
	view, err := r.Table.topicOrStub(topic)
	if err != nil {
		return Details{}, err
	}
	if partition != -1 {
		return r.describeView(ctx, view, partition, new(sync.Map))
	}
	pending := r.countPending(ctx)
	d, err := r.describeView(ctx, view, partition, new(sync.Map))
	d.Messages.Pending = pending()[view.ID]
	return d, err
}

// Count is Describe for all partitions without the pending messages, so it asks only the topic's leaders.
func (r *Router) Count(ctx context.Context, view *model.TopicView) (Details, error) {
	return r.describeView(ctx, view, -1, new(sync.Map))
}

// DescribeAll is Describe for a page of topics, without Stats. Once a leader has failed to respond, it is
// skipped for the remaining topics.
func (r *Router) DescribeAll(ctx context.Context, views []*model.TopicView) ([]Details, error) {
	all, silent := make([]Details, len(views)), new(sync.Map)
	pending := r.countPending(ctx)
	var calls errgroup.Group
	calls.SetLimit(statsMax)
	for i, view := range views {
		calls.Go(func() (err error) {
			all[i], err = r.describeView(ctx, view, -1, silent)
			all[i].Stats = nil
			return err
		})
	}
	err, counts := calls.Wait(), pending()
	for i, view := range views {
		all[i].Messages.Pending = counts[view.ID]
	}
	return all, err
}

// span is the range of one partition of a topic, or of all (-1).
func span(view *model.TopicView, partition int) (first, end int, err error) {
	switch {
	case partition < -1 || partition >= view.Partitions:
		return 0, 0, errPartitionRange
	case partition >= 0:
		return partition, partition + 1, nil
	}
	return 0, view.Partitions, nil
}

// describeView skips the leaders whose ids are in silent, and adds to it those that do not respond.
func (r *Router) describeView(ctx context.Context, view *model.TopicView, partition int, silent *sync.Map) (Details, error) {
	first, end, err := span(view, partition)
	if err != nil {
		return Details{}, err
	}
	d := Details{View: view, Stats: make([]model.PartitionStats, end-first)}
	asked := make(map[string][]int) // reachable leader -> its partitions
	for p := first; p < end; p++ {
		if err := ctx.Err(); err != nil {
			return Details{}, err
		}
		s := &d.Stats[p-first]
		if *s = r.describe(view, p); s.OwnerLiveness == livenessUnreachable {
			asked[s.OwnerNode] = append(asked[s.OwnerNode], p)
		}
	}
	r.describeOthers(ctx, view, asked, d.Stats, first, silent)
	if err := ctx.Err(); err != nil {
		return Details{}, err
	}
	for i := range d.Stats {
		r.describeReplicas(view, &d.Stats[i])
		if depth := d.Stats[i].Messages; depth != nil {
			d.Messages.Add(*depth)
		} else {
			d.Partial = true
		}
	}
	return d, nil
}

// describeReplicas adds a partition's replica set from the local metadata, and adjusts its status.
func (r *Router) describeReplicas(view *model.TopicView, s *model.PartitionStats) {
	set, inSync := view.SetOf(s.Index), 1
	if set != nil {
		s.Replicas, s.Epoch, inSync = set.Replicas, set.Epoch, len(set.InSync)
		for _, v := range set.InSync {
			s.InSync = append(s.InSync, v.Node)
		}
	}
	switch {
	case s.Status == statusOK && inSync < view.Copies():
		s.Status = statusUnder
	case set != nil && s.OwnerNode != r.Table.node && (s.OwnerLiveness == livenessDead || s.OwnerLiveness == livenessUnknown):
		s.Status = statusWaiting
	}
}

// describe returns the statistics of a partition that this node leads, and a placeholder for any other. If
// the leader can be asked, the placeholder says unreachable until the response replaces it.
func (r *Router) describe(view *model.TopicView, p int) model.PartitionStats {
	owner := view.OwnerOf(p)
	s := model.PartitionStats{Index: p, OwnerNode: owner, Status: statusUnavailable}
	if owner == r.Table.node {
		have, err := r.Local.Describe(view, p)
		if err != nil {
			r.warnDescribe(view, p, err)
			s.OwnerLiveness = livenessUnknown
			return s
		}
		return have
	}
	switch t := r.Table.member(owner); {
	case owner == "":
		s.OwnerLiveness = livenessUnassigned
	case t.Addr == "":
		s.OwnerLiveness = livenessUnknown
	case !t.Alive:
		s.OwnerLiveness = livenessDead
	default:
		s.OwnerLiveness = livenessUnreachable
	}
	return s
}

// describeOthers asks other leaders about their partitions and writes the responses into stats. stats[0]
// is partition first.
func (r *Router) describeOthers(ctx context.Context, view *model.TopicView, asked map[string][]int, stats []model.PartitionStats, first int, silent *sync.Map) {
	var calls errgroup.Group
	calls.SetLimit(statsMax)
	for owner, partitions := range asked {
		if _, ok := silent.Load(owner); ok {
			continue
		}
		calls.Go(func() error {
			one := -1
			if len(partitions) == 1 {
				one = partitions[0]
			}
			got, err := r.Peers.Stats(ctx, r.Table.member(owner).Addr, view.Name, one)
			if err != nil {
				if !isErrorResponse(err) {
					silent.Store(owner, err)
				}
				r.Logger.Debug("owner did not describe its partitions",
					slog.String("topic", view.Name), slog.String("owner", owner), slog.Any("err", err))
				return nil // keep the placeholders
			}
			for _, s := range got {
				// Use only the requested partitions: by its own metadata, the node may lead more.
				if p := s.Index; view.OwnerOf(p) == owner && p >= first && p-first < len(stats) {
					s.OwnerNode, s.Status, s.OwnerLiveness = owner, statusOK, ""
					stats[p-first] = s
				}
			}
			return nil
		})
	}
	_ = calls.Wait()
}

func (r *Router) warnDescribe(view *model.TopicView, p int, err error) {
	r.Logger.Warn("partition could not be described",
		slog.String("topic", view.Name), slog.Int("partition", p), slog.Any("err", err))
}
