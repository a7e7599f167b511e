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
	"github.com/narad-mq/narad/internal/storage/disk"
)

// Copy is a follower: this node's replica of a partition that another node leads. Its log and sidecar files change only
// at the leader's request.
type Copy struct {
	key    model.PartitionKey
	dir    string
	fs     disk.FS
	logger *slog.Logger

	recovered uint64 // epoch of the forced recovery whose history it holds; 0 = none

	mu     sync.Mutex // serializes requests; guards what follows
	log    *commitlog.Log
	epoch  uint64      // the newest epoch in any request
	seq    uint64      // the highest sequence number in that epoch
	handed atomic.Bool // the last leader transferred its queue state here
	hasDir bool        // the directory is known to be durable
	closed bool
}

// OpenCopy opens a follower, using o for its log. A replica that predates the forced recovery at epoch recovered is
// discarded and starts empty.
func OpenCopy(o commitlog.Options, recovered uint64) (*Copy, error) {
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
	return &Copy{key: key, dir: o.Dir, fs: o.FS, logger: o.Logger, log: log, recovered: recovered}, nil
}

// Outdated reports whether a request belongs to a forced recovery that happened after the follower was opened.
func (c *Copy) Outdated(s *peer.CopyStep) bool { return s.Recovered > c.recovered }

// Take applies one append request from the leader. It rejects a request that arrives while another is running, because
// the disk may be hung.
func (c *Copy) Take(s *peer.CopyStep) peer.CopyAnswer {
	if !c.mu.TryLock() {
		return peer.CopyAnswer{Status: peer.CopyUnable}
	}
	defer c.mu.Unlock()
	if c.closed {
		return peer.CopyAnswer{Status: peer.CopyUnable}
	}
	if s.Epoch < c.epoch {
		return peer.CopyAnswer{Status: peer.CopyDeposed}
	}
	if s.Epoch == c.epoch && s.Seq < c.seq {
		return peer.CopyAnswer{Status: peer.CopyUnable} // out of order: its files may be older than the local ones
	}
	c.epoch, c.seq = s.Epoch, s.Seq
	if s.At == invalidPlace() && c.ahead(s) {
		return peer.CopyAnswer{Status: peer.CopyAhead, Place: c.log.Place()}
	}
	err := c.apply(s)
	a := peer.CopyAnswer{Status: peer.CopyDone, Place: c.log.Place()}
	if errors.Is(err, commitlog.ErrPlace) {
		a.Status = peer.CopyElsewhere
		a.Segments, err = c.log.Segments(segmentsMax)
	}
	if err != nil {
		c.logger.Error("replica cannot follow its leader", "topic", c.key.Topic, "partition", c.key.Partition, "err", err)
		if errors.Is(err, commitlog.ErrVisible) && c.log.HighWatermark() > s.Committed {
			return peer.CopyAnswer{Status: peer.CopyAhead, Place: a.Place}
		}
		return peer.CopyAnswer{Status: peer.CopyUnable}
	}
	return a
}

// ahead reports whether this log is ahead of the leader's, by the condition in a probe. See follower.probeCondition.
func (c *Copy) ahead(s *peer.CopyStep) bool {
	if !s.Cut {
		return s.To.Salt != 0 && c.log.HighWatermark() > s.To.End
	}
	chunk, err := c.log.Frames(nil, max(s.To.End, c.log.OldestOffset()), 1)
	return err == nil && len(chunk.Frames) > 0
}

// apply carries out a request. It changes the log first, because the sidecar files refer to records in the log.
func (c *Copy) apply(s *peer.CopyStep) (err error) {
	at := c.log.Place()
	switch {
	case at != s.At:
		return commitlog.ErrPlace
	case s.Cut && s.To == invalidPlace():
		return c.log.Cut(at, commitlog.Place{End: c.log.HighWatermark()})
	case s.Cut:
		return c.log.Cut(at, s.To)
	case s.Oldest > c.log.OldestOffset():
		if err := c.log.DropBefore(s.Oldest); err != nil {
			return err
		}
		at = c.log.Place()
	}
	if s.Chunk.Next > at.End {
		if _, err = c.log.Take(at, s.Chunk); err != nil {
			return err
		}
	}
	c.log.Advance(s.Committed)
	return c.storeSidecars(s.Files)
}

// storeSidecars writes sidecar files durably.
func (c *Copy) storeSidecars(files []peer.CopyFile) error {
	if len(files) > 0 && !c.hasDir { // an empty log has no directory yet
		if err := disk.MkdirDurable(c.fs, c.dir); err != nil {
			return err
		}
	}
	var group errgroup.Group
	group.SetLimit(sidecarWritesMax)
	for _, f := range files {
		group.Go(func() error { return c.storeSidecar(f) })
	}
	err := group.Wait()
	c.hasDir = err == nil && (c.hasDir || len(files) > 0)
	return err
}

// sidecarWritesMax is how many files are written concurrently, so that they share disk syncs. There is one file per
// child topic, and commits wait behind them.
const sidecarWritesMax = 32

func (c *Copy) storeSidecar(f peer.CopyFile) error {
	if !IsBeside(f.Name) && f.Name != handOverFile {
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
func (c *Copy) QueueTransferred() bool { return c.handed.Load() }

// Close closes the follower, which then no longer touches the partition's directory.
func (c *Copy) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	return c.log.Close()
}
