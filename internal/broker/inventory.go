package broker

import (
	"errors"
	"io/fs"
	"time"

	"github.com/narad-mq/narad/internal/clock"
	"github.com/narad-mq/narad/internal/datadir"
	"github.com/narad-mq/narad/internal/model"
	"github.com/narad-mq/narad/internal/partition"
	"github.com/narad-mq/narad/internal/position"
)

// inventoryEvery is the shortest time between two inventory passes.
const inventoryEvery = 5 * time.Second

// inventory reads from disk what the gauges need and memory does not have: the stored
// frontier of partitions whose queue nobody touched, and the commit time of the oldest
// unacked record. It runs only after a scrape asked for it, so a node that nobody
// scrapes does no work, and a scrape never waits for a disk.
type inventory struct {
	b   *Broker
	ask chan struct{} // one slot
}

func newInventory(b *Broker) *inventory {
	return &inventory{b: b, ask: make(chan struct{}, 1)}
}

func (i *inventory) poke() {
	select {
	case i.ask <- struct{}{}:
	default:
	}
}

func (i *inventory) run() {
	for {
		select {
		case <-i.ask:
		case <-i.b.ctx.Done():
			return
		}
		i.pass()
		if !clock.Sleep(i.b.ctx, i.b.opts.Clock, inventoryEvery) {
			return
		}
	}
}

func (i *inventory) pass() {
	for _, e := range i.b.names.Range {
		t := e.(*topic)
		v := t.view.Load()
		if v == nil {
			continue
		}
		for p, s := range t.all() {
			if i.b.ctx.Err() != nil {
				return
			}
			if v.OwnerOf(p) == i.b.opts.Node {
				i.look(t, p, s)
			}
		}
	}
}

// look refreshes what is known of one partition. Its result is dropped when the
// partition was opened or closed meanwhile; the next pass looks again.
func (i *inventory) look(t *topic, p int, s *slot) {
	known, pt := s.snapshot.Load(), s.part.Load()
	var next *snapshot
	if pt != nil {
		next = i.open(t, p, pt, known)
	} else if known == nil || !known.empty && known.frontier == frontierUnknown {
		next = i.closed(t, p, known)
	}
	if next != nil && s.part.Load() == pt {
		s.snapshot.CompareAndSwap(known, next)
	}
}

// open reads the commit time of an open partition's oldest unacked record, unless it is
// known already.
func (i *inventory) open(t *topic, p int, pt *partition.Partition, known *snapshot) *snapshot {
	g := pt.Gauges()
	if !g.Loaded {
		f, err := i.b.storedFrontier(t.name, t.id, p)
		if err != nil {
			return nil
		}
		g.Frontier = f
	}
	if known != nil && known.frontier == g.Frontier && (known.oldestAt > 0 || g.Frontier >= g.HighWatermark) {
		return nil
	}
	next := &snapshot{stats: g.Stats, frontier: g.Frontier}
	if g.Frontier < g.HighWatermark {
		// A record that cannot be read has no age; the next one has its own pass.
		if m, ok, err := pt.Read(max(g.Frontier, g.OldestOffset)); err == nil && ok {
			next.oldestAt = m.CommittedAt
		}
	}
	return next
}

// closed looks at a closed partition's files for the first time. One whose watermark is
// not vouched for has no gauges, nor has one without files.
func (i *inventory) closed(t *topic, p int, known *snapshot) *snapshot {
	if known == nil {
		st, clean, err := i.b.describeClosed(t.name, t.id, p)
		if err != nil || !clean {
			return nil
		}
		known = newSnapshot(st)
	}
	if known.empty {
		return known
	}
	next := &snapshot{stats: known.stats}
	var err error
	if next.frontier, err = i.b.storedFrontier(t.name, t.id, p); err != nil {
		return nil
	}
	return next
}

// storedFrontier is the oldest unresolved offset by the consumer files.
func (b *Broker) storedFrontier(name string, id model.Incarnation, p int) (int64, error) {
	dir, err := datadir.PartitionDir(b.opts.DataDir, name, p)
	if err != nil {
		return 0, err
	}
	pos, err := position.Load(b.opts.FS, dir, id)
	if errors.Is(err, fs.ErrNotExist) {
		pos, err = model.NoPosition(), nil
	}
	return pos.Committed + 1, err
}
