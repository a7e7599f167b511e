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

// doubtPauseMax is the longest between two tries to have a copy looked at: its leader may be away.
const doubtPauseMax = time.Minute

// CheckCopies is for a start. Nobody looks at the copies of an idle partition, so one that lost files while its
// node was down would count as in sync until it is needed (RS-3c). In doubt are those without a directory, and
// all on a volume that is known to be older than it was. One that leads is opened, and so asks the others; one
// that follows has its leader do that. It returns once none is left in doubt, or with the context's error.
func (b *Broker) CheckCopies(ctx context.Context, views iter.Seq[*model.TopicView]) error {
	for pause := retryAfter; ; pause = min(pause*3/2, doubtPauseMax) {
		doubted, changes := 0, []catalog.ReplicaChange(nil)
		for v := range views {
			for p, set := range v.Sets {
				if ctx.Err() != nil || !b.doubts(v, p) {
					continue
				}
				doubted++
				if !set.LedBy(b.self()) {
					changes = append(changes, replica.Doubt(v, p))
				} else if t, now, err := b.lookupLife(v.Name, v.ID); err == nil {
					b.roles.visit(t, p, func() error { return b.lead(t, now, t.slot(p), p) })
				}
			}
		}
		if doubted == 0 {
			return ctx.Err()
		}
		b.logger.Warn("copies on this volume are missing or may be old: they are held against the others", "partitions", doubted)
		if b.opts.Replicas.Change(ctx, changes) != nil || !clock.Sleep(ctx, b.opts.Clock, pause) {
			return ctx.Err()
		}
	}
}

// doubts reports whether others rely on this node's copy of a partition, and it may lack what they believe it has.
func (b *Broker) doubts(v *model.TopicView, p int) bool {
	set := v.SetOf(p)
	if !hasSuccessors(set) || !set.Used || !slices.Contains(slices.Concat(set.InSync, set.Eligible), b.self()) {
		return false
	}
	t, _, err := b.lookupLife(v.Name, v.ID)
	if err != nil || t.slot(p).checked.Load() {
		return false
	}
	if pt := t.open(p); pt != nil && pt.Leader() != nil {
		lost := pt.Leader().LostEnd()
		t.slot(p).checked.Store(!lost)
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

// mayBeOlder reports whether a partition's log may be one that was put back.
func (b *Broker) mayBeOlder(s *slot) bool {
	return b.opts.PutBack != nil && b.opts.PutBack() && !s.checked.Load()
}

// vouchFor ends the doubt about a copy that a step has left with all that is committed.
func (b *Broker) vouchFor(step *peer.CopyStep) {
	if t := b.entry(step.Topic); t != nil && t.id == step.Incarnation && t.slot(step.Partition) != nil {
		t.slot(step.Partition).checked.Store(true)
	}
}
