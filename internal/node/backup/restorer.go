package backup

import (
	"cmp"
	"context"
	"errors"
	"path"
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/storage/commitlog"
	"github.com/narad-mq/narad/internal/storage/datadir"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/storage/wal"
)

// batchBytes is how many bytes of accepted records are written with one sync.
const batchBytes = 1 << 20

// restorer is the sink that assigns partitions to the nodes round robin, and stores those of the
// target. Accepted records go to the first node's WAL.
type restorer struct {
	*Target
	nodes  []string
	turn   int                   // partitions assigned so far
	first  map[string]int        // by topic, the turn of its first partition; children use their parent's
	copies map[string][][]string // see catalog.Seed

	cache *commitlog.Cache
	log   *commitlog.Log // of the current partition; nil = it is not stored on this node

	wal   *wal.Log // nil until there is a record for it
	batch []wal.Entry
	size  int // of the batch
}

func newRestorer(t *Target) *restorer {
	s := &restorer{Target: t, first: map[string]int{}, copies: map[string][][]string{}, cache: commitlog.NewCache(0, 1)}
	for _, p := range t.Peers {
		s.nodes = append(s.nodes, p.ID)
	}
	if len(s.nodes) == 0 {
		s.nodes = []string{t.Node}
	}
	return s
}

func (s *restorer) accepted(ctx context.Context, record wal.Entry) error {
	if s.Node != s.nodes[0] {
		return nil
	}
	if s.batch, s.size = append(s.batch, record), s.size+record.Size(); s.size < batchBytes {
		return nil
	}
	return s.flush(ctx)
}

func (s *restorer) flush(ctx context.Context) (err error) {
	batch := s.batch
	if s.batch, s.size = nil, 0; len(batch) == 0 {
		return nil
	}
	if s.wal == nil {
		if s.wal, err = wal.Open(wal.Options{FS: s.FS, Dir: path.Join(s.Dir, datadir.WAL), Clock: s.Clock, Logger: s.Logger, Growing: true}); err != nil {
			return err
		}
	}
	return s.wal.AppendMany(ctx, batch)
}

func (s *restorer) partition(t *model.Topic, p int, x peer.Extent) error {
	if err := errors.Join(s.closeLog(), s.CheckReplicas(t.Copies())); err != nil {
		return err
	}
	holders := s.assign(t, p)
	if x.End == 0 || !slices.Contains(holders, s.Node) {
		return nil
	}
	dir, err := datadir.PartitionDir(s.Dir, t.Name, p)
	if err != nil {
		return err
	}
	if err := errors.Join(datadir.WriteMarker(s.FS, path.Dir(dir), t.ID), disk.MkdirDurable(s.FS, dir)); err != nil {
		return err
	}
	for _, f := range x.Files {
		if err := disk.WriteFileAtomic(s.FS, path.Join(dir, f.Name), f.Data); err != nil {
			return err
		}
	}
	s.log, err = commitlog.Open(commitlog.Options{
		FS: s.FS, Dir: dir, Topic: t.Name, Partition: p, Incarnation: t.ID,
		Clock: s.Clock, Logger: s.Logger, Metrics: commitlog.NewMetrics(nil), Cache: s.cache,
		Reached: func() int64 { return 0 }, Changed: func() {},
	})
	if err != nil {
		return err
	}
	return s.log.DropBefore(x.Oldest)
}

// assign chooses the nodes of the next partition, the leader first. A child's partition gets another leader
// than its parent's, because it may be the only other copy of those messages.
func (s *restorer) assign(t *model.Topic, p int) (holders []string) {
	family := cmp.Or(t.Parent, t.Name)
	if _, ok := s.first[family]; !ok {
		s.first[family] = s.turn
	}
	leader := s.first[family] + p
	if t.Parent != "" {
		leader++
	}
	for i := range min(t.Copies(), len(s.nodes)) {
		holders = append(holders, s.nodes[(leader+i)%len(s.nodes)])
	}
	s.copies[t.Name], s.turn = append(s.copies[t.Name], holders), s.turn+1
	return holders
}

func (s *restorer) frames(f peer.Frames) error {
	switch {
	case s.log == nil:
		return nil
	case f.Expired:
		return s.log.DropBefore(f.Chunk.Next)
	}
	at, err := s.log.Take(s.log.LogEnd(), f.Chunk)
	s.log.Advance(at.End)
	return err
}

func (s *restorer) closeLog() error {
	log := s.log
	if s.log = nil; log == nil {
		return nil
	}
	return log.Close()
}

func (s *restorer) close(ctx context.Context) error {
	err := errors.Join(s.closeLog(), s.flush(ctx))
	if s.wal != nil {
		err = errors.Join(err, s.wal.Close())
	}
	return err
}
