package broker

import (
	"bytes"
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
	"github.com/narad-mq/narad/internal/storage/position"
)

// copyStepMax is how long a request waits for one of its steps: less than its leaders do for all of
// them, or one partition on a disk that hangs would take the others out of sync.
const copyStepMax = time.Second

// handOverStepMax is the same for a hand-over, which comes alone: nearly as long as its leader waits.
const handOverStepMax = 1800 * time.Millisecond

// Copy makes steps of leaders on other nodes towards the copies that this node holds, those of
// different partitions side by side: peer.Copier. One that takes too long goes on by itself, and
// keeps what it needs of the request.
func (b *Broker) Copy(_ context.Context, steps []peer.CopyStep) []peer.CopyAnswer {
	type answer struct {
		to int
		peer.CopyAnswer
	}
	made := make(chan answer, len(steps))
	for i := range steps {
		s := steps[i]
		s.Files = slices.Clone(s.Files)
		for j := range s.Files {
			s.Files[j].Data = bytes.Clone(s.Files[j].Data)
		}
		if !b.visits.Go(func() { made <- answer{i, b.copyStep(&s)} }) {
			made <- answer{i, peer.CopyAnswer{Status: peer.CopyLeaving}}
		}
	}
	limit := copyStepMax
	if len(steps) == 1 && replica.HandsOver(&steps[0]) {
		limit = handOverStepMax
	}
	timer := b.opts.Clock.NewTimer(limit)
	defer timer.Stop()
	answers := slices.Repeat([]peer.CopyAnswer{{Status: peer.CopyUnable}}, len(steps))
	for range steps {
		select {
		case a := <-made:
			answers[a.to] = a.CopyAnswer
		case <-timer.C():
			return answers
		}
	}
	return answers
}

func (b *Broker) copyStep(s *peer.CopyStep) peer.CopyAnswer {
	c, status, err := b.copyOf(s)
	if err != nil {
		b.pump.warn.Warn(b.logger, fmt.Sprint("copy ", s.Topic, s.Partition), "a copy of another node's partition cannot be kept here",
			"topic", s.Topic, "partition", s.Partition, "err", err)
	}
	if c == nil {
		return peer.CopyAnswer{Status: status}
	}
	if b.opts.TakeSpace != nil && len(s.Chunk.Frames) > 0 && !b.inSync(s.Topic, s.Partition) {
		// Commits wait for copies in sync, and who accepted their messages kept the reserve.
		written, err := b.opts.TakeSpace(int64(len(s.Chunk.Frames)))
		if err != nil {
			b.pump.warn.Warn(b.logger, "space for copies", "another node's partitions are not copied here", "topic", s.Topic, "partition", s.Partition, "err", err)
			s.Chunk, s.Files = commitlog.Chunk{}, nil
			c.Take(s) // it drops what the leader has dropped, which makes room
			return peer.CopyAnswer{Status: peer.CopyUnable}
		}
		defer written()
	}
	if replica.HandsOver(s) && !b.opts.Replicas.InTouch() {
		return peer.CopyAnswer{Status: peer.CopyAlone}
	}
	if replica.HandsOver(s) && b.opts.Replicas.Ails(model.PartitionKey{Topic: s.Topic, Partition: s.Partition}) {
		return peer.CopyAnswer{Status: peer.CopyUnable}
	}
	a := c.Take(s)
	if a.Status == peer.CopyDone && !s.Cut && a.Place.End >= s.Committed {
		b.vouchFor(s)
	}
	return a
}

// ReadCopy reads from this node's copy what its leader has lost: peer.Copier.
func (b *Broker) ReadCopy(_ context.Context, r peer.CopyRead) (commitlog.Chunk, error) {
	c, _, err := b.copyOf(&peer.CopyStep{
		Topic: r.Topic, Incarnation: r.Incarnation, Partition: r.Partition, Epoch: r.Epoch, Recovered: r.Recovered, Volume: r.Volume,
	})
	if c != nil {
		return c.Lend(r.From, r.Until)
	}
	if err == nil {
		err = fmt.Errorf("%w: no copy of %s/%d is open here for epoch %d", model.ErrUnavailable, r.Topic, r.Partition, r.Epoch)
	}
	return commitlog.Chunk{}, err
}

// inSync reports whether commits wait for this node's copy.
func (b *Broker) inSync(topic string, p int) bool {
	v, ok := b.opts.Topics.Topic(topic)
	if !ok || v.SetOf(p) == nil {
		return false
	}
	return slices.Contains(v.SetOf(p).InSync, b.self())
}

// copyOf is this node's copy that a step is for, opened if need be. Without one, status is
// what the leader is told.
func (b *Broker) copyOf(s *peer.CopyStep) (c *replica.Copy, status peer.CopyStatus, err error) {
	if b.draining.Load() {
		return nil, peer.CopyLeaving, nil
	}
	if s.Volume != b.opts.Volume || b.opts.CaughtUp != nil && !b.opts.CaughtUp() {
		return nil, peer.CopyUnable, nil
	}
	t, v, err := b.lookupLife(s.Topic, s.Incarnation)
	if err != nil {
		return nil, peer.CopyUnable, err
	}
	at := t.slot(s.Partition)
	set := v.SetOf(s.Partition)
	switch {
	case at == nil:
		return nil, peer.CopyUnable, errPartitionRange
	case set != nil && set.Epoch > s.Epoch:
		return nil, peer.CopyDeposed, nil
	case v.OwnerOf(s.Partition) == b.opts.Node:
		return nil, peer.CopyUnable, nil // this replica of the metadata is behind the leader's
	}
	at.touch(b.now())
	for was := at.named.Load(); was < s.Epoch && !at.named.CompareAndSwap(was, s.Epoch); was = at.named.Load() {
	}
	if c = at.copy.Load(); c != nil && !c.Outdated(s) {
		return c, 0, nil
	}
	c, err = b.openCopy(t, at, s)
	return c, peer.CopyUnable, err
}

// openCopy opens the log of a partition to follow its leader. It does not wait for who opens or
// closes it: the leader asks again.
func (b *Broker) openCopy(t *topic, s *slot, step *peer.CopyStep) (*replica.Copy, error) {
	p := step.Partition
	unlock, ok := t.tryLock(s)
	if !ok {
		return nil, nil
	}
	defer unlock()
	if c := s.copy.Load(); c != nil && !c.Outdated(step) {
		return c, nil
	}
	if step.Epoch < s.named.Load() {
		return nil, nil // it may be of a history that was given up since
	}
	if err := b.closeCopy(t, s); err != nil {
		return nil, err
	}
	if b.closed.Load() {
		return nil, model.ErrShuttingDown
	}
	v, ok := b.opts.Topics.Topic(t.name)
	if !ok || v.ID != t.id || b.entry(t.name) != t || v.OwnerOf(p) == b.opts.Node {
		return nil, fmt.Errorf("%w: topic %s changed", model.ErrLogClosed, t.name)
	}
	if pt := s.part.Swap(nil); pt != nil { // this node led until a moment ago
		b.openLogs.Add(-1)
		if err := pt.Close(); err != nil {
			b.logger.Warn("close the log of a partition that another node leads now", "topic", t.name, "partition", p, "err", err)
		}
	}
	dir, err := datadir.PartitionDir(b.opts.DataDir, t.name, p)
	if err != nil {
		return nil, err
	}
	if err := b.claim(t, true); err != nil {
		return nil, err
	}
	if err := b.checkSidecars(dir); err != nil {
		return nil, err
	}
	o := b.logOptions(t, p, dir)
	o.Copied, o.Reached, o.Changed = true, func() int64 { return 0 }, func() {}
	o.Retention = func() time.Duration { return 0 } // its leader's
	c, err := replica.OpenCopy(o, step.Recovered)
	if err == nil {
		s.copy.Store(c)
		s.forget()
		s.absent.Store(false)
	}
	return c, err
}

// closeCopy ends the copy of a slot, if there is one. Caller holds the slot, or the whole guard.
func (b *Broker) closeCopy(t *topic, s *slot) error {
	c := s.copy.Swap(nil)
	if c == nil {
		return nil
	}
	if err := c.Close(); err != nil {
		return fmt.Errorf("close a copy of %s: %w", t.name, err)
	}
	return nil
}

// logOptions are those of every log of a topic, led here or not.
func (b *Broker) logOptions(t *topic, p int, dir string) commitlog.Options {
	return commitlog.Options{
		FS: b.opts.FS, Dir: dir, Topic: t.name, Partition: p, Incarnation: t.id,
		Clock: b.opts.Clock, Logger: b.logger, Metrics: b.metrics.log, Cache: b.cache,
		Codec: b.opts.Codec, Retention: func() time.Duration { return b.retention(t) },
	}
}

// RetireCopy takes a partition out of service that this node is not meant to hold: it is closed, and
// its directory renamed to the path it answers; "" when there is none, or when it belongs here: by
// this node's replica, or because a leader has copied here by a newer epoch than the one at which
// that was confirmed. It removes nothing.
func (b *Broker) RetireCopy(name string, id model.Incarnation, p int, confirmed uint64) (left string, err error) {
	t, _, err := b.lookupLife(name, id)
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
		err = b.closeCopy(t, s)
	}
	if pt := s.part.Swap(nil); pt != nil {
		b.openLogs.Add(-1)
		err = errors.Join(err, pt.Close())
	}
	if err != nil || s.named.Load() > confirmed { // asked once nothing more can be copied here
		return "", err
	}
	s.forget()
	left, err = datadir.GiveUp(b.opts.FS, dir, b.opts.Clock.Now())
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return left, err
}

// checkSidecars rejects a replica whose position or cursors have another version: a follower
// overwrites these files with the leader's without reading them.
func (b *Broker) checkSidecars(dir string) error {
	if err := position.CheckFormat(b.opts.FS, dir); err != nil || b.opts.CheckCursors == nil {
		return err
	}
	return b.opts.CheckCursors(b.opts.FS, dir)
}
