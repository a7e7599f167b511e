package ingress

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/testing/disktest"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// chaos is one random life of a node: producers, four topics, three members that
// fail, hang, die and come back, topics deleted and recreated, a leader that is
// away at times, restarts. The checkpoint is held against what the members really
// stored.
type chaos struct {
	t       *testing.T
	r       *rand.Rand
	w       *world
	sim     *disktest.Sim
	in      *Ingress
	records []accepted
	lives   int
}

type accepted struct {
	payload string
	id      identity
}

func (c *chaos) step() {
	r := c.r
	switch n := r.IntN(100); {
	case n < 50:
		c.produce(1 + r.IntN(5))
	case n < 55:
		c.produce(500)
	case n < 70:
		member := c.w.node(fmt.Sprint("n", r.IntN(3)))
		mode := r.IntN(6)
		member.set(func(n *node) { c.mode(n, mode) })
	case n < 75:
		c.w.setUnowned(fmt.Sprint("t", r.IntN(4)), r.IntN(3), r.IntN(3) == 0)
	case n < 80:
		c.w.own(fmt.Sprint("t", r.IntN(4)), r.IntN(3), fmt.Sprint("n", r.IntN(3)))
	case n < 84:
		c.w.setLeader(r.IntN(3) > 0)
	case n < 88:
		name := fmt.Sprint("t", r.IntN(4))
		c.w.remove(name)
		if r.IntN(2) == 0 {
			c.create(name)
		}
	case n < 90:
		c.restart()
	default:
		after(time.Duration(r.IntN(4000)) * time.Millisecond)
	}
	synctest.Wait() // nobody is between a check and its commit while the world changes
	c.check()
}

// mode makes a member fail, hang, die, be slow, refuse, or work.
func (c *chaos) mode(n *node, mode int) {
	n.alive, n.block, n.refuse = true, nil, nil
	switch mode {
	case 0:
		n.refuse = refuseAll
	case 1:
		n.block = func(ctx context.Context, _ string, _ int) { <-ctx.Done() }
	case 2:
		n.alive, n.refuse = false, refuseAll
	case 3:
		n.block = func(context.Context, string, int) { <-time.After(1500 * time.Millisecond) } // the bubble's clock
	case 4:
		n.refuse = func(string, int, []model.Record) error { return model.ErrNotOwner }
	}
}

func (c *chaos) create(name string) {
	c.lives++
	c.w.create(name, model.Incarnation(fmt.Sprintf("%016x", c.lives)), 3)
}

func (c *chaos) produce(n int) {
	name := fmt.Sprint("t", c.r.IntN(4))
	v, ok := c.w.Topic(name)
	if !ok {
		return
	}
	ms := make([]Message, n)
	for i := range ms {
		payload := fmt.Sprintf("%s/%s/%d", name, v.ID, len(c.records))
		c.records = append(c.records, accepted{payload, identity{name, v.ID}})
		ms[i] = Message{Content: model.Content{Payload: []byte(payload)}, Partition: c.r.IntN(3)}
	}
	if err := c.in.AcceptMany(bg, name, ms); err != nil {
		c.t.Fatal(err)
	}
}

func (c *chaos) restart() {
	mustClose(c.t, c.in)
	c.sim = c.sim.Crash(c.r.Int64())
	c.in = mustOpen(c.t, smallSegmentsOf(c.w.options(c.sim, clock.Real()), 4096))
}

func smallSegmentsOf(o Options, n int64) Options {
	o.SegmentBytes = n
	return o
}

// live reports whether the record's topic is still the one it was accepted for.
func (c *chaos) live(a accepted) bool {
	v, ok := c.w.Topic(a.id.topic)
	return ok && v.ID == a.id.id
}

// check is DSP-1: what was accepted is stored, or is in the WAL from the checkpoint on, in its
// place or appended again.
func (c *chaos) check() {
	all := c.w.all()
	r := c.in.log.NewReader(c.in.log.Checkpoint())
	for {
		_, body, err := r.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			c.t.Fatal(err)
		}
		f, err := decodeFields(body)
		if err != nil {
			c.t.Fatal(err)
		}
		all[string(f.Payload)]++
	}
	mustClose(c.t, r)
	for i, a := range c.records {
		if all[a.payload] == 0 && c.live(a) {
			c.t.Fatalf("DSP-1: record %d (%s) is stored nowhere and lies before checkpoint %d", i, a.payload, c.in.log.Checkpoint())
		}
	}
}

// heal ends every fault and lets the node drain; then O1, O2 and O8 must hold.
func (c *chaos) heal() {
	c.w.setLeader(true)
	for i := range 3 {
		c.w.node(fmt.Sprint("n", i)).set(func(n *node) { c.mode(n, 5) })
	}
	for i := range 4 {
		for p := range 3 {
			c.w.setUnowned(fmt.Sprint("t", i), p, false)
		}
	}
	after(commitBudget + 10*time.Second)
	if c.in.Backlog() != 0 {
		c.t.Fatalf("O8: backlog %d of %d after everything healed", c.in.Backlog(), len(c.records))
	}
	all := c.w.all()
	known := map[string]bool{}
	for _, a := range c.records {
		known[a.payload] = true
		if c.live(a) && all[a.payload] == 0 {
			c.t.Errorf("O1: %s is lost", a.payload)
		}
	}
	for p := range all {
		if !known[p] {
			c.t.Errorf("O2: %q was never produced", p)
		}
	}
}

func TestRandomLives(t *testing.T) {
	testutil.Long(t)
	for seed := range uint64(24) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld()
				c := &chaos{t: t, r: rand.New(rand.NewPCG(seed, 1)), w: w, sim: disktest.NewSim(int64(seed))}
				for i := range 3 {
					w.node(fmt.Sprint("n", i))
				}
				for i := range 4 {
					c.create(fmt.Sprint("t", i))
				}
				c.in = mustOpen(t, smallSegmentsOf(w.options(c.sim, clock.Real()), 4096))
				defer func() { mustClose(t, c.in) }()
				for range 150 {
					c.step()
				}
				c.heal()
			})
		})
	}
}
