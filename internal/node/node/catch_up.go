package node

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
)

// Intervals of the wait for replicas after a start.
const (
	catchUpPoll     = 100 * time.Millisecond // between two reads of the replica sets
	catchUpLogEvery = 10 * time.Second
	sourcePingEvery = time.Second
	// sourceDownAfter is how long a node may fail to respond before nothing is expected from it.
	// It is longer than a failover, and than nodes that start together need to connect.
	sourceDownAfter = 5 * time.Second
)

// catchUp keeps a node that has just started from reporting ready while its replicas are out of
// sync, so that a rolling restart does not stop the next node too early (RUN-5). It runs once:
// a replica that falls behind later does not change readiness.
type catchUp struct {
	self     model.Volume
	topics   func(yield func(*model.TopicView) bool)
	responds func(context.Context, model.Volume) bool
	clk      clock.Clock
	log      *slog.Logger
	deadline time.Time

	behind       atomic.Int64               // replicas that readiness waits for; 0 is final
	lastResponse map[model.Volume]time.Time // of each source; before its first, when it was first needed
	lastPing     time.Time
}

// newCatchUp counts the replicas to wait for. The caller runs wait afterwards.
func (n *Node) newCatchUp() *catchUp {
	c := &catchUp{
		self:   model.Volume{Node: n.self.ID, Instance: n.dir.Instance},
		topics: n.store.Range, responds: n.responds, clk: n.clk, log: n.log,
	}
	c.begin(n.cfg.Cluster.ReadySyncTimeout)
	return c
}

// responds reports whether a member runs, and on this data directory.
func (n *Node) responds(ctx context.Context, v model.Volume) bool {
	for _, m := range n.store.Members() {
		if m.ID == v.Node {
			s, err := n.peers.NodeStatus(ctx, m.Addr)
			return err == nil && s.Node == v.Node && s.Instance == v.Instance
		}
	}
	return false
}

func (c *catchUp) begin(timeout time.Duration) {
	c.deadline = c.clk.Now().Add(timeout)
	if timeout > 0 {
		c.lastResponse = map[model.Volume]time.Time{}
		behind, _ := c.count()
		c.behind.Store(behind)
	}
}

// err is the response of /readyz while the wait lasts. It names no topic, because /readyz needs no credentials.
func (c *catchUp) err() error {
	behind := c.behind.Load()
	if behind == 0 {
		return nil
	}
	left := max(0, c.deadline.Sub(c.clk.Now())).Round(time.Second)
	return fmt.Errorf("not ready: waiting for this node's replicas to get in sync: %d to go, for at most %v more (cluster.ready_sync_timeout)", behind, left)
}

// wait returns when no replica is left to wait for, at the deadline, or when ctx ends.
func (c *catchUp) wait(ctx context.Context) {
	var logged time.Time
	for behind := c.behind.Load(); behind > 0; c.behind.Store(behind) {
		if now := c.clk.Now(); now.Sub(logged) >= catchUpLogEvery {
			c.log.Info("waiting for replicas to get in sync before reporting ready", "replicas", behind)
			logged = now
		}
		if !clock.Sleep(ctx, c.clk, catchUpPoll) {
			return
		}
		var stranded int64
		switch behind, stranded = c.count(); {
		case behind == 0 && stranded == 0:
			c.log.Info("replicas are in sync")
		case behind == 0:
			c.log.Warn("reporting ready with replicas out of sync: no node that has their messages responds", "replicas", stranded)
		case !c.clk.Now().Before(c.deadline):
			c.log.Warn("reporting ready with replicas out of sync: cluster.ready_sync_timeout has passed", "replicas", behind+stranded)
			behind = 0
		default:
			c.pingSources(ctx)
		}
	}
}

// count returns how many replicas are out of sync and can catch up, and how many cannot because
// all their sources are down. Waiting for the latter would only keep this node out of service too.
func (c *catchUp) count() (behind, stranded int64) {
	now := c.clk.Now()
	for v := range c.topics {
		for _, set := range v.Sets {
			sources := syncSources(set, c.self)
			up := false
			for _, source := range sources {
				if _, known := c.lastResponse[source]; !known {
					c.lastResponse[source] = now
				}
				up = up || now.Sub(c.lastResponse[source]) < sourceDownAfter
			}
			if up {
				behind++
			} else if len(sources) > 0 {
				stranded++
			}
		}
	}
	return behind, stranded
}

// pingSources asks all sources at once whether they run, at most every sourcePingEvery.
func (c *catchUp) pingSources(ctx context.Context) {
	if c.clk.Now().Sub(c.lastPing) < sourcePingEvery {
		return
	}
	c.lastPing = c.clk.Now()
	sources := slices.Collect(maps.Keys(c.lastResponse))
	responded := make([]bool, len(sources))
	var pings sync.WaitGroup
	for i, source := range sources {
		pings.Go(func() { responded[i] = c.responds(ctx, source) })
	}
	pings.Wait()
	for i, source := range sources {
		if responded[i] {
			c.lastResponse[source] = c.clk.Now()
		}
	}
}

// syncSources returns the volumes that self can catch up from, if the partition is short of a
// replica because self is out of sync. The target of a move has none: the old replica still counts.
func syncSources(s *model.ReplicaSet, self model.Volume) []model.Volume {
	if s == nil || !slices.Contains(s.Replicas, self.Node) || slices.Contains(s.InSync, self) {
		return nil
	}
	elsewhere := func(vs []model.Volume) []model.Volume { // the set may still name this node's previous volume
		return slices.DeleteFunc(slices.Clone(vs), func(v model.Volume) bool { return v.Node == self.Node })
	}
	inSync := elsewhere(s.InSync)
	if len(inSync) >= len(s.Replicas) {
		return nil
	}
	return append(inSync, elsewhere(s.Eligible)...)
}
