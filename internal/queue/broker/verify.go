package broker

import (
	"context"
	"errors"
	"io/fs"
	"iter"
	"slices"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/queue/replica"
	"github.com/narad-mq/narad/internal/storage/datadir"
)

// verifyBackoffMax is the longest pause between attempts to get a replica verified.
// Its leader may be down. The pause grows by half, not twofold like clock.Backoff, so
// that more attempts fall into the time for which readiness waits.
const verifyBackoffMax = time.Minute

// VerifyReplicas verifies this node's replicas after a start. Nothing else checks the
// replicas of an idle partition, so a replica that lost files while its node was
// down would count as in sync until it is needed (RS-3c). A replica is unverified
// if it has no directory, or if the data directory was restored from an older
// snapshot. An unverified leader is opened, which makes it query its followers. An
// unverified follower asks its leader to probe it. VerifyReplicas returns when all
// replicas are verified, or with the context's error.
func (b *Broker) VerifyReplicas(ctx context.Context, views iter.Seq[*model.TopicView]) error {
	for pause := retryAfter; ; pause = min(pause*3/2, verifyBackoffMax) {
		unverified, changes := 0, []catalog.ReplicaChange(nil)
		for v := range views {
			for p, set := range v.Sets {
				if ctx.Err() != nil || !b.isUnverified(v, p) {
					continue
				}
				unverified++
				if !set.LedBy(b.self()) {
					changes = append(changes, replica.RequestRecheck(v, p))
				} else if t, now, err := b.lookupIncarnation(v.Name, v.ID); err == nil {
					b.roles.visit(t, p, func() error { return b.lead(t, now, t.slot(p), p) })
				}
			}
		}
		if unverified == 0 {
			return ctx.Err()
		}
		b.logger.Warn("local replicas are missing or may be stale; verifying them against the other replicas", "partitions", unverified)
		if b.opts.Replicas.Change(ctx, changes) != nil || !clock.Sleep(ctx, b.opts.Clock, pause) {
			return ctx.Err()
		}
	}
}

// isUnverified reports whether other nodes rely on this node's replica of a
// partition although it may lack records that they believe it has.
func (b *Broker) isUnverified(v *model.TopicView, p int) bool {
	set := v.SetOf(p)
	if !hasSuccessors(set) || !set.Used || !slices.Contains(slices.Concat(set.InSync, set.Eligible), b.self()) {
		return false
	}
	t, _, err := b.lookupIncarnation(v.Name, v.ID)
	if err != nil || t.slot(p).verified.Load() {
		return false
	}
	if pt := t.open(p); pt != nil && pt.Leader() != nil {
		lost := pt.Leader().LostEnd()
		t.slot(p).verified.Store(!lost)
		return lost
	}
	if b.mayBeOlder(t.slot(p)) {
		return true
	}
	dir, err := datadir.PartitionDir(b.opts.DataDir, v.Name, p)
	if err == nil {
		_, err = b.opts.FS.Stat(dir)
	}
	return errors.Is(err, fs.ErrNotExist)
}

// mayBeOlder reports whether a slot's log may have been restored from an older
// snapshot and is not verified yet.
func (b *Broker) mayBeOlder(s *slot) bool {
	return b.opts.Restored != nil && b.opts.Restored() && !s.verified.Load()
}

// markVerified marks a follower as verified after a step has left it with all
// committed records.
func (b *Broker) markVerified(step *peer.AppendRequest) {
	if t := b.entry(step.Topic); t != nil && t.id == step.Incarnation && t.slot(step.Partition) != nil {
		t.slot(step.Partition).verified.Store(true)
	}
}
