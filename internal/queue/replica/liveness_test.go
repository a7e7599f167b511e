package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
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
	"github.com/narad-mq/narad/internal/testing/disktest"
)

// raftRound is how long a change of replica sets takes in a fleet.
const raftRound = 10 * time.Millisecond

// fleet is node a leading many topics of one partition with followers on b and c, in fake time.
type fleet struct {
	t       *testing.T
	leaders []*Leader

	requests, entries, inquiries atomic.Int64
	leaderKnows                  atomic.Bool // the Raft leader reports who is unreachable

	mu     sync.Mutex // guards what follows
	views  map[string]*model.TopicView
	copies map[string]*Follower // by node and topic
	nodes  map[string]func(ctx context.Context, steps []peer.AppendRequest) ([]peer.AppendResponse, error)
}

// withFleet runs f once every topic has had a commit and has been idle for a minute.
func withFleet(t *testing.T, topics, minInSync int, f func(*fleet)) {
	synctest.Test(t, func(t *testing.T) {
		w := &fleet{t: t, views: map[string]*model.TopicView{}, copies: map[string]*Follower{}}
		w.nodes = map[string]func(context.Context, []peer.AppendRequest) ([]peer.AppendResponse, error){}
		n := New(Options{
			Self: diskOf("a"), FS: disktest.NewSim(1), Metadata: w, Sender: w, InTouch: func() bool { return true },
			Unreachable: w.unreachable, Clock: clock.Real(), Logger: telemetry.Discard(),
		})
		defer n.Close()
		for i := range topics {
			l := w.add(n, fmt.Sprint("t", i), minInSync)
			defer l.End(model.ErrLogClosed)
			w.mustCommit(i)
		}
		pass(time.Minute)
		w.requests.Store(0)
		w.entries.Store(0)
		f(w)
	})
}

func (w *fleet) add(n *Node, name string, minInSync int) *Leader {
	check := func(err error) {
		if err != nil {
			w.t.Fatal(err)
		}
	}
	set := &model.ReplicaSet{Epoch: 5, Leader: "a", Replicas: []string{"a", "b", "c"}, InSync: []model.Volume{diskOf("a"), diskOf("b"), diskOf("c")}, Used: true}
	w.mu.Lock()
	w.views[name] = &model.TopicView{
		Topic: model.Topic{Name: name, ID: life, Partitions: 1, Replicas: 3, MinInSync: minInSync}, Owners: []string{"a"}, Sets: []*model.ReplicaSet{set},
	}
	for _, id := range []string{"b", "c"} {
		c, err := OpenFollower(logOn(disktest.NewSim(1), 0), 0)
		check(err)
		w.copies[id+name] = c
	}
	w.mu.Unlock()
	log, err := commitlog.Open(logOn(disktest.NewSim(1), 0))
	check(err)
	l, err := n.Lead(model.PartitionKey{Topic: name}, life, new(atomic.Uint64), partDir, log, false, func(*Leader, string) {})
	check(err)
	w.leaders = append(w.leaders, l)
	return l
}

func (w *fleet) commit(topic int) error {
	l := w.leaders[topic]
	if err := l.Ready(); err != nil {
		return err
	}
	first, err := l.Append([]commitlog.Record{{Content: model.Content{Payload: []byte("x")}}})
	if err != nil {
		return err
	}
	return l.Confirm(first + 1)
}

// mustCommit returns how long the commit took.
func (w *fleet) mustCommit(topic int) time.Duration {
	began := time.Now()
	if err := w.commit(topic); err != nil {
		w.t.Error(err)
	}
	return time.Since(began)
}

// replace has f serve the requests to a node; nil restores the node.
func (w *fleet) replace(node string, f func(context.Context, []peer.AppendRequest) ([]peer.AppendResponse, error)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.nodes[node] = f
}

func timesOut(ctx context.Context, _ []peer.AppendRequest) ([]peer.AppendResponse, error) {
	clock.Sleep(ctx, clock.Real(), time.Second)
	return nil, errors.New("no response")
}

func (w *fleet) inSync(topic int) int {
	v, _ := w.Topic(fmt.Sprint("t", topic))
	return len(v.Sets[0].InSync)
}

func (w *fleet) unreachable(context.Context) ([]string, error) {
	w.inquiries.Add(1)
	if !w.leaderKnows.Load() {
		return nil, peer.ErrUnsupported
	}
	return []string{"c"}, nil
}

func (w *fleet) Topic(name string) (*model.TopicView, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.views[name], true
}

func (w *fleet) Members() []model.Member { return (*pair)(nil).Members() }

func (w *fleet) ChangeReplicas(_ context.Context, changes []catalog.ReplicaChange) error {
	w.entries.Add(1)
	clock.Sleep(context.Background(), clock.Real(), raftRound)
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, c := range changes {
		if v, set := *w.views[c.Topic], c.Set; v.Sets[0].Epoch == c.Epoch {
			set.Epoch = c.Epoch + 1
			v.Sets = []*model.ReplicaSet{&set}
			w.views[c.Topic] = &v
		}
	}
	return nil
}

func (w *fleet) Replicate(ctx context.Context, to string, steps []peer.AppendRequest) (answers []peer.AppendResponse, err error) {
	w.requests.Add(1)
	w.mu.Lock()
	instead := w.nodes[to]
	w.mu.Unlock()
	if instead != nil {
		return instead(ctx, steps)
	}
	for i := range steps {
		w.mu.Lock()
		c := w.copies[to+steps[i].Topic]
		w.mu.Unlock()
		answers = append(answers, c.Take(&steps[i]))
	}
	return answers, nil
}

func (w *fleet) ReadReplica(context.Context, string, peer.ReplicaRead) (commitlog.Chunk, error) {
	return commitlog.Chunk{}, model.ErrUnavailable
}

func TestRS5aNodeThatIsDownIsWaitedForOnce(t *testing.T) {
	for name, c := range map[string]struct {
		leaderKnows bool
		first       time.Duration
	}{
		"the Raft leader reports it":  {true, inquireAfter + raftRound},
		"the Raft leader cannot tell": {false, followerTimeout + time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, 10, 2, func(w *fleet) {
				w.replace("c", timesOut)
				w.leaderKnows.Store(c.leaderKnows)
				pass(12 * time.Second)
				if n := w.requests.Load() + w.entries.Load() + w.inquiries.Load(); n > 0 {
					w.t.Errorf("%d requests while all partitions are idle", n)
				}
				if took := w.mustCommit(0); took > c.first {
					w.t.Errorf("the first commit took %v, want at most %v", took, c.first)
				}
				for topic := 1; topic < 9; topic++ {
					if took := w.mustCommit(topic); took > raftRound || w.inSync(topic) != 2 {
						w.t.Errorf("topic %d: the commit took %v, and %d replicas are in sync", topic, took, w.inSync(topic))
					}
					pass(time.Duration(topic) * time.Second)
				}
				w.replace("c", nil)
				pass(5 * time.Second)
				entries := w.entries.Load()
				if w.mustCommit(9); w.inSync(0) != 3 || w.inSync(9) != 3 || w.entries.Load() != entries {
					w.t.Errorf("after the node is back: %d and %d in sync, %d changes", w.inSync(0), w.inSync(9), w.entries.Load()-entries)
				}
			})
		})
	}
}

func TestRS5aChangesOfManyPartitionsAreBatched(t *testing.T) {
	const topics, producers = 2000, 64
	withFleet(t, topics, 2, func(w *fleet) {
		w.replace("c", timesOut)
		w.leaderKnows.Store(true)
		began := time.Now()
		var all sync.WaitGroup
		for first := range producers {
			all.Go(func() {
				for topic := first; topic < topics; topic += producers {
					w.mustCommit(topic)
				}
			})
		}
		all.Wait()
		if took, entries := time.Since(began), w.entries.Load(); took > time.Second || entries > 3*topics/producers || w.inquiries.Load() != 1 {
			w.t.Errorf("took %v, %d Raft entries and %d questions to the Raft leader", took, entries, w.inquiries.Load())
		}
	})
}

func TestRS5aNodeThatStopsIsNotWaitedFor(t *testing.T) {
	withFleet(t, 2, 2, func(w *fleet) {
		w.replace("c", func(_ context.Context, steps []peer.AppendRequest) ([]peer.AppendResponse, error) {
			return slices.Repeat([]peer.AppendResponse{{Status: peer.AppendStopping}}, len(steps)), nil
		})
		w.mustCommit(0)
		w.replace("c", timesOut)
		pass(time.Minute)
		if took := w.mustCommit(1); took > raftRound {
			w.t.Errorf("the commit took %v", took)
		}
	})
}

func TestRS5aMinInSyncHoldsWhileANodeIsDown(t *testing.T) {
	withFleet(t, 1, 3, func(w *fleet) {
		w.replace("c", timesOut)
		w.leaderKnows.Store(true)
		done := make(chan error, 1)
		go func() { done <- w.commit(0) }()
		pass(time.Minute)
		v, _ := w.Topic("t0")
		if len(done) > 0 || !errors.Is(w.leaders[0].CheckMinInSync(), model.ErrNotEnoughReplicas) || len(v.Sets[0].Eligible) != 1 {
			w.t.Errorf("the commit ended: %v; the set is %+v", len(done) > 0, v.Sets[0])
		}
		w.replace("c", nil)
		if err := <-done; err != nil {
			w.t.Error(err)
		}
	})
}

// One partition's large requests fail, and the node responds to the rest: other partitions keep their follower.
func TestRS5aSlowNodeIsNotDown(t *testing.T) {
	withFleet(t, 2, 2, func(w *fleet) {
		w.replace("c", func(ctx context.Context, steps []peer.AppendRequest) (answers []peer.AppendResponse, err error) {
			for i := range steps {
				if steps[i].Topic == "t0" && len(steps[i].Chunk.Frames) > 0 {
					clock.Sleep(ctx, clock.Real(), followerTimeout)
					return nil, errors.New("too slow")
				}
				answers = append(answers, w.copies["c"+steps[i].Topic].Take(&steps[i]))
			}
			return answers, nil
		})
		w.mustCommit(0)
		entries := w.entries.Load()
		if w.mustCommit(1); w.inSync(1) != 3 || w.entries.Load() != entries {
			w.t.Errorf("%d in sync after %d changes", w.inSync(1), w.entries.Load()-entries)
		}
	})
}

// A follower that lacks nothing is sent nothing, so it must stay in sync. If it were taken out, it would be taken in
// again on its old confirmation, over and over, and a node that lost its files meanwhile would never be asked (RS-3c).
func TestRS5aFollowerThatLacksNothingStaysInSync(t *testing.T) {
	withFleet(t, 2, 2, func(w *fleet) {
		w.replace("c", timesOut)
		w.leaderKnows.Store(true)
		w.mustCommit(0)
		pass(3 * time.Second)
		entries := w.entries.Load()
		w.leaders[1].Update() // as after any change of the topic
		pass(3 * time.Second)
		if n := w.entries.Load() - entries; n > 0 || w.inSync(1) != 3 {
			w.t.Errorf("%d changes of an idle partition, and %d replicas are in sync", n, w.inSync(1))
		}
		if took := w.mustCommit(1); took > raftRound || w.inSync(1) != 2 {
			w.t.Errorf("the next commit took %v, and %d replicas are in sync", took, w.inSync(1))
		}
	})
}
