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

// Close takes the node down, in the reverse order of who relies on whom. A step that
// fails is logged and the next still runs.
func (n *Node) Close() error {
	c := closing{log: n.log}
	if n.api != nil {
		n.api.Stop() // balancers look elsewhere from here on
	}
	if n.recovered.Load() { // else it was never ready, and no balancer sends it requests
		n.delayShutdown()
		n.awaitRejoined()
	}
	closePart(&c, "stop the controller", n.controller)
	n.handOver()         // before the drain: the others go on without an election
	if n.router != nil { // it has served consumers
		n.handOverPartitions()    // those with copies go on elsewhere, leases and all
		n.awaitSettled()          // while acks still come in, at this node and through the others
		n.router.ReleaseWaiters() // parked long polls end now, or the drain would wait for them
		n.broker.ReleaseWaiters()
	}
	if n.listeners != nil {
		c.do("drain http", func() error { return n.listeners.close(n.cfg.HTTP.ShutdownGrace) })
	}
	if n.ingress != nil { // after the last produce
		n.ingress.Drain(dispatchMax)
		n.ingress.StopDispatch() // what it leaves stays in the WAL for the next start
	}
	if n.stopRecovery != nil {
		n.stopRecovery()
	}
	closePart(&c, "stop membership", n.members) // its heartbeats need the clients
	closePart(&c, "stop polling", n.poller)
	if n.rpcServer != nil {
		n.rpcServer.Drain() // each of them learns what became of its request
	}
	closePart(&c, "stop serving other nodes", n.rpcServer) // what they took here and did not get is given back
	closePart(&c, "stop routing", n.router)
	closePart(&c, "stop purge broadcasts", n.purges)
	closePart(&c, "stop fan-out", n.fanout) // slabs in flight end before the logs they go to
	closePart(&c, "stop reclaiming", n.reclaimer)
	closePart(&c, "close partitions", n.broker) // acks, then the high watermark of each log
	closePart(&c, "stop replication", n.copies)
	closePart(&c, "close ingress", n.ingress) // the last checkpoint: after the commits it stands for
	closePart(&c, "close remotes", n.remotes)
	closePart(&c, "stop seeding", n.seeder)
	closePart(&c, "close access", n.auth)
	closePart(&c, "close the node RPC client", n.rpcClient)
	if n.stopFollowing != nil {
		n.stopFollowing()
	}
	closePart(&c, "close metastore", n.store) // last: everything above reads it
	if !n.dir.Instance.IsZero() {             // it has said that it starts
		n.log.Info("narad serve stopped")
	}
	return errors.Join(c.errs...)
}

// What a stop waits for at most, besides http.shutdown_delay, http.shutdown_grace and the drain of package noderpc.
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

// delayShutdown keeps the node serving while load balancers notice that /readyz fails (RUN-8).
// A node whose metastore has stopped cannot serve, so it does not wait.
func (n *Node) delayShutdown() {
	if delay := n.cfg.HTTP.ShutdownDelay; delay > 0 && n.store.Err() == nil {
		n.log.Info("still serving for http.shutdown_delay; a second signal ends the process at once", "delay", delay.String())
		clock.Sleep(context.Background(), n.clk, delay)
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
// this one may still be catching up, if nobody waited for it to be ready. Commits would stay open,
// and their messages be stored once more in another partition.
func (n *Node) awaitRejoined() {
	ctx, cancel := context.WithTimeout(context.Background(), rejoinMax)
	defer cancel()
	for v := range n.store.Range {
		for ok := true; ok && awaitsCopy(v, n.self.ID, n.receives); v, ok = n.store.Topic(v.Name) {
			if !clock.Sleep(ctx, n.clk, rejoinPoll) {
				n.log.Warn("stopping although some partitions have too few in-sync replicas without this node", "topic", v.Name, "waited", rejoinMax)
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
		n.log.Info("consumers still hold leases; their messages are redelivered after the restart", "messages", out, "waited", settleMax)
	}
}
