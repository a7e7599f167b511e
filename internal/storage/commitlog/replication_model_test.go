package commitlog

import (
	"errors"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/testing/clocktest"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

// pair is a partition with two copies, of which either leads for a while. A record is committed
// when both have it.
type pair struct {
	clk       *clocktest.Fake
	nodes     [2]*copyNode
	lead      int
	epoch     uint64
	committed []Stored
	oldest    int64 // newest first offset that a leader had
}

type copyNode struct {
	fsys  *disktest.Sim
	l     *Log
	leads bool
}

// TestRS4AgainstModelOfTwoCopies runs appends, commits, hand-overs, restarts, power cuts and failing
// disks in any order: nothing committed is ever lost or replaced, no cut is refused, and the copies come to be the
// same.
func TestRS4AgainstModelOfTwoCopies(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		p := &pair{clk: clocktest.NewFake(start)}
		for i := range p.nodes {
			p.nodes[i] = &copyNode{fsys: newVolume(rapid.Int64().Draw(t, "seed"))}
			p.nodes[i].fsys.SetNow(p.clk.Now)
			p.open(t, p.nodes[i])
		}
		p.begin()
		t.Repeat(map[string]func(*rapid.T){
			"append": p.append, "append2": p.append, "send": p.send, "send2": p.send, "send3": p.send, "commit": p.commit, "commit2": p.commit,
			"hand over": p.handOver, "restart": p.restart, "power": p.power, "fault": p.fault, "sweep": p.sweep, "": p.invariants,
		})
		p.finish(t)
	})
}

func (p *pair) open(t *rapid.T, n *copyNode) {
	l, err := Open(complete(Options{FS: n.fsys, Dir: testDir, Clock: p.clk, Cache: testCache, SegmentBytes: 600, Copied: true, Retention: func() time.Duration {
		if n.leads {
			return time.Hour
		}
		return 0
	}}))
	if err != nil {
		t.Fatal(err)
	}
	n.l = l
}

func (p *pair) leader() *copyNode { return p.nodes[p.lead] }
func (p *pair) other() *copyNode  { return p.nodes[1-p.lead] }

// begin starts a leader term.
func (p *pair) begin() {
	p.epoch++
	p.leader().leads, p.other().leads = true, false
	p.leader().l.Begin(p.epoch, true)
}

// append appends when all before is committed, as leaders do.
func (p *pair) append(t *rapid.T) {
	l := p.leader().l
	if l.End() != l.HighWatermark() {
		return
	}
	p.clk.Advance(time.Duration(rapid.IntRange(0, 900).Draw(t, "seconds")) * time.Second)
	recs := make([]Record, rapid.IntRange(1, 12).Draw(t, "records"))
	for i := range recs {
		recs[i].Payload = rapid.SliceOfN(rapid.Byte(), 1, 60).Draw(t, "payload")
	}
	if first, err := l.Append(recs); err == nil && first != int64(len(p.committed)) {
		t.Fatalf("appended at %d, committed up to %d", first, len(p.committed))
	} else if err != nil && !p.failing() {
		t.Fatal(err)
	}
}

// failing reports whether a disk has failed, after which errors are to be expected.
func (p *pair) failing() bool {
	return p.nodes[0].fsys.Fired() > 0 || p.nodes[1].fsys.Fired() > 0
}

func (p *pair) send(t *rapid.T) {
	_, err := catchUp(p.leader().l, p.other().l, rapid.IntRange(1, 2000).Draw(t, "most"))
	if err != nil && (!p.failing() || errors.Is(err, ErrVisible) || errors.Is(err, model.ErrInvalid)) {
		t.Fatal(err)
	}
}

func (p *pair) commit(t *rapid.T) {
	l, c := p.leader().l, p.other().l
	if l.LogEnd() != c.LogEnd() {
		return
	}
	l.Advance(l.End())
	for o := int64(len(p.committed)); o < l.End(); o++ {
		s, err := l.Read(o)
		if err != nil {
			t.Fatal(err)
		}
		p.committed = append(p.committed, s)
	}
	if rapid.Bool().Draw(t, "told") {
		c.Advance(l.HighWatermark())
	}
}

func (p *pair) handOver(*rapid.T) {
	p.lead = 1 - p.lead
	p.begin()
}

// reopened goes on with a node's new log. If it led, another leader term begins.
func (p *pair) reopened(t *rapid.T, i int) {
	p.open(t, p.nodes[i])
	if i == p.lead {
		p.begin()
	}
}

func (p *pair) restart(t *rapid.T) {
	i := rapid.IntRange(0, 1).Draw(t, "node")
	if err := p.nodes[i].l.Close(); err != nil {
		t.Fatal(err)
	}
	p.reopened(t, i)
}

func (p *pair) power(t *rapid.T) {
	i := rapid.IntRange(0, 1).Draw(t, "node")
	n := p.nodes[i]
	n.fsys = n.fsys.Crash(rapid.Int64().Draw(t, "seed"))
	n.fsys.SetNow(p.clk.Now)
	_ = n.l.Close() // the old volume is gone: only to release what the log holds
	p.reopened(t, i)
}

// fault has a call of a step fail. What was poisoned by it gets its rest.
func (p *pair) fault(t *rapid.T) {
	n := p.nodes[rapid.IntRange(0, 1).Draw(t, "node")]
	n.fsys.Fail(disktest.Rule{Op: rapid.SampledFrom([]disktest.Op{disktest.OpWrite, disktest.OpSync, disktest.OpSyncDir, disktest.OpTruncate,
		disktest.OpOpen, disktest.OpRemove, disktest.OpRename}).Draw(t, "op"), N: rapid.IntRange(1, 3).Draw(t, "n")})
	for range 3 {
		if n == p.leader() {
			p.append(t)
		} else {
			p.send(t)
		}
	}
	n.fsys.ClearRules()
	p.clk.Advance(poisonCooldown)
}

func (p *pair) sweep(t *rapid.T) {
	l := p.leader().l
	if _, err := l.Sweep(p.clk.Now()); err != nil && !p.failing() {
		t.Fatal(err)
	}
	p.oldest = max(p.oldest, l.OldestOffset())
	if c := p.other().l; c.End() >= l.OldestOffset() {
		if err := c.DropBefore(l.OldestOffset()); err != nil && !p.failing() {
			t.Fatal(err)
		}
	}
}

func (p *pair) invariants(t *rapid.T) {
	for i, n := range p.nodes {
		h := n.l.HighWatermark()
		if n.l.End() < int64(len(p.committed)) || h > int64(len(p.committed)) || n.l.OldestOffset() > p.oldest {
			t.Fatalf("node %d holds %d to %d, H=%d; committed %d, oldest %d", i, n.l.OldestOffset(), n.l.End(), h, len(p.committed), p.oldest)
		}
		for o := n.l.OldestOffset(); o < h; {
			recs, err := n.l.ReadRun(nil, o, 100, 0)
			if err != nil {
				t.Fatalf("node %d: read %d: %v", i, o, err)
			}
			for _, s := range recs {
				if want := p.committed[s.Offset]; string(s.Payload) != string(want.Payload) || s.CommittedAt != want.CommittedAt {
					t.Fatalf("node %d has %+v, committed %+v", i, s, want)
				}
			}
			o += int64(len(recs))
		}
	}
}

// finish lets the copies come to the same end.
func (p *pair) finish(t *rapid.T) {
	l, c := p.leader().l, p.other().l
	for steps, done := 0, false; !done; steps++ {
		var err error
		if done, err = catchUp(l, c, 1000); err != nil || steps > 10_000 {
			t.Fatalf("step %d: %v", steps, err)
		}
	}
	p.commit(t)
	c.Advance(l.HighWatermark())
	p.invariants(t)
	if l.LogEnd() != c.LogEnd() || l.HighWatermark() != l.End() || c.HighWatermark() != l.End() {
		t.Fatalf("H=%d at %+v, and H=%d at %+v", l.HighWatermark(), l.LogEnd(), c.HighWatermark(), c.LogEnd())
	}
	for _, n := range p.nodes {
		if err := n.l.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
