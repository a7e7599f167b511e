package broker

import (
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/workers"
)

// inventoryEvery is the shortest time between two inventory passes.
const inventoryEvery = 5 * time.Second

// inventory reads from disk the gauge inputs that are not in memory: the stored
// frontier of partitions whose queue has not been used, and the commit time of the
// oldest unacked record. It runs in the background after a scrape, so a node that
// is not scraped does no work and a scrape never waits for a disk.
type inventory struct {
	b   *Broker
	ask chan struct{} // capacity 1
}

func newInventory(b *Broker) *inventory {
	return &inventory{b: b, ask: make(chan struct{}, 1)}
}

func (i *inventory) poke() {
	workers.Wake(i.ask)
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
				i.refresh(t, v, p, s)
			}
		}
	}
}

// refresh updates the cached state of one partition. The result is discarded if the
// partition was opened or closed meanwhile; the next pass tries again.
func (i *inventory) refresh(t *topic, v *model.TopicView, p int, s *slot) {
	known, pt := s.snapshot.Load(), s.part.Load()
	if pt != nil || known == nil || !known.Loaded {
		g, err := i.b.gauges(v, p)
		if err != nil || !g.Loaded {
			return
		}
		if pt == nil && s.part.Load() == nil {
			s.snapshot.CompareAndSwap(known, &g)
		}
		known = &g
	}
	i.b.readAges(t, p, known)
}
