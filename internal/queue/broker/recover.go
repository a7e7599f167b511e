package broker

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"runtime"

	"golang.org/x/sync/errgroup"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/partition"
	"github.com/narad-mq/narad/internal/storage/datadir"
)

// recoverTopicsMax bounds how many topics are recovered at once.
const recoverTopicsMax = 8

// Recover opens, and thereby recovers, every partition led by this node that was
// not closed cleanly, that is, whose files do not confirm its high watermark. All
// others stay closed until they are used, so a start costs one small read per
// partition with files and nothing for topics without files. A partition that
// cannot be opened is skipped with a warning and retried on first use. Recover
// fails only if ctx ends or the topics cannot be listed.
func (b *Broker) Recover(ctx context.Context, views iter.Seq[*model.TopicView]) error {
	b.started.Store(true)
	have, err := b.topicDirs()
	if err != nil {
		return err
	}
	g, gctx := errgroup.WithContext(ctx)
	g.SetLimit(min(recoverTopicsMax, runtime.GOMAXPROCS(0)))
	for v := range views {
		if v.Sets != nil {
			b.roles.enqueue(v.Name)
		}
		if _, ok := have[v.Name]; !ok {
			continue
		}
		if gctx.Err() != nil {
			break
		}
		g.Go(func() error { return b.recoverTopic(gctx, v) })
	}
	return errors.Join(g.Wait(), ctx.Err())
}

// topicDirs lists the names under <data>/topics.
func (b *Broker) topicDirs() (map[string]struct{}, error) {
	dir := datadir.TopicsDir(b.opts.DataDir)
	infos, err := b.opts.FS.List(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("list %s: %w", dir, err)
	}
	have := make(map[string]struct{}, len(infos))
	for _, i := range infos {
		if i.IsDir {
			have[i.Name] = struct{}{}
		}
	}
	return have, nil
}

// recoverTopic recovers the partitions that this node leads in a topic that has a
// directory. It reads the marker only once, because nothing else touches the
// directory during startup.
func (b *Broker) recoverTopic(ctx context.Context, v *model.TopicView) error {
	ours, err := b.holdsFiles(v.Name, v.ID)
	if err != nil {
		b.logger.Warn("topic left closed at startup", "topic", v.Name, "err", err)
	}
	if !ours {
		return nil
	}
	for p := range v.Partitions {
		if err := ctx.Err(); err != nil {
			return err
		}
		if v.OwnerOf(p) != b.opts.Node {
			continue
		}
		if err := b.recoverPartition(v.Name, p); err != nil {
			b.logger.Warn("partition left closed at startup", "topic", v.Name, "partition", p, "err", err)
			if t := b.entry(v.Name); t != nil && t.slot(p) != nil {
				t.slot(p).snapshot.CompareAndSwap(nil, new(partition.Gauges)) // without a snapshot it would count as empty
			}
		}
	}
	return nil
}

func (b *Broker) recoverPartition(name string, p int) error {
	t, v, err := b.lookup(name)
	if err != nil {
		return err
	}
	b.ledger.noteInherited(t)
	st, clean, err := b.describeFiles(name, p)
	if err != nil {
		return err
	}
	if clean && (v.DeadLetterTopic == "" || st.HighWatermark == 0) && !b.mayHaveScheduled(name, p) { // dying and scheduled messages must not wait for a consumer
		if s := t.slot(p); s != nil && s.part.Load() == nil {
			s.snapshot.Store(&partition.Gauges{Stats: st, Loaded: st.HighWatermark == 0})
		}
		return nil
	}
	_, err = b.get(t, v, p, false)
	if err != nil && b.mayHaveScheduled(name, p) {
		t.slot(p).seeksSchedule.Store(true)
	}
	if errors.Is(err, errNotOpened) {
		return nil
	}
	return err
}
