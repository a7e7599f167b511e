package fanout

import (
	"context"
	"errors"
	"io/fs"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/metastore"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// reconciler starts and stops cursors so that the running ones match the wanted ones. One goroutine owns all its state.
type reconciler struct {
	e        *Engine
	schedule schedule
	links    map[string]*link       // by child; as of the last pass
	orphans  map[cursorKey]struct{} // files without a wanted cursor, kept until the Raft leader confirms
	sweeper  sweeper
	size     int // cursors in the last pass, so that the next pass allocates once
}

func newReconciler(e *Engine) *reconciler {
	return &reconciler{
		e: e, schedule: newSchedule(), links: map[string]*link{}, orphans: map[cursorKey]struct{}{},
		sweeper: sweeper{fs: e.opts.FS, dataDir: e.opts.DataDir},
	}
}

// run ticks until the engine closes. A tick without change costs a few atomic loads,
// however many topics, links and cursors there are.
func (r *reconciler) run() {
	timer := r.e.opts.Clock.NewTimer(reconcileEvery)
	defer timer.Stop()
	for {
		r.tick()
		select {
		case <-timer.C():
			timer.ResetAt(clock.NextBeat(r.e.opts.Clock, reconcileEvery))
		case <-r.e.soft.Done():
			return
		}
	}
}

func (r *reconciler) tick() {
	v := versionsOf(r.e.opts.Replica) // read before the views, so that a later change causes another pass
	current := r.e.opts.Replica.AppliedCaughtUp() == nil
	pass, sweep := r.schedule.tick(r.e.opts.Clock.Now(), v, current, r.e.exited.Swap(false))
	if !pass {
		if r.schedule.again || r.schedule.seen != v { // a pass is due, but the metadata is not current
			r.noteUnstarted(r.wanted())
		}
		return
	}
	wanted := r.wanted()
	if sweep {
		r.findOrphans(wanted)
	}
	if !r.pass(wanted) {
		r.schedule.unfinished()
	}
	r.noteUnstarted(wanted)
}

// wanted returns every cursor that this node should run: one per link and parent partition that the node leads.
func (r *reconciler) wanted() map[cursorKey]*link {
	wanted := make(map[cursorKey]*link, r.size)
	links := make(map[string]*link, len(r.links))
	r.e.opts.Replica.Range(func(parent *model.TopicView) bool {
		for _, name := range parent.Children {
			child, ok := r.e.opts.Replica.Topic(name)
			if !ok {
				continue
			}
			l := r.links[name]
			if l == nil || l.parent != parent.Name || !l.same(parent, child) {
				if l, ok = linkOf(parent, child); !ok {
					continue
				}
				l.counts = r.e.metrics.countsOf(l)
			}
			links[name] = l
			for p := range parent.Partitions {
				if parent.OwnerOf(p) == r.e.opts.Node {
					wanted[cursorKey{parent.Name, p, name}] = l
				}
			}
		}
		return true
	})
	r.links, r.size = links, len(wanted)
	return wanted
}

// compare returns the cursors to stop, because they are not wanted or belong to another link, and the keys to start,
// because nothing runs for them. A key is not started until its old cursor has ended.
func compare(wanted map[cursorKey]*link, running map[cursorKey]*cursor) (stop []*cursor, start []cursorKey) {
	for k, c := range running {
		if wanted[k] != c.link {
			stop = append(stop, c)
		}
	}
	for k := range wanted {
		if running[k] == nil {
			start = append(start, k)
		}
	}
	return stop, start
}

// pass starts and stops cursors to match wanted. It returns false if work remains.
func (r *reconciler) pass(wanted map[cursorKey]*link) (settled bool) {
	running := r.reap()
	stop, start := compare(wanted, running)
	for _, c := range stop {
		c.stop()
	}
	settled = len(stop) == 0
	for k := range running {
		if wanted[k] == nil {
			r.orphans[k] = struct{}{}
		}
	}
	if !r.clean(wanted, running) {
		settled = false
	}
	for _, k := range start {
		if !r.start(k, wanted[k]) {
			settled = false
		}
	}
	r.e.metrics.prune(r.links)
	return settled
}

// reap removes ended cursors from the set and returns the set. Only the reconciler writes the set, so it may read it
// without the lock.
func (r *reconciler) reap() map[cursorKey]*cursor {
	set := &r.e.set
	set.mu.Lock()
	defer set.mu.Unlock()
	for k, c := range set.by {
		if c.ended() {
			delete(set.by, k)
			if r.links[k.child] != c.link {
				r.orphans[k] = struct{}{}
			}
		}
	}
	return set.by
}

func (r *reconciler) start(k cursorKey, l *link) bool {
	c, ctx, err := r.e.newCursor(k, l)
	if err != nil {
		r.e.limiter.Warn(r.e.log, "start/"+k.child, "fanout: cursor cannot start", "parent", k.parent, "partition", k.partition, "child", k.child, "err", err)
		return false
	}
	r.e.set.mu.Lock()
	defer r.e.set.mu.Unlock()
	if r.e.set.halted[model.PartitionKey{Topic: k.parent, Partition: k.partition}] > 0 {
		c.stop()
		return false
	}
	if l.stub != nil {
		c.stream = r.e.opts.Remote.Sender.Open(l.stub, l.parentID, k.partition)
	}
	r.e.set.by[k] = c
	r.e.cursors.Go(func() { c.main(ctx) })
	return true
}

// clean removes the files of ended cursors, each only after the Raft leader confirms that its epoch is gone. It returns
// false if some files must wait. A key that is wanted again keeps its file, and the new cursor checks the epoch in it.
func (r *reconciler) clean(wanted map[cursorKey]*link, running map[cursorKey]*cursor) (done bool) {
	done = true
	answers := map[linkQuery]metastore.Confirmation{}
	for k := range r.orphans {
		switch {
		case wanted[k] != nil:
			delete(r.orphans, k)
		case running[k] != nil:
			done = false // the cursor has not ended yet
		case r.e.soft.Err() != nil:
			return false
		case r.remove(k, answers):
			delete(r.orphans, k)
		default:
			done = false
		}
	}
	return done
}

// linkQuery identifies a link to confirm. The Raft leader is asked once per pass, however many files depend on the
// link.
type linkQuery struct{ parent, child, epoch string }

// confirmLink asks the Raft leader about a link, unless this pass already has the response.
func (r *reconciler) confirmLink(q linkQuery, answers map[linkQuery]metastore.Confirmation) metastore.Confirmation {
	answer, asked := answers[q]
	if asked {
		return answer
	}
	ctx, cancel := context.WithTimeout(r.e.soft, confirmTimeout)
	defer cancel()
	answer, err := r.e.opts.Leader.ConfirmLink(ctx, q.parent, q.child, q.epoch)
	if err != nil {
		answer = metastore.Unknown
	}
	answers[q] = answer
	return answer
}

// remove deletes one cursor file, and returns false if that must be retried later. A position is not topic data: if it
// is lost, the records can be copied again.
func (r *reconciler) remove(k cursorKey, answers map[linkQuery]metastore.Confirmation) bool {
	name, err := cursorPath(r.e.opts.DataDir, k)
	if err != nil {
		return true
	}
	f := cursorFile{fs: r.e.opts.FS, name: name}
	rec, err := f.read()
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return true
	case err != nil && !isCorrupt(err):
		return false
	}
	// A damaged file has no known epoch, so it is removed only if the two topics have no link at all.
	switch r.confirmLink(linkQuery{k.parent, k.child, rec.epoch}, answers) {
	case metastore.Gone:
	case metastore.Live:
		return r.moved(k)
	default:
		return false
	}
	if err := disk.RemoveIfExists(r.e.opts.FS, name); err != nil {
		r.e.limiter.Warn(r.e.log, "remove/"+name, "fanout: cursor file could not be removed", "path", name, "err", err)
		return false
	}
	r.e.log.Info("fanout: cursor file removed: its link is gone", "parent", k.parent, "partition", k.partition, "child", k.child, "epoch", rec.epoch)
	return true
}

// moved reports whether another node now runs the cursor of a live link. The file is then handled with the rest of the
// partition's directory.
func (r *reconciler) moved(k cursorKey) bool {
	v, ok := r.e.opts.Replica.Topic(k.parent)
	return ok && v.OwnerOf(k.partition) != r.e.opts.Node
}
