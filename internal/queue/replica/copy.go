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

// Copy is this node's copy of a partition that another node leads: its log, written by the
// leader's word alone, and what lies beside it.
type Copy struct {
	key    model.PartitionKey
	dir    string
	fs     disk.FS
	logger *slog.Logger

	recovered uint64 // epoch of the recovery whose history it holds; 0 = there was none

	mu     sync.Mutex // one step at a time; guards what follows
	log    *commitlog.Log
	epoch  uint64      // the newest that a leader named
	seq    uint64      // of the newest step of that epoch
	handed atomic.Bool // the last leader left its queue here
	hasDir bool        // it is known to be durable
	closed bool
}

// OpenCopy opens the copy whose log is opened with o. One from before the recovery at epoch
// recovered begins anew.
func OpenCopy(o commitlog.Options, recovered uint64) (*Copy, error) {
	left, err := leaveOldHistory(o.FS, o.Dir, recovered, o.Clock.Now())
	if left {
		o.Logger.Warn("a partition was recovered without this copy, which is given up and made anew", "topic", o.Topic, "partition", o.Partition)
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

// Outdated reports whether a step is of a history that began after the copy was opened.
func (c *Copy) Outdated(s *peer.CopyStep) bool { return s.Recovered > c.recovered }

// Take makes one step of the leader. One that comes while another is being made is refused: the
// disk may hang.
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
		return peer.CopyAnswer{Status: peer.CopyUnable} // overtaken: its files may be older than those here
	}
	c.epoch, c.seq = s.Epoch, s.Seq
	if s.At == nowhere() && c.ahead(s) {
		return peer.CopyAnswer{Status: peer.CopyAhead, Place: c.log.Place()}
	}
	err := c.step(s)
	a := peer.CopyAnswer{Status: peer.CopyDone, Place: c.log.Place()}
	if errors.Is(err, commitlog.ErrPlace) {
		a.Status = peer.CopyElsewhere
		a.Segments, err = c.log.Segments(segmentsMax)
	}
	if err != nil {
		c.logger.Error("a copy cannot follow its leader", "topic", c.key.Topic, "partition", c.key.Partition, "err", err)
		if errors.Is(err, commitlog.ErrVisible) && c.log.HighWatermark() > s.Committed {
			return peer.CopyAnswer{Status: peer.CopyAhead, Place: a.Place}
		}
		return peer.CopyAnswer{Status: peer.CopyUnable}
	}
	return a
}

// ahead answers the question of a step, see follower.question.
func (c *Copy) ahead(s *peer.CopyStep) bool {
	if !s.Cut {
		return s.To.Salt != 0 && c.log.HighWatermark() > s.To.End
	}
	chunk, err := c.log.Frames(nil, max(s.To.End, c.log.OldestOffset()), 1)
	return err == nil && len(chunk.Frames) > 0
}

// step changes the log first: what lies beside it stands for what is in it.
func (c *Copy) step(s *peer.CopyStep) (err error) {
	at := c.log.Place()
	switch {
	case at != s.At:
		return commitlog.ErrPlace
	case s.Cut && s.To == nowhere():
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
	return c.keep(s.Files)
}

// keep stores what lies beside the log.
func (c *Copy) keep(files []peer.CopyFile) error {
	if len(files) > 0 && !c.hasDir { // a log without a record has no directory yet
		if err := disk.MkdirDurable(c.fs, c.dir); err != nil {
			return err
		}
	}
	var group errgroup.Group
	group.SetLimit(keepsMax)
	for _, f := range files {
		group.Go(func() error { return c.keepFile(f) })
	}
	err := group.Wait()
	c.hasDir = err == nil && (c.hasDir || len(files) > 0)
	return err
}

// keepsMax is how many files are stored side by side, and so share the disk's syncs: there is one for each
// child, and commits wait behind them.
const keepsMax = 32

func (c *Copy) keepFile(f peer.CopyFile) error {
	if !IsBeside(f.Name) && f.Name != handOverFile {
		return fmt.Errorf("%w: file %q does not belong beside a log", model.ErrInvalid, f.Name)
	}
	if err := disk.WriteFileAtomic(c.fs, path.Join(c.dir, f.Name), f.Data); err != nil {
		return err
	}
	if f.Name == handOverFile {
		c.handed.Store(true)
	}
	return nil
}

// Handed reports whether the leader left its queue here, for this node to go on with.
func (c *Copy) Handed() bool { return c.handed.Load() }

// Close ends the copy; the partition's directory is somebody else's from then on.
func (c *Copy) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	return c.log.Close()
}
