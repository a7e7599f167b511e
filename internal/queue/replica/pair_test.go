package replica

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/storage/commitlog"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

const (
	life    = model.Incarnation("00112233aabbccdd")
	partDir = "/data/topics/t/p00000"
)

func diskOf(id string) model.Volume { return model.Volume{Node: id, Instance: model.ID{id[0]}} }

// pair is the leader of a partition on node a, in fake time, and copies on others.
type pair struct {
	t      *testing.T
	sim    *disktest.Sim // of a
	log    *commitlog.Log
	node   *Node
	leader *Leader
	seen   atomic.Uint64
	handed []string // whom the leader wants to hand over to

	mu     sync.Mutex // guards what follows
	view   *model.TopicView
	copies map[string]*Follower
	hold   chan struct{} // changes of the record wait for it; nil = they do not
	hear   func(to string, s *peer.AppendRequest) error
	calls  int
	older  bool // the followers respond like a release without delivery state
}

// inBubble runs f with a partition whose record has the epoch 5 and a as its leader.
func inBubble(t *testing.T, wish []string, inSync []string, f func(p *pair)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		p := &pair{t: t, sim: disktest.NewSim(1), copies: map[string]*Follower{}}
		set := &model.ReplicaSet{Epoch: 5, Leader: "a", Replicas: wish}
		for _, id := range inSync {
			set.InSync = append(set.InSync, diskOf(id))
		}
		p.view = &model.TopicView{
			Topic:  model.Topic{Name: "t", ID: life, Partitions: 1, Replicas: len(wish), MinInSync: 1},
			Owners: []string{"a"}, Sets: []*model.ReplicaSet{set},
		}
		p.seen.Store(1)
		p.node = New(Options{Self: diskOf("a"), FS: p.sim, Metadata: p, Sender: p, InTouch: func() bool { return true }, Clock: clock.Real(), Logger: telemetry.Discard()})
		defer p.node.Close()
		p.open(0)
		f(p)
		if p.leader != nil {
			p.leader.End(model.ErrLogClosed)
		}
	})
}

func logOn(fsys disk.FS, segmentBytes int64) commitlog.Options {
	return commitlog.Options{
		FS: fsys, Dir: partDir, Topic: "t", Incarnation: life, Clock: clock.Real(), Logger: telemetry.Discard(),
		Metrics: commitlog.NewMetrics(nil), Cache: commitlog.NewCache(0, 0), SegmentBytes: segmentBytes, Copied: true,
		Reached: func() int64 { return 0 }, Changed: func() {}, Retention: func() time.Duration { return 0 },
	}
}

func (p *pair) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

func (p *pair) open(segmentBytes int64) {
	log, err := commitlog.Open(logOn(p.sim, segmentBytes))
	p.must(err)
	p.log = log
}

// lead begins a stint.
func (p *pair) lead() {
	p.t.Helper()
	l, err := p.node.Lead(model.PartitionKey{Topic: "t"}, life, &p.seen, partDir, p.log, false, func(_ *Leader, to string) { p.handed = append(p.handed, to) })
	p.must(err)
	p.leader = l
}

// join gives a node a copy.
func (p *pair) join(id string, fsys disk.FS, segmentBytes int64) *Follower {
	c, err := OpenFollower(logOn(fsys, segmentBytes), 0)
	p.must(err)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.copies[id] = c
	return c
}

func (p *pair) leave(id string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.copies, id)
}

func (p *pair) commit(n int) {
	p.t.Helper()
	p.must(p.leader.Ready())
	recs := make([]commitlog.Record, n)
	for i := range recs {
		recs[i].Payload = fmt.Appendf(nil, "%0100d", i)
	}
	first, err := p.leader.Append(recs)
	p.must(err)
	p.must(p.leader.Confirm(first + int64(n)))
}

func (p *pair) set() model.ReplicaSet {
	p.mu.Lock()
	defer p.mu.Unlock()
	return *p.view.Sets[0]
}

// pass lets time go by.
func pass(d time.Duration) {
	time.Sleep(d) // inside a bubble
	synctest.Wait()
}

// Topic, Members and ChangeReplicas are the metadata.
func (p *pair) Topic(string) (*model.TopicView, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.view, true
}

func (p *pair) Members() (ms []model.Member) {
	for _, id := range []string{"a", "b", "c"} {
		ms = append(ms, model.Member{ID: id, Addr: id, Instance: diskOf(id).Instance, Status: model.MemberAlive})
	}
	return ms
}

func (p *pair) ChangeReplicas(_ context.Context, changes []catalog.ReplicaChange) error {
	p.mu.Lock()
	hold := p.hold
	p.mu.Unlock()
	if hold != nil {
		<-hold
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range changes {
		if c.Epoch != p.view.Sets[0].Epoch {
			return model.ErrConflict
		}
		v, s := *p.view, c.Set
		s.Epoch = c.Epoch + 1
		v.Sets, v.Owners = []*model.ReplicaSet{&s}, []string{s.Leader}
		p.view = &v
	}
	return nil
}

// callsMax is far more than any test needs: a leader that asks on and on gets time to pass.
const callsMax = 5000

// Copy takes steps to the other nodes.
func (p *pair) Replicate(ctx context.Context, to string, steps []peer.AppendRequest) ([]peer.AppendResponse, error) {
	p.mu.Lock()
	p.calls++
	c, hear, calls, older := p.copies[to], p.hear, p.calls, p.older
	p.mu.Unlock()
	if calls > callsMax {
		clock.Sleep(ctx, clock.Real(), time.Second)
	}
	if c == nil {
		return nil, errors.New("down")
	}
	answers := make([]peer.AppendResponse, len(steps))
	for i := range steps {
		if hear != nil {
			if err := hear(to, &steps[i]); err != nil {
				return nil, err
			}
		}
		if answers[i] = c.Take(&steps[i]); older {
			answers[i].Deliveries = nil
		}
	}
	return answers, nil
}
