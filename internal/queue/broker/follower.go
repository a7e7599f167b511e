package broker

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/queue/replica"
	"github.com/narad-mq/narad/internal/storage/commitlog"
	"github.com/narad-mq/narad/internal/storage/datadir"
	"github.com/narad-mq/narad/internal/storage/deliveries"
	"github.com/narad-mq/narad/internal/storage/position"
)

// copyStepMax is how long Copy waits for its append requests. It is shorter than
// the leader's timeout for the whole batch. Otherwise one partition on a hung disk
// would make the others fall out of sync.
const copyStepMax = time.Second

// transferStepMax replaces copyStepMax for a leadership transfer, which is sent on
// its own. It is just below the leader's timeout.
const transferStepMax = 1800 * time.Millisecond

// Replicate applies append requests (steps) from leaders on other nodes to this node's
// follower replicas, concurrently across partitions. It implements peer.Replicator. A
// step that times out continues in the background, and keeps the parts of the
// request that it needs.
func (b *Broker) Replicate(_ context.Context, steps []peer.AppendRequest) []peer.AppendResponse {
	type answer struct {
		to int
		peer.AppendResponse
	}
	made := make(chan answer, len(steps))
	for i := range steps {
		s := steps[i]
		s.Files = slices.Clone(s.Files)
		for j := range s.Files {
			s.Files[j].Data = bytes.Clone(s.Files[j].Data)
		}
		if !b.visits.Go(func() { made <- answer{i, b.applyCopyStep(&s)} }) {
			made <- answer{i, peer.AppendResponse{Status: peer.AppendStopping}}
		}
	}
	limit := copyStepMax
	if len(steps) == 1 && replica.TransfersQueue(&steps[0]) {
		limit = transferStepMax
	}
	timer := b.opts.Clock.NewTimer(limit)
	defer timer.Stop()
	answers := slices.Repeat([]peer.AppendResponse{{Status: peer.AppendUnable}}, len(steps))
	for range steps {
		select {
		case a := <-made:
			answers[a.to] = a.AppendResponse
		case <-timer.C():
			return answers
		}
	}
	return answers
}

func (b *Broker) applyCopyStep(s *peer.AppendRequest) peer.AppendResponse {
	c, status, err := b.followerFor(s)
	if err != nil {
		b.pump.warn.Warn(b.logger, fmt.Sprint("copy ", s.Topic, s.Partition), "cannot open or write a follower replica on this node",
			"topic", s.Topic, "partition", s.Partition, "err", err)
	}
	if c == nil {
		return peer.AppendResponse{Status: status}
	}
	if b.opts.TakeSpace != nil && len(s.Chunk.Frames) > 0 && !b.inSync(s.Topic, s.Partition) {
		// Only out-of-sync followers check for space. Commits wait for in-sync
		// followers, and the node that accepted the messages has checked its reserve.
		written, err := b.opts.TakeSpace(int64(len(s.Chunk.Frames)))
		if err != nil {
			b.pump.warn.Warn(b.logger, "replica space", "no disk space for follower replicas; replication to this node is paused", "topic", s.Topic, "partition", s.Partition, "err", err)
			s.Chunk, s.Files = commitlog.Chunk{}, nil
			c.Take(s) // still deletes what the leader has deleted, which frees space
			return peer.AppendResponse{Status: peer.AppendUnable}
		}
		defer written()
	}
	if replica.TransfersQueue(s) && !b.opts.Replicas.InTouch() {
		return peer.AppendResponse{Status: peer.AppendIsolated}
	}
	if replica.TransfersQueue(s) && b.opts.Replicas.DiskFailing(model.PartitionKey{Topic: s.Topic, Partition: s.Partition}) {
		return peer.AppendResponse{Status: peer.AppendUnable}
	}
	a := c.Take(s)
	if a.Status == peer.AppendDone && !s.Cut && a.LogEnd.End >= s.Committed {
		b.markVerified(s)
	}
	return a
}

// ReadReplica reads records from this node's follower replica for a leader that has
// lost them. It implements peer.Replicator.
func (b *Broker) ReadReplica(_ context.Context, r peer.ReplicaRead) (commitlog.Chunk, error) {
	c, _, err := b.followerFor(&peer.AppendRequest{
		Topic: r.Topic, Incarnation: r.Incarnation, Partition: r.Partition, Epoch: r.Epoch, Recovered: r.Recovered, Volume: r.Volume,
	})
	if c != nil {
		return c.ReadForRepair(r.From, r.Until)
	}
	if err == nil {
		err = fmt.Errorf("%w: no replica of %s/%d is open here for epoch %d", model.ErrUnavailable, r.Topic, r.Partition, r.Epoch)
	}
	return commitlog.Chunk{}, err
}

// inSync reports whether this node's replica is in the in-sync set, which commits
// wait for.
func (b *Broker) inSync(topic string, p int) bool {
	v, ok := b.opts.Topics.Topic(topic)
	if !ok || v.SetOf(p) == nil {
		return false
	}
	return slices.Contains(v.SetOf(p).InSync, b.self())
}

// followerFor returns the follower replica that a step addresses, opening it if
// necessary. If c is nil, status is the response for the leader.
func (b *Broker) followerFor(s *peer.AppendRequest) (c *replica.Follower, status peer.AppendStatus, err error) {
	if b.draining.Load() {
		return nil, peer.AppendStopping, nil
	}
	if s.Volume != b.opts.Volume || b.opts.CaughtUp != nil && !b.opts.CaughtUp() {
		return nil, peer.AppendUnable, nil
	}
	t, v, err := b.lookupIncarnation(s.Topic, s.Incarnation)
	if err != nil {
		return nil, peer.AppendUnable, err
	}
	at := t.slot(s.Partition)
	set := v.SetOf(s.Partition)
	switch {
	case at == nil:
		return nil, peer.AppendUnable, errPartitionRange
	case set != nil && set.Epoch > s.Epoch:
		return nil, peer.AppendStaleEpoch, nil
	case v.OwnerOf(s.Partition) == b.opts.Node:
		return nil, peer.AppendUnable, nil // this node's metadata is behind the leader's
	}
	at.touch(b.now())
	for was := at.leaderEpoch.Load(); was < s.Epoch && !at.leaderEpoch.CompareAndSwap(was, s.Epoch); was = at.leaderEpoch.Load() {
	}
	if c = at.copy.Load(); c != nil && !c.Outdated(s) {
		return c, 0, nil
	}
	c, err = b.openFollower(t, at, s)
	return c, peer.AppendUnable, err
}

// openFollower opens a partition's log as a follower. If the slot is being opened
// or closed, it returns nil without waiting, and the leader retries.
func (b *Broker) openFollower(t *topic, s *slot, step *peer.AppendRequest) (*replica.Follower, error) {
	p := step.Partition
	unlock, ok := t.tryLock(s)
	if !ok {
		return nil, nil
	}
	defer unlock()
	if c := s.copy.Load(); c != nil && !c.Outdated(step) {
		return c, nil
	}
	if step.Epoch < s.leaderEpoch.Load() {
		return nil, nil // the step may belong to a log history that has since been abandoned
	}
	if err := b.closeFollower(t, s); err != nil {
		return nil, err
	}
	if b.closed.Load() {
		return nil, model.ErrShuttingDown
	}
	v, ok := b.opts.Topics.Topic(t.name)
	if !ok || v.ID != t.id || b.entry(t.name) != t || v.OwnerOf(p) == b.opts.Node {
		return nil, fmt.Errorf("%w: topic %s changed", model.ErrLogClosed, t.name)
	}
	if pt := s.part.Swap(nil); pt != nil { // this node was the leader until just now
		b.openLogs.Add(-1)
		if err := pt.Close(); err != nil {
			b.logger.Warn("failed to close the log of a partition that another node now leads", "topic", t.name, "partition", p, "err", err)
		}
	}
	dir, err := datadir.PartitionDir(b.opts.DataDir, t.name, p)
	if err != nil {
		return nil, err
	}
	if err := b.claimDir(t, true); err != nil {
		return nil, err
	}
	if err := b.checkSidecars(dir); err != nil {
		return nil, err
	}
	o := b.logOptions(t, p, dir)
	o.Copied, o.Reached, o.Changed = true, func() int64 { return 0 }, func() {}
	o.Retention = func() time.Duration { return 0 } // the leader decides what expires
	c, err := replica.OpenFollower(o, step.Recovered)
	if err == nil {
		s.copy.Store(c)
		s.forget()
		s.absent.Store(false)
	}
	return c, err
}

// closeFollower closes the slot's follower replica, if there is one. The caller
// holds the slot lock or the guard's write lock.
func (b *Broker) closeFollower(t *topic, s *slot) error {
	c := s.copy.Swap(nil)
	if c == nil {
		return nil
	}
	if err := c.Close(); err != nil {
		return fmt.Errorf("close the replica of %s: %w", t.name, err)
	}
	return nil
}

// logOptions returns the log options that leaders and followers have in common.
func (b *Broker) logOptions(t *topic, p int, dir string) commitlog.Options {
	return commitlog.Options{
		FS: b.opts.FS, Dir: dir, Topic: t.name, Partition: p, Incarnation: t.id,
		Clock: b.opts.Clock, Logger: b.logger, Metrics: b.metrics.log, Cache: b.cache,
		Codec: b.opts.Codec, Retention: func() time.Duration { return b.retention(t) },
	}
}

// RetireReplica takes a replica out of service that this node should no longer hold.
// It closes the replica, renames its directory and returns the new path. It deletes
// nothing. It returns "" if there is no directory or if the replica does belong
// here: either the local metadata says so, or a leader has replicated to it with an
// epoch newer than confirmed, the epoch at which the removal was confirmed.
func (b *Broker) RetireReplica(name string, id model.Incarnation, p int, confirmed uint64) (left string, err error) {
	t, _, err := b.lookupIncarnation(name, id)
	if err != nil {
		return "", err
	}
	s := t.slot(p)
	if s == nil {
		return "", errPartitionRange
	}
	defer t.lock(s)()
	v, ok := b.opts.Topics.Topic(name)
	if !ok || v.ID != id || b.entry(name) != t || v.SetOf(p) == nil || v.SetOf(p).Names(b.opts.Node) {
		return "", nil
	}
	dir, err := datadir.PartitionDir(b.opts.DataDir, name, p)
	if err == nil {
		err = b.closeFollower(t, s)
	}
	if pt := s.part.Swap(nil); pt != nil {
		b.openLogs.Add(-1)
		err = errors.Join(err, pt.Close())
	}
	if err != nil || s.leaderEpoch.Load() > confirmed { // checked only after the close, when nothing more can be replicated here
		return "", err
	}
	s.forget()
	left, err = datadir.RetireReplica(b.opts.FS, dir, b.opts.Clock.Now())
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return left, err
}

// checkSidecars rejects a replica whose sidecar files have another version: a follower
// overwrites these files with the leader's without reading them.
func (b *Broker) checkSidecars(dir string) error {
	if err := cmp.Or(position.CheckFormat(b.opts.FS, dir), deliveries.CheckFormat(b.opts.FS, dir)); err != nil || b.opts.CheckCursors == nil {
		return err
	}
	return b.opts.CheckCursors(b.opts.FS, dir)
}
