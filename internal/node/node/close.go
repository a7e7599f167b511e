package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
)

// Close stops the node's parts in reverse dependency order. A step that fails is logged, and the next one still
// runs.
func (n *Node) Close() error {
	c := closing{log: n.log}
	if n.api != nil {
		n.api.Stop() // load balancers stop sending requests from here on
		n.sqs.Stop()
	}
	if n.recovered.Load() { // otherwise it was never ready, and no load balancer sends it requests
		n.delayShutdown()
		n.awaitRejoined()
	}
	closePart(&c, "stop redrives", n.redrives) // before the partitions' next leaders continue them
	closePart(&c, "stop the controller", n.controller)
	n.transferRaftLeadership() // before the drain, so that the others continue without an election
	if n.router != nil {       // it has served consumers
		n.transferPartitions()    // replicated partitions continue elsewhere, with their leases
		n.awaitSettled()          // while acks still arrive, directly and through other nodes
		n.router.ReleaseWaiters() // parked long polls end now, or the drain would wait for them
		n.broker.ReleaseWaiters()
	}
	if n.listeners != nil {
		c.do("drain http", func() error { return n.listeners.close(n.cfg.HTTP.ShutdownGrace) })
	}
	if n.ingress != nil { // after the last produce
		n.ingress.Drain(dispatchMax)
		n.ingress.StopDispatch() // undispatched records stay in the WAL for the next start
	}
	if n.stopRecovery != nil {
		n.stopRecovery()
	}
	closePart(&c, "stop membership", n.members) // its heartbeats need the clients
	closePart(&c, "stop polling", n.poller)
	if n.rpcServer != nil {
		n.rpcServer.Drain() // every running request still gets its response
	}
	closePart(&c, "stop serving other nodes", n.rpcServer) // releases messages that other nodes leased but did not receive
	closePart(&c, "stop moving dead letters", n.deadLetters)
	closePart(&c, "stop collecting statistics", n.figures)
	closePart(&c, "stop routing", n.router)
	closePart(&c, "stop purge broadcasts", n.purges)
	closePart(&c, "stop fan-out", n.fanout) // commits in flight end before their logs close
	closePart(&c, "stop emptying the trash", n.trash)
	closePart(&c, "stop reclaiming", n.reclaimer)
	closePart(&c, "close partitions", n.broker) // acks, then the high watermark of each log
	closePart(&c, "stop replication", n.copies)
	closePart(&c, "close ingress", n.ingress) // the last checkpoint, after the commits that it covers
	closePart(&c, "close remotes", n.remotes)
	closePart(&c, "stop seeding", n.seeder)
	closePart(&c, "close access", n.auth)
	closePart(&c, "close the node RPC client", n.rpcClient)
	if n.stopFollowing != nil {
		n.stopFollowing()
	}
	closePart(&c, "close metastore", n.store) // last: everything above reads it
	if !n.dir.Instance.IsZero() {             // the start was logged
		n.log.Info("narad serve stopped")
	}
	return errors.Join(c.errs...)
}

// Timeouts of a shutdown, in addition to http.shutdown_delay, http.shutdown_grace and the drain of package noderpc.
const (
	rejoinMax   = 3 * time.Second // for the replicas of a just restarted member to get in sync
	settleMax   = 3 * time.Second // for consumers to settle the messages that this node leased
	dispatchMax = 2 * time.Second // for partition leaders to commit what this node accepted
	transferMax = 5 * time.Second // for the Raft leadership transfer, and again for those of partitions
)

const rejoinPoll = 20 * time.Millisecond

// closing collects the errors of closing the parts.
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

// delayShutdown keeps the node serving while load balancers notice that /readyz fails (RUN-8).
// A node whose metastore has stopped cannot serve, so it does not wait.
func (n *Node) delayShutdown() {
	if delay := n.cfg.HTTP.ShutdownDelay; delay > 0 && n.store.Err() == nil {
		n.log.Info("still serving for http.shutdown_delay; a second signal ends the process at once", "delay", delay.String())
		clock.Sleep(context.Background(), n.clk, delay)
	}
}

// transferRaftLeadership transfers Raft leadership before the node stops, so that metadata writes resume after about 150 ms
// instead of after an election (MEM-7).
func (n *Node) transferRaftLeadership() {
	if n.store == nil || !n.store.IsLeader() || len(n.cfg.Cluster.Peers) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), transferMax)
	defer cancel()
	if err := n.store.TransferLeadership(ctx); err != nil {
		n.log.Error("leadership transfer on shutdown failed", "err", err)
		return
	}
	n.log.Info("leadership transferred before shutdown")
}

// transferPartitions transfers the leadership of partitions to replicas on other nodes, so that clients do not
// notice the stop (RS-9).
func (n *Node) transferPartitions() {
	ctx, cancel := context.WithTimeout(context.Background(), transferMax)
	defer cancel()
	n.broker.TransferAll(ctx, n.store.Range, n.receives)
}

func (n *Node) receives(node string) bool {
	return slices.ContainsFunc(n.store.Members(), func(m model.Member) bool { return m.ID == node && m.Receives() })
}

// awaitRejoined keeps a rolling restart from taking partitions below min_in_sync: the previously restarted node may
// still be catching up if nobody waited for it to be ready. Commits would then hang, and their messages be stored
// again in another partition.
func (n *Node) awaitRejoined() {
	ctx, cancel := context.WithTimeout(context.Background(), rejoinMax)
	defer cancel()
	for v := range n.store.Range {
		for ok := true; ok && awaitsReplica(v, n.self.ID, n.receives); v, ok = n.store.Topic(v.Name) {
			if !clock.Sleep(ctx, n.clk, rejoinPoll) {
				n.log.Warn("stopping although some partitions have too few in-sync replicas without this node", "topic", v.Name, "waited", rejoinMax)
				return
			}
		}
	}
}

// awaitsReplica reports whether a partition needs self to reach min_in_sync while a live member is still catching up.
func awaitsReplica(v *model.TopicView, self string, lives func(node string) bool) bool {
	return v.Copies() > 1 && slices.ContainsFunc(v.Sets, func(s *model.ReplicaSet) bool {
		inSync := func(node string) bool {
			_, in := model.VolumeOf(s.InSync, node)
			return in
		}
		return s != nil && len(s.InSync) == v.MinCopiesOf(s) && inSync(self) &&
			slices.ContainsFunc(s.Replicas, func(node string) bool { return !inSync(node) && lives(node) })
	})
}

// awaitSettled gives consumers time to settle the messages that this node leased.
func (n *Node) awaitSettled() {
	if out := n.broker.AwaitSettled(settleMax); out > 0 {
		n.log.Info("consumers still hold leases; their messages are redelivered after the restart", "messages", out, "waited", settleMax)
	}
}
