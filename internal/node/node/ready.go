package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
)

// The reasons that /readyz gives for a node that is not ready. The endpoint needs no credentials.
var (
	// Its startup work is unfinished (H-5).
	errStarting = errors.New("not ready: this node is recovering the partitions it leads")
	// The node may follow the leader's log and still be unknown to the others, so what it accepts would reach
	// nobody.
	errUnregistered = errors.New("not ready: the raft leader has not accepted this node's registration since it started")
	errWALFailed    = errors.New("the ingress WAL has failed: produces are rejected until a restart; check the log, repair the disk, then restart")
	errLeaving      = errors.New("this node is being decommissioned and accepts no messages")
	errRemoved      = errors.New("this node was decommissioned and removed: it accepts no messages, and can rejoin with an empty data directory")
	// Every request would be rejected, even with the right password.
	errNoUser = errors.New("no user can sign in yet: the raft leader has not created the first user, or it has not replicated to this node. " +
		"In a new cluster this resolves itself. If other nodes still run with security off, this node waits for a leader with security on: restart them with security on, without waiting for readiness")
)

// Ready returns nil, or why this node is not ready. It checks that the node has finished its startup work, can
// accept messages, follows its cluster, is registered, has a user, and has brought its replicas in sync since it
// started.
func (n *Node) Ready() error {
	if n.members.Removed() { // first, because its startup work would wait forever
		return errRemoved
	}
	if !n.recovered.Load() {
		return n.lastLogs.explain(cmp.Or(n.store.Ready(), errStarting))
	}
	if n.ingress.Failed() != nil {
		return errWALFailed
	}
	if n.members.Draining() {
		return errLeaving
	}
	if err := n.store.Ready(); err != nil {
		return err
	}
	noUser := n.seeder != nil && !n.seeder.Known()
	if len(n.cfg.Cluster.Peers) > 0 && !n.members.Registered() {
		if noUser { // a leader with security off may have no secret, and then accepts no registration
			return n.lastLogs.explain(fmt.Errorf("%w; %w", errUnregistered, errNoUser))
		}
		return n.lastLogs.explain(errUnregistered)
	}
	if noUser {
		return errNoUser
	}
	return n.catchUp.err()
}

// starting returns why the metastore is delaying the start, if it is: a node without peers opens its routes only
// once it leads. It runs concurrently with Start, so it must not read n.store.
func (n *Node) starting() error {
	if s := n.replica.store.Load(); s != nil {
		return s.Ready()
	}
	return nil
}

// Degraded lists the problems that do not affect readiness.
func (n *Node) Degraded() []string { return n.store.Degraded() }

// recoveryStopMax is how long a stop waits for the partition that is being recovered.
const recoveryStopMax = 5 * time.Second

// recoverOwned recovers the partitions that this node leads. It blocks while there is no Raft leader, so it runs in
// the background with the routes open: the node accepts produces meanwhile but is not ready. A node without peers
// waits for it.
func (n *Node) recoverOwned(ctx context.Context) error {
	work, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	var watch sync.WaitGroup
	watch.Go(func() { n.watchSecurity(work) })
	n.stopRecovery = func() {
		cancel()
		if !clock.Within(n.clk, recoveryStopMax, func() { <-done; watch.Wait() }) {
			n.log.Error("startup recovery is blocked on an unresponsive disk; abandoning it")
		}
	}
	go func() {
		defer close(done)
		err := n.store.WaitReady(work)
		if err == nil {
			err = n.checkDowngrade()
		}
		if err == nil {
			err = n.broker.Recover(work, n.store.Range)
		}
		if err == nil { // before the node is ready, because whoever waits for readiness trusts its replicas
			checked, cancel := context.WithTimeout(work, verifyReplicasMax)
			watch.Go(func() { defer cancel(); n.verifyReplicas(work) })
			<-checked.Done()
		}
		switch err = cmp.Or(err, work.Err()); {
		case err == nil:
			n.catchUp = n.newCatchUp()
			n.recovered.Store(true)
			// Nothing waits for the sweep: it removes by incarnation, so it cannot touch a newly created topic.
			n.reclaimer.SweepSoon()
			n.log.Info("startup reconciled: this node serves its partitions")
			n.warnOfLoss()
			watch.Go(func() { n.catchUp.wait(work) })
		case work.Err() == nil: // otherwise it was told to stop
			n.fail(fmt.Errorf("startup recovery: %w", err))
		}
	}()
	if len(n.cfg.Cluster.Peers) > 0 {
		return nil
	}
	select {
	case <-done:
	case <-n.store.Done(): // Wait says why
	case <-ctx.Done():
	}
	return ctx.Err()
}

// verifyReplicasMax is how long readiness waits for verifyReplicas, which may wait for another node.
const verifyReplicasMax = 10 * time.Second

// verifyReplicas verifies the replicas that may have lost files while this node was down (RS-3c).
func (n *Node) verifyReplicas(ctx context.Context) {
	if n.broker.VerifyReplicas(ctx, n.store.Range) != nil {
		return
	}
	if err := n.store.ClearRestored(); err != nil {
		n.log.Warn("failed to record that the local replicas are verified; they are verified again at the next start", "err", err)
	}
}

// warnOfLoss warns if the node started with an empty data directory but led partitions before. A volume that is not
// mounted looks the same.
func (n *Node) warnOfLoss() {
	if !n.self.Empty || n.self.Topics {
		return
	}
	lost := 0
	n.store.Range(func(v *model.TopicView) bool {
		for _, owner := range v.Owners {
			if owner == n.self.ID && v.CreatedAt < n.began.Unix() {
				lost++
			}
		}
		return true
	})
	if lost > 0 {
		n.log.Warn("this node started with an empty data directory but leads partitions that existed before: "+
			"their messages are lost unless another data directory has them", "partitions", lost, "data_dir", n.dataDir())
	}
}
