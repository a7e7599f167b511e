package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
	"github.com/narad-mq/narad/tests/ledger"
)

// The delay runs.
const (
	dueDelay = 3 * time.Second
	// dueLateMax is the lateness that 99 of 100 stay under on a busy machine.
	dueLateMax = 10 * time.Second
	// dueAtStart is what the first delivery may take after a start.
	dueAtStart = 20 * time.Second
	dueWorkers = 2 // consumers of each node
)

// punctual consumes a delay child on all nodes and notes how late each message is, from
// before its produce was sent: what accepting and dispatching takes is in it.
type punctual struct {
	c    *cluster
	stop context.CancelFunc
	wg   sync.WaitGroup

	mu    sync.Mutex           // guards all below
	sent  map[string]time.Time // when its produce was about to be sent
	late  []time.Duration      // of first deliveries
	early []string
	has   map[string]bool
	first time.Time // of the last quiet spell
}

func (c *cluster) punctual(topic string) *punctual {
	p := &punctual{c: c, sent: map[string]time.Time{}, has: map[string]bool{}}
	ctx, stop := context.WithCancel(context.Background())
	p.stop = stop
	for _, n := range c.initial {
		for range dueWorkers {
			p.wg.Go(func() { p.consume(ctx, n, topic) })
		}
	}
	c.t.Cleanup(p.end)
	return p
}

func (p *punctual) end() {
	p.stop()
	p.wg.Wait()
}

func (p *punctual) consume(ctx context.Context, n *node, topic string) {
	cl := n.client()
	for ctx.Err() == nil {
		ds, err := cl.Receive(ctx, topic, client.ReceiveOptions{Wait: time.Second, Max: client.ReceiveMax})
		now := time.Now()
		if err != nil {
			<-time.After(failurePause)
			continue
		}
		var handles []string
		for _, d := range ds {
			p.took(d, now)
			handles = append(handles, d.Handle)
		}
		if len(handles) > 0 {
			_, _ = cl.AckBatch(ctx, topic, handles) // what is not acked comes again
		}
	}
}

func (p *punctual) took(d client.Delivery, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var m ledger.Message
	if err := json.Unmarshal(d.Payload, &m); err != nil || p.has[m.ID] {
		return
	}
	p.has[m.ID] = true
	if p.first.IsZero() {
		p.first = now
	}
	lateness := now.Sub(p.sent[m.ID]) - dueDelay
	p.late = append(p.late, lateness)
	if lateness < 0 {
		p.early = append(p.early, fmt.Sprint(m.ID, " by ", -lateness))
	}
}

// produce sends count messages at a steady rate through all nodes that are up, and
// returns the payloads answered 202.
func (p *punctual) produce(by string, count int) (accepted []string) {
	p.c.t.Helper()
	nodes := p.c.living()
	var wg sync.WaitGroup
	var mu sync.Mutex // guards accepted
	for k, n := range nodes {
		cl := n.client()
		wg.Go(func() {
			for i := 0; i < count/len(nodes); i += batchSize {
				ms, payloads := make([]client.Message, batchSize), make([]string, batchSize)
				for b := range ms {
					id := fmt.Sprint(by, "-", k, "-", i+b)
					ms[b] = client.Message{Payload: ledger.Payload(id, ledger.BodyMin)}
					payloads[b] = string(ms[b].Payload)
					p.mu.Lock()
					p.sent[id] = time.Now()
					p.mu.Unlock()
				}
				if cl.ProduceBatch(context.Background(), "p", ms) == nil {
					mu.Lock()
					accepted = append(accepted, payloads...)
					mu.Unlock()
				}
				<-time.After(pace)
			}
		})
	}
	wg.Wait()
	return accepted
}

// delivered waits until all of these were handed out.
func (p *punctual) delivered(payloads []string) {
	p.c.t.Helper()
	ids := make([]string, len(payloads))
	for i, s := range payloads {
		var m ledger.Message
		if err := json.Unmarshal([]byte(s), &m); err != nil {
			p.c.t.Fatal(err)
		}
		ids[i] = m.ID
	}
	testutil.Eventually(p.c.t, drainLag, func() bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		return !slices.ContainsFunc(ids, func(id string) bool { return !p.has[id] })
	}, "O1: every accepted message to reach the consumers")
}

// judge fails for every message that came early, and returns and forgets the lateness of
// those delivered since the last call.
func (p *punctual) judge(why string) (half, most time.Duration) {
	p.c.t.Helper()
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, s := range p.early[:min(5, len(p.early))] {
		p.c.t.Errorf("%s: delivered early: %s", why, s)
	}
	slices.Sort(p.late)
	if n := len(p.late); n > 0 {
		half, most = p.late[n/2], p.late[n*99/100]
	}
	p.c.t.Logf("%s: %d messages, late by %v at half, %v at 99 of 100", why, len(p.late), half.Round(time.Millisecond), most.Round(time.Millisecond))
	p.late, p.early, p.first = nil, nil, time.Time{}
	return half, most
}

// A delay child delivers nothing early, with nodes restarted and killed in between, by
// the clock of the consumer and by the parent's commit times; while nothing fails it is
// punctual; and what came due while all nodes were down arrives when they start (FO-7).
func TestFO7DelayIsNeverEarlyAndArrives(t *testing.T) {
	c := form(t, 3)
	c.family(client.CreateTopic{Name: "p", Partitions: killParts},
		client.CreateTopic{Name: "late", Partitions: killParts, FanoutDelay: dueDelay, VisibilityTimeout: visibility})
	p := c.punctual("late")
	all := p.produce("healthy", testutil.Rounds(2000))
	p.delivered(all)
	if _, most := p.judge("healthy"); most > dueLateMax {
		t.Errorf("99 of 100 are late by up to %v, want %v", most, dueLateMax)
	}

	for i, n := range c.initial {
		var over func()
		sent := p.produce(fmt.Sprint("before-", i), testutil.Rounds(300))
		if i == 0 {
			over = c.kill(n)
		} else {
			over = c.stop(n)
		}
		sent = append(sent, p.produce(fmt.Sprint("without-", i), 300)...)
		c.revive(over, n)
		p.delivered(sent)
		all = append(all, sent...)
	}
	p.judge("with restarts")

	sent := p.produce("down", 600)
	over := c.kill(c.initial...)
	<-time.After(dueDelay) // all of them come due
	began := time.Now()
	c.revive(over, c.initial...)
	p.delivered(sent)
	all = append(all, sent...)
	p.mu.Lock()
	first := p.first.Sub(began)
	p.mu.Unlock()
	p.judge("due while down")
	t.Logf("the first arrived %v after the start", first.Round(time.Millisecond))
	if first > dueAtStart {
		t.Errorf("what came due while all nodes were down arrives %v after their start, want %v", first, dueAtStart)
	}
	p.end()
	parent := c.dispatched("p", all)
	c.settled("p", "late")
	judgeCopy(t, "late", parent, c.initial[0].contentsOf("late"), dueDelay, len(parent))
}
