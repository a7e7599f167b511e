package broker

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/partition"
	"github.com/narad-mq/narad/internal/queue/replica"
	"github.com/narad-mq/narad/internal/storage/datadir"
)

// errNotOpened means that a partition has no files and the caller asked not to
// create any.
var errNotOpened = errors.New("partition has no files")

// get returns a partition that this node leads, opening it if necessary. If create
// is false and the partition has no directory, get returns errNotOpened, because
// reading an empty partition must not create directories. A partition with other
// replicas is always opened: only they can tell whether it is empty or its files
// were lost (RS-4c).
func (b *Broker) get(t *topic, v *model.TopicView, p int, create bool) (*partition.Partition, error) {
	s := t.slot(p)
	if s == nil || p >= v.Partitions {
		return nil, errPartitionRange
	}
	if err := b.owns(v, p); err != nil {
		return nil, err
	}
	if b.opts.CaughtUp != nil && !b.opts.CaughtUp() {
		// A view from before a restart may show partitions whose leader has since
		// changed.
		return nil, fmt.Errorf("%w: the leader of %s/%d is not known yet", model.ErrUnavailable, t.name, p)
	}
	s.touch(b.now())
	if pt := s.part.Load(); pt != nil {
		return pt, nil
	}
	if hasSuccessors(v.SetOf(p)) {
		return b.openOrFailOver(t, s, p)
	}
	if !create && s.absent.Load() {
		return nil, errNotOpened
	}
	return b.open(t, s, p, create)
}

// openOrFailOver opens a replicated partition and tracks the outcome, so that
// another replica becomes the leader if the open keeps failing or hangs (RS-7b).
func (b *Broker) openOrFailOver(t *topic, s *slot, p int) (*partition.Partition, error) {
	key := model.PartitionKey{Topic: t.name, Partition: p}
	s.unopened.Watch(b.opts.Replicas, key, t.id, &s.seen)
	pt, err := b.open(t, s, p, true)
	if err == nil || noLongerServed(err) {
		s.unopened.End(b.opts.Replicas, key, err == nil)
	} else {
		s.unopened.Failed()
	}
	return pt, err
}

// noLongerServed reports whether err means that this node no longer serves the
// partition.
func noLongerServed(err error) bool {
	return errors.Is(err, model.ErrLogClosed) || errors.Is(err, model.ErrShuttingDown) || errors.Is(err, model.ErrNotOwner)
}

// hasSuccessors reports whether a replica other than the leader has all committed
// records.
func hasSuccessors(set *model.ReplicaSet) bool {
	return set != nil && len(set.InSync)+len(set.Eligible) > 1
}

// lock prevents the slot from being opened or closed, and the topic's directory
// from being renamed, until unlock is called. Other slots are not blocked, because
// disk I/O for one partition can be slow.
func (t *topic) lock(s *slot) (unlock func()) {
	t.closeEarlier()
	t.guard.RLock()
	s.opening.Lock()
	return func() {
		s.opening.Unlock()
		t.guard.RUnlock()
	}
}

// tryLock is like lock, but fails instead of waiting for a lock.
func (t *topic) tryLock(s *slot) (unlock func(), ok bool) {
	if e := t.earlier.Load(); e != nil && e.guard.TryLock() {
		t.closeLocked(e)
	}
	if t.earlier.Load() != nil || !t.guard.TryRLock() {
		return nil, false
	}
	if !s.opening.TryLock() {
		t.guard.RUnlock()
		return nil, false
	}
	return func() {
		s.opening.Unlock()
		t.guard.RUnlock()
	}, true
}

// open opens one partition.
func (b *Broker) open(t *topic, s *slot, p int, create bool) (*partition.Partition, error) {
	defer t.lock(s)()
	if pt := s.part.Load(); pt != nil {
		return pt, nil
	}
	if b.closed.Load() {
		return nil, model.ErrShuttingDown
	}
	v, ok := b.opts.Topics.Topic(t.name)
	if !ok || v.ID != t.id || b.entry(t.name) != t {
		return nil, fmt.Errorf("%w: topic %s changed", model.ErrLogClosed, t.name)
	}
	if err := b.owns(v, p); err != nil {
		return nil, err
	}
	dir, err := datadir.PartitionDir(b.opts.DataDir, t.name, p)
	if err != nil {
		return nil, err
	}
	if err := b.claimDir(t, create); err != nil {
		return nil, err
	}
	if !create {
		if _, err := b.opts.FS.Stat(dir); errors.Is(err, fs.ErrNotExist) {
			s.absent.Store(true)
			return nil, errNotOpened
		} else if err != nil {
			return nil, err
		}
	}
	s.inheritsQueue.Store(t.hasTransferredQueue(p))
	if err := b.closeFollower(t, s); err != nil {
		return nil, err
	}
	o := b.partitionOptions(t, v, p, dir)
	taken := func() error { return nil }
	if set := v.SetOf(p); set != nil {
		if o.Resume, taken, err = replica.TransferredQueue(b.opts.FS, dir, set.Epoch); err != nil {
			return nil, err
		}
	}
	installed := make(chan struct{})
	o.Installed = installed
	pt, err := partition.Open(o)
	if err != nil {
		return nil, err
	}
	if err = b.rewindChildren(v, pt); err == nil && b.closed.Load() {
		err = model.ErrShuttingDown // positions are no longer written, so the transferred queue state must stay on disk
	}
	if err == nil {
		err = taken()
	}
	if set := v.SetOf(p); err == nil && set != nil {
		err = b.beginLead(t, s, pt, set)
	}
	if err != nil {
		return nil, errors.Join(err, pt.Close())
	}
	b.install(t, s, v, pt)
	close(installed)
	return pt, nil
}

// rewindChildren makes sure that no child topic starts copying past the log end. It
// must run before the first commit, after which the loss of the log can no longer be
// detected (FO-16).
func (b *Broker) rewindChildren(v *model.TopicView, pt *partition.Partition) (err error) {
	p := pt.Key().Partition
	for _, name := range v.Children {
		if child, ok := b.opts.Topics.Topic(name); ok && child.Parent == v.Name && b.opts.Rewind != nil {
			err = errors.Join(err, b.opts.Rewind(b.opts.FS, pt.Dir(), p, &child.Topic, pt.Log().End(), v.SetOf(p) != nil))
		}
	}
	return err
}

// install publishes an opened partition and catches up with a view that changed while
// it was being opened.
func (b *Broker) install(t *topic, s *slot, v *model.TopicView, pt *partition.Partition) {
	s.touch(b.now())
	s.part.Store(pt)
	s.absent.Store(false)
	s.led.Store(true)
	s.inheritsQueue.Store(false)
	s.counted.Store(nil)
	t.traffic.Changed()
	b.openLogs.Add(1)
	s.tail.announce() // recovery may have found a commit past the recorded high watermark
	t.vmu.Lock()
	defer t.vmu.Unlock()
	if now := t.view.Load(); now != nil && now != v {
		pt.SetCaps(b.caps(now))
		if now.Sets != nil {
			b.roles.enqueue(t.name)
		}
	}
	b.watchDying(t, pt)
}

func (b *Broker) partitionOptions(t *topic, v *model.TopicView, p int, dir string) partition.Options {
	log := b.logOptions(t, p, dir)
	log.Copied = v.SetOf(p) != nil
	log.Changed = func() { // also called without a commit, when followers confirm inherited or abandoned records
		b.wake(t)
		t.slot(p).tail.announce()
	}
	return partition.Options{
		Log:       log,
		Caps:      b.caps(v),
		Committer: b.committer,
		Counters:  b.metrics.traffic.For(t.name, p),
		Traffic:   &t.traffic,
		Buffers:   b.buffers,
		Dedup:     b.dedup,
		KeyWindow: t.keyWindow,
		Limiter:   b.pump.warn,
		Cursors:   b.opts.Cursors,
		Gate:      func() (model.Incarnation, error) { return b.gate(t, p) },
		Wake:      func() { b.wake(t) },
		Due:       b.expirer.schedule,
		Delay:     func() (int64, bool) { return b.delay(t) },
		Admit:     b.admitOwn,
		Closing:   b.draining.Load,
		Now:       b.now,
	}
}

// gate checks that the incarnation is live and that this node leads the partition.
// Each commit cycle calls it under the produce lock (COM-2).
func (b *Broker) gate(t *topic, p int) (model.Incarnation, error) {
	v, ok := b.opts.Topics.Topic(t.name)
	switch {
	case !ok:
		return "", fmt.Errorf("%w: %s", model.ErrTopicNotFound, t.name)
	case v.ID != t.id || t.gone.Load():
		return "", fmt.Errorf("%w: %s was recreated", model.ErrLogClosed, t.name)
	}
	return v.ID, b.owns(v, p)
}

// owns returns nil if this node leads the partition and has the data directory that
// the replica set names (RS-3b).
func (b *Broker) owns(v *model.TopicView, p int) error {
	if v.OwnerOf(p) != b.opts.Node {
		return fmt.Errorf("%w: %s/%d", model.ErrNotOwner, v.Name, p)
	}
	if set := v.SetOf(p); set != nil && !set.LedBy(b.self()) {
		return fmt.Errorf("%w: the replica set of %s/%d names an earlier data directory of this node", model.ErrNotOwner, v.Name, p)
	}
	return nil
}

// claimDir makes sure that the topic's directory belongs to t's incarnation before
// anything in it is opened. A directory of another incarnation is quarantined, and
// a directory without a marker is adopted (FILE-5). If create is false, a missing
// directory is not created. The caller holds the guard's read lock.
func (b *Broker) claimDir(t *topic, create bool) error {
	t.marking.Lock()
	defer t.marking.Unlock()
	if t.marked || t.id == "" {
		return nil
	}
	dir, err := datadir.TopicDir(b.opts.DataDir, t.name)
	if err != nil {
		return err
	}
	marker, err := b.marker(t.name, dir)
	switch {
	case err != nil:
		return err
	case marker == t.id:
		t.marked = true
		return nil
	case marker != "":
		if err := b.quarantine(t, dir, marker); err != nil {
			return err
		}
	}
	if !create {
		if _, err := b.opts.FS.Stat(dir); errors.Is(err, fs.ErrNotExist) {
			return nil
		} else if err != nil {
			return err
		}
	}
	if err := datadir.WriteMarker(b.opts.FS, dir, t.id); err != nil {
		return fmt.Errorf("marker of %s: %w", t.name, err)
	}
	t.marked = true
	return nil
}

func (b *Broker) quarantine(t *topic, dir string, old model.Incarnation) error {
	stale, err := b.renameStale(dir, old)
	if err != nil {
		return fmt.Errorf("quarantine %s of %s: %w", t.name, old, err)
	}
	b.logger.Error("topic directory belongs to another incarnation; set aside",
		"topic", t.name, "topic_id", t.id, "directory_id", old, "path", stale)
	return nil
}
