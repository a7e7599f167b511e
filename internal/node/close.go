package node

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"time"

	"github.com/narad-mq/narad/internal/clock"
	"github.com/narad-mq/narad/internal/model"
)

// What a stop waits for at most, besides http.shutdown_grace and the drain of package noderpc.
const (
	rejoinMax   = 3 * time.Second // copies of a member that has just been restarted, to be in sync again
	settleMax   = 3 * time.Second // consumers, to settle what this node handed out
	dispatchMax = 2 * time.Second // owners, to take what this node accepted
	handOverMax = 5 * time.Second // another voter, to take over; and again the copies of this node's partitions
)

const rejoinPoll = 20 * time.Millisecond

// closing collects what goes wrong while parts are closed.
type closing struct {
	log  *slog.Logger
	errs []error
}

func (c *closing) do(what string, f func() error) {
	if err := f(); err != nil {
		c.log.Error("stop: "+what, "err", err)
		c.errs = append(c.errs, fmt.Errorf("stop: %s: %w", what, err))
	}
}

// closePart closes a part that was opened.
func closePart[P interface {
	comparable
	io.Closer
}](c *closing, what string, part P) {
	var never P
	if part != never {
		c.do(what, part.Close)
	}
}

// handOver gives up leadership before the node stops, so that metadata writes go on after
// about 150 ms instead of an election (MEM-7).
func (n *Node) handOver() {
	if n.store == nil || !n.store.IsLeader() || len(n.cfg.Cluster.Peers) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), handOverMax)
	defer cancel()
	if err := n.store.TransferLeadership(ctx); err != nil {
		n.log.Error("leadership transfer on shutdown failed", "err", err)
		return
	}
	n.log.Info("leadership transferred before shutdown")
}

// handOverPartitions gives the lead of partitions to their copies on other nodes, so that nobody
// notices that this one stops (RS-9).
func (n *Node) handOverPartitions() {
	ctx, cancel := context.WithTimeout(context.Background(), handOverMax)
	defer cancel()
	n.broker.HandOverAll(ctx, n.store.Range, n.receives)
}

func (n *Node) receives(node string) bool {
	return slices.ContainsFunc(n.store.Members(), func(m model.Member) bool { return m.ID == node && m.Receives() })
}

// awaitRejoined keeps a rolling restart from taking partitions below min_in_sync: the node before
// this one is ready sooner than its copies are in sync. Commits would stay open, and their
// messages be stored once more in another partition.
func (n *Node) awaitRejoined() {
	ctx, cancel := context.WithTimeout(context.Background(), rejoinMax)
	defer cancel()
	for v := range n.store.Range {
		for ok := true; ok && awaitsCopy(v, n.self.ID, n.receives); v, ok = n.store.Topic(v.Name) {
			if !clock.Sleep(ctx, n.clk, rejoinPoll) {
				n.log.Warn("stopping although too few copies are in sync without this node", "topic", v.Name, "waited", rejoinMax)
				return
			}
		}
	}
}

// awaitsCopy reports whether a partition commits only thanks to self, while a member that lives has yet to come into sync.
func awaitsCopy(v *model.TopicView, self string, lives func(node string) bool) bool {
	return v.Copies() > 1 && slices.ContainsFunc(v.Sets, func(s *model.ReplicaSet) bool {
		inSync := func(node string) bool {
			_, in := model.VolumeOf(s.InSync, node)
			return in
		}
		return s != nil && len(s.InSync) == v.MinCopiesOf(s) && inSync(self) &&
			slices.ContainsFunc(s.Replicas, func(node string) bool { return !inSync(node) && lives(node) })
	})
}

// awaitSettled gives consumers time to settle what this node handed out.
func (n *Node) awaitSettled() {
	if out := n.broker.AwaitSettled(settleMax); out > 0 {
		n.log.Info("consumers still hold messages, which are delivered again after the restart", "messages", out, "waited", settleMax)
	}
}
