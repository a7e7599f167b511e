package replica

import (
	"errors"
	"fmt"
	"log/slog"
	"path"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/storage/commitlog"
	"github.com/narad-mq/narad/internal/storage/deliveries"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// Follower is this node's replica of a partition that another node leads. Its log and sidecar files change only
// at the leader's request.
type Follower struct {
	key    model.PartitionKey
	dir    string
	fs     disk.FS
	logger *slog.Logger

	recovered uint64 // epoch of the forced recovery whose history it holds; 0 = none

	mu      sync.Mutex // serializes requests; guards what follows
	log     *commitlog.Log
	journal deliveries.Replica
	epoch   uint64      // the newest epoch in any request
	seq     uint64      // the highest sequence number in that epoch
	handed  atomic.Bool // the last leader transferred its queue state here
	hasDir  bool        // the directory is known to be durable
	closed  bool
}

// OpenFollower opens a follower, using o for its log. A replica that predates the forced recovery at epoch recovered is
// discarded and starts empty.
func OpenFollower(o commitlog.Options, recovered uint64) (*Follower, error) {
	left, err := discardOldHistory(o.FS, o.Dir, recovered, o.Clock.Now())
	if left {
		o.Logger.Warn("partition was recovered without this replica; discarding and rebuilding the replica", "topic", o.Topic, "partition", o.Partition)
	}
	if err != nil {
		return nil, err
	}
	o.Follows = true
	log, err := commitlog.Open(o)
	if err != nil {
		return nil, err
	}
	key := model.PartitionKey{Topic: o.Topic, Partition: o.Partition}
	return &Follower{key: key, dir: o.Dir, fs: o.FS, logger: o.Logger, log: log, recovered: recovered, journal: deliveries.Replica{FS: o.FS, Dir: o.Dir}}, nil
}

// Outdated reports whether a request belongs to a forced recovery that happened after the follower was opened.
func (c *Follower) Outdated(s *peer.AppendRequest) bool { return s.Recovered > c.recovered }

// Take applies one append request from the leader. It rejects a request that arrives while another is running, because
// the disk may be hung.
func (c *Follower) Take(s *peer.AppendRequest) peer.AppendResponse {
	if !c.mu.TryLock() {
		return peer.AppendResponse{Status: peer.AppendUnable}
	}
	defer c.mu.Unlock()
	if c.closed {
		return peer.AppendResponse{Status: peer.AppendUnable}
	}
	if s.Epoch < c.epoch {
		return peer.AppendResponse{Status: peer.AppendStaleEpoch}
	}
	if s.Epoch == c.epoch && s.Seq < c.seq {
		return peer.AppendResponse{Status: peer.AppendUnable} // out of order: its files may be older than the local ones
	}
	c.epoch, c.seq = s.Epoch, s.Seq
	if s.At == invalidPlace() && c.ahead(s) {
		return peer.AppendResponse{Status: peer.AppendFollowerAhead, LogEnd: c.log.LogEnd()}
	}
	err := c.apply(s)
	a := peer.AppendResponse{Status: peer.AppendDone, LogEnd: c.log.LogEnd()}
	if errors.Is(err, commitlog.ErrEndMismatch) {
		a.Status = peer.AppendEndMismatch
		a.Segments, err = c.log.Segments(segmentsMax)
	}
	if err != nil {
		c.logger.Error("replica cannot follow its leader", "topic", c.key.Topic, "partition", c.key.Partition, "err", err)
		if errors.Is(err, commitlog.ErrVisible) && c.log.HighWatermark() > s.Committed {
			return peer.AppendResponse{Status: peer.AppendFollowerAhead, LogEnd: a.LogEnd}
		}
		return peer.AppendResponse{Status: peer.AppendUnable}
	}
	mark := c.journal.Mark()
	a.Deliveries = &mark
	return a
}

// ahead reports whether this log is ahead of the leader's, by the condition in a probe. See follower.probeCondition.
func (c *Follower) ahead(s *peer.AppendRequest) bool {
	if !s.Cut {
		return s.To.Salt != 0 && c.log.HighWatermark() > s.To.End
	}
	chunk, err := c.log.Frames(nil, max(s.To.End, c.log.OldestOffset()), 1)
	return err == nil && len(chunk.Frames) > 0
}

// apply carries out a request. It changes the log first, because the sidecar files refer to records in the log.
func (c *Follower) apply(s *peer.AppendRequest) (err error) {
	at := c.log.LogEnd()
	switch {
	case at != s.At:
		return commitlog.ErrEndMismatch
	case s.Cut && s.To == invalidPlace():
		return c.log.Cut(at, commitlog.LogEnd{End: c.log.HighWatermark()})
	case s.Cut:
		return c.log.Cut(at, s.To)
	case s.Oldest > c.log.OldestOffset():
		if err := c.log.DropBefore(s.Oldest); err != nil {
			return err
		}
		at = c.log.LogEnd()
	}
	if s.Chunk.Next > at.End {
		if _, err = c.log.Take(at, s.Chunk); err != nil {
			return err
		}
	}
	c.log.Advance(s.Committed)
	return c.storeSidecars(s.Files)
}

// storeSidecars writes sidecar files durably. It stores the delivery state last, because its snapshot leaves out what
// the position settles.
func (c *Follower) storeSidecars(files []peer.Sidecar) error {
	if len(files) > 0 && !c.hasDir { // an empty log has no directory yet
		if err := disk.MkdirDurable(c.fs, c.dir); err != nil {
			return err
		}
	}
	var group errgroup.Group
	group.SetLimit(sidecarWritesMax)
	var last []peer.Sidecar
	for _, f := range files {
		if f.Name == journalPart || f.Name == deliveries.FileName {
			last = append(last, f)
			continue
		}
		group.Go(func() error { return c.storeSidecar(f) })
	}
	err := group.Wait()
	for i := 0; i < len(last) && err == nil; i++ {
		err = c.storeJournal(last[i])
	}
	c.hasDir = err == nil && (c.hasDir || len(files) > 0)
	return err
}

// sidecarWritesMax is how many files are written concurrently, so that they share disk syncs. There is one file per
// child topic, and commits wait behind them.
const sidecarWritesMax = 32

// storeJournal stores a part of the delivery state, or the whole file as an older release sends it.
func (c *Follower) storeJournal(f peer.Sidecar) error {
	if f.Name == deliveries.FileName {
		c.journal.Forget()
		return c.storeSidecar(f)
	}
	part, err := deliveries.DecodePart(f.Data)
	if err != nil {
		return err
	}
	return c.journal.Store(part)
}

func (c *Follower) storeSidecar(f peer.Sidecar) error {
	if !IsSidecar(f.Name) && f.Name != handOverFile {
		return fmt.Errorf("%w: file %q is not a sidecar file of a log", model.ErrInvalid, f.Name)
	}
	if err := disk.WriteFileAtomic(c.fs, path.Join(c.dir, f.Name), f.Data); err != nil {
		return err
	}
	if f.Name == handOverFile {
		c.handed.Store(true)
	}
	return nil
}

// QueueTransferred reports whether the leader transferred its queue state here for this node to continue from.
func (c *Follower) QueueTransferred() bool { return c.handed.Load() }

// Close closes the follower, which then no longer touches the partition's directory.
func (c *Follower) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	return c.log.Close()
}
