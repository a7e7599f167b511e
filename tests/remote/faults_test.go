package remote

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// residentMax is what a node of the source may take at any step, in bytes.
const residentMax = 512 << 20

// load produces to the source until the returned function is called. Idempotency keys see to it that the
// source has no message twice.
func (p *pair) load() (stop func()) {
	ctx, cancel := context.WithCancel(p.t.Context())
	var group sync.WaitGroup
	group.Go(func() {
		for tick := time.Tick(50 * time.Millisecond); ctx.Err() == nil; <-tick {
			ms := numbered(40)
			for i := range ms {
				ms[i].IdempotencyKey = string(ms[i].Payload)
			}
			_ = p.source.ProduceBatch(p.t.Context(), topic, ms) // the target is held to what the source has stored
		}
	})
	p.t.Cleanup(group.Wait)
	return func() { cancel(); group.Wait() }
}

// grows waits until a region has some hundred messages more.
func (p *pair) grows(r *region) {
	p.t.Helper()
	goal := r.end(p.t) + 300
	testutil.Eventually(p.t, patience, func() bool { return r.end(p.t) >= goal }, "more messages")
	for _, n := range p.source.nodes {
		if n.Ready() {
			if rss, _ := n.Metric("process_resident_memory_bytes"); rss > residentMax {
				p.t.Errorf("%s takes %.0f bytes, want %d at most", n.ID, rss, residentMax)
			}
		}
	}
}

// member is the Raft leader, or another node that leads a partition.
func (r *region) member(t testing.TB, leader bool) *testutil.Node {
	t.Helper()
	var id string
	testutil.Eventually(t, patience, func() bool {
		members, _ := r.Members(t.Context(), false)
		for _, m := range members {
			if m.Leader == leader && (id == "" || m.OwnedPartitions > 0) {
				id = m.ID
			}
		}
		return id != ""
	}, "a list of the members")
	return r.nodes[slices.IndexFunc(r.nodes, func(n *testutil.Node) bool { return n.ID == id })]
}

func TestRC20TwoClustersUnderFaults(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	p := newPair(t, 3)
	p.attach(4)
	stop := p.load()
	for range testutil.Rounds(1) {
		t.Log("the link is cut")
		p.grows(p.target)
		p.link((*exchange).cut)
		p.grows(p.source)

		t.Log("the link is slow")
		p.link(slowed(300 * time.Millisecond))
		p.grows(p.target)

		t.Log("requests that were given up arrive after their repeats")
		late := make(chan *exchange, 16)
		p.link(func(x *exchange) {
			if x.records() > 0 {
				select {
				case late <- x.unheard(t.Context()):
					x.cut()
				default:
				}
			}
			x.pass()
		})
		testutil.Eventually(t, patience, func() bool { return len(late) == cap(late) }, "requests to hold back")
		p.grows(p.target)
		p.link(func(x *exchange) { // from here on whoever is killed has unanswered batches at the target
			x.pass()
			<-time.After(100 * time.Millisecond)
		})
		for range cap(late) {
			(<-late).pass()
		}

		t.Log("an owner of the source and the leader of the target are killed, until others have taken over")
		owner, leader := p.source.member(t, false), p.target.member(t, true)
		owner.Kill()
		leader.Kill()
		p.grows(p.source)
		p.target.end(t)
		if err := p.source.Detach(t.Context(), topic, child); err == nil || !strings.Contains(err.Error(), owner.ID) && !client.Retryable(err) {
			t.Fatalf("detach without %s: %v", owner.ID, err)
		}
		owner.Start()
		leader.Start()
		p.grows(p.target)

		t.Log("the leader of the source and an owner of the target are killed, and are back at once")
		for _, n := range []*testutil.Node{p.source.member(t, true), p.target.member(t, false)} {
			n.Kill()
			n.Start()
		}
		p.grows(p.target)
	}
	stop()
	until(t, func() error { return p.source.Detach(t.Context(), topic, child) }) // RC-12: the proof that all is there
	t.Log(p.same(), "messages")
}
