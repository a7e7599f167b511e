package nodes

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/cluster/replicaset"
	"github.com/narad-mq/narad/internal/storage/commitlog"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// hearsay is how late a node hears of a changed record, at most.
const hearsay = 200 * time.Millisecond

// volume names the node's disk: a wiped one is another.
func (n *node) volume() model.Volume {
	return model.Volume{Node: n.id, Instance: model.ID{byte(n.id[1]), byte(n.wiped.Load() + 1)}}
}

// records is the metadata as one node knows it: late where it is about copies.
type records struct{ n *node }

func (r records) Topic(name string) (*model.TopicView, bool) {
	r.n.w.mu.Lock()
	defer r.n.w.mu.Unlock()
	if v, ok := r.n.known[name]; ok {
		return v, true
	}
	v, ok := r.n.w.views[name]
	return v, ok
}

func (r records) Range(f func(*model.TopicView) bool) {
	r.n.w.Range(func(v *model.TopicView) bool {
		known, _ := r.Topic(v.Name)
		return f(known)
	})
}

func (r records) Members() (all []model.Member) {
	for _, n := range r.n.w.nodes {
		all = append(all, model.Member{ID: n.id, Addr: n.id, Status: model.MemberAlive, Instance: n.volume().Instance})
	}
	return all
}

// ChangeReplicas reaches the metadata like any request reaches a node, and may lose its answer.
func (r records) ChangeReplicas(ctx context.Context, changes []catalog.ReplicaChange) error {
	return wire{r.n}.send(ctx, metadata, func(*node) error {
		r.n.w.changeReplicas(changes)
		r.n.hear()
		return nil
	})
}

// metadata is the name of the links to it.
const metadata = "metadata"

// hear has a node know what there is to know now.
func (n *node) hear() {
	n.w.mu.Lock()
	if n.deaf {
		n.w.mu.Unlock()
		return
	}
	var changed []*model.TopicView
	for name, v := range n.w.views {
		if v.Sets != nil && n.known[name] != v {
			if n.known == nil {
				n.known = map[string]*model.TopicView{}
			}
			n.known[name] = v
			changed = append(changed, v)
		}
	}
	b := n.b
	n.w.mu.Unlock()
	for _, v := range changed {
		if b != nil {
			b.TopicChanged(v.Name, v)
		}
	}
}

// changeReplicas is what the state machine does with the entry; the nodes hear of it later.
func (w *world) changeReplicas(changes []catalog.ReplicaChange) {
	defer w.hearLate()
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, c := range changes {
		old := w.views[c.Topic]
		if old == nil || old.ID != c.ID || old.SetOf(c.Partition).Epoch != c.Epoch {
			continue
		}
		v := *old
		v.Sets, v.Owners = slices.Clone(old.Sets), slices.Clone(old.Owners)
		set := c.Set
		set.Epoch = c.Epoch + 1
		v.Sets[c.Partition], v.Owners[c.Partition] = &set, set.Leader
		w.views[c.Topic] = &v
		w.version++
	}
}

// hearLate has each node hear of what changed in a moment.
func (w *world) hearLate() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, n := range w.nodes {
		time.AfterFunc(time.Duration(w.late.Int64N(int64(hearsay))), n.hear)
	}
}

// copied makes a topic whose partitions have copies on all nodes.
func (w *world) createCopied(name string, partitions int) {
	owners := make([]string, partitions)
	for p := range owners {
		owners[p] = w.nodes[p%len(w.nodes)].id
	}
	v := w.create(name, owners...)
	w.change(func(views map[string]*model.TopicView) {
		next := *v
		next.Replicas = len(w.nodes)
		for p := range owners {
			set := &model.ReplicaSet{Epoch: 1, Leader: owners[p]}
			for i := range w.nodes {
				n := w.nodes[(p+i)%len(w.nodes)]
				set.Replicas, set.InSync = append(set.Replicas, n.id), append(set.InSync, n.volume())
			}
			next.Sets = append(next.Sets, set)
		}
		views[name] = &next
	})
	for _, n := range w.nodes {
		n.hear()
	}
}

// watch does the Raft leader's part: it has copies take over from nodes that are silent, and drops
// the volumes of nodes that are back with another.
func (w *world) watch(ctx context.Context, silent func(*node) bool) {
	since := map[*node]time.Time{}
	answers := func(v model.Volume) bool { n := w.node(v.Node); return since[n].IsZero() && n.volume() == v }
	replaced := func(v model.Volume) bool { n := w.node(v.Node); return since[n].IsZero() && n.volume() != v }
	for clock.Sleep(ctx, clock.Real(), 250*time.Millisecond) {
		for _, n := range w.nodes {
			if !silent(n) {
				delete(since, n)
			} else if since[n].IsZero() {
				since[n] = time.Now()
			}
		}
		var changes []catalog.ReplicaChange
		w.Range(func(v *model.TopicView) bool {
			for p, set := range v.Sets {
				leader := w.node(set.Leader)
				gone := !since[leader].IsZero() && time.Since(since[leader]) >= 3*time.Second
				next, ok := replicaset.FailOver(*set, v.MinCopiesOf(set), answers)
				if !gone && set.LedBy(leader.volume()) { // an idle leader cannot notice that a follower's volume is gone
					stay := slices.DeleteFunc(slices.Clone(set.InSync), replaced)
					next, ok = set.WithInSync(stay, v.MinCopiesOf(set)), len(stay) < len(set.InSync)
				}
				if ok {
					changes = append(changes, catalog.ReplicaChange{Topic: v.Name, ID: v.ID, Partition: p, Epoch: set.Epoch, Set: next})
				}
			}
			return true
		})
		if len(changes) > 0 {
			w.changeReplicas(changes)
		}
	}
}

// Copy implements replica.Sender.
func (l wire) Replicate(ctx context.Context, to string, steps []peer.AppendRequest) (answers []peer.AppendResponse, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	err = l.send(ctx, to, func(n *node) error {
		b := n.running()
		if b == nil {
			return peer.ErrUnreached
		}
		if answers = b.Replicate(ctx, steps); ctx.Err() != nil { // its sender has given up
			return ctx.Err()
		}
		if f := l.from.w.linkOf(l.from.id, to); f.twice {
			time.AfterFunc(f.delay, func() {
				if b := n.running(); b != nil {
					b.Replicate(context.Background(), steps)
				}
			})
		}
		return nil
	})
	return answers, err
}

// committed is what producers were told: which payload is at which offset.
type committed struct {
	pause time.Duration // between two commits of a producer, at most

	mu  sync.Mutex
	at  map[model.PartitionKey]map[int64]string
	all int
}

// produce commits to whoever leads a partition, as this node knows it, until ctx ends.
func (c *committed) produce(ctx context.Context, w *world, key model.PartitionKey, name string) {
	for i := 0; ctx.Err() == nil; i++ {
		v, _ := w.Topic(key.Topic)
		payload := fmt.Sprintf("%s-%d", name, i)
		first, err := int64(0), errors.New("down")
		if b := w.node(v.OwnerOf(key.Partition)).running(); b != nil {
			first, err = b.Commit(ctx, key.Topic, key.Partition, []model.Record{{Content: model.Content{Payload: []byte(payload)}, Incarnation: v.ID, AcceptedAt: 1}})
		}
		if err != nil {
			clock.Sleep(ctx, clock.Real(), max(20*time.Millisecond, c.pause/2))
			continue
		}
		c.mu.Lock()
		if c.at[key] == nil {
			c.at[key] = map[int64]string{}
		}
		if was, ok := c.at[key][first]; ok {
			w.t.Errorf("%s: offset %d was given to %q and to %q", key, first, was, payload)
		}
		c.at[key][first] = payload
		c.all++
		c.mu.Unlock()
		clock.Sleep(ctx, clock.Real(), rand.N(c.pause).Truncate(time.Millisecond))
	}
}

// judge looks for all of it in the copies that lead now.
func (c *committed) judge(w *world) {
	w.t.Helper()
	for key, want := range c.at {
		v, _ := w.Topic(key.Topic)
		b := w.node(v.OwnerOf(key.Partition)).running()
		have := map[int64]string{}
		for next := int64(0); ; {
			s, err := b.Slab(key.Topic, v.ID, key.Partition, nil, next, commitlog.SlabLimit{MaxRecords: 1000, MaxBytes: 1 << 20})
			must(w.t, err)
			if len(s.Records) == 0 {
				break
			}
			for _, r := range s.Records {
				have[r.Offset] = string(r.Payload)
			}
			next = s.Next
		}
		lost := 0
		for _, offset := range slices.Sorted(maps.Keys(want)) {
			if have[offset] != want[offset] {
				if lost++; lost < 5 {
					w.t.Errorf("%s: offset %d has %q, %q was committed", key, offset, have[offset], want[offset])
				}
			}
		}
		if lost > 0 {
			w.t.Errorf("%s: %d of %d are lost; set %+v", key, lost, len(want), v.SetOf(key.Partition))
		}
	}
}

// settled waits until every set is as it is meant to be.
func (w *world) settled(limit time.Duration) {
	w.t.Helper()
	for until := time.Now().Add(limit); ; pass(100 * time.Millisecond) {
		left := 0
		w.Range(func(v *model.TopicView) bool {
			for _, set := range v.Sets {
				if !set.Settled() || slices.ContainsFunc(set.InSync, func(v model.Volume) bool { return w.node(v.Node).volume() != v }) {
					left++
				}
			}
			return true
		})
		if left == 0 {
			return
		}
		if time.Now().After(until) {
			w.Range(func(v *model.TopicView) bool {
				for p, set := range v.Sets {
					w.t.Logf("%s/%d %+v", v.Name, p, set)
				}
				return true
			})
			w.t.Fatalf("%d sets are not as they are meant to be after %s", left, limit)
		}
	}
}

// What was committed is where it was committed, whichever node is killed, cut off, loses its volume
// or forgets what it did not sync, whoever hears late of it, and whatever is on its way; and the
// sets come back to what they are meant to be.
func TestRS2CommittedMessagesSurviveRandomFaults(t *testing.T) {
	seeds := 1
	if testutil.LongRun() {
		seeds = testutil.Rounds(6)
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { copiesUnderFaults(t, uint64(seed), busyPause) })
	}
}

func copiesUnderFaults(t *testing.T, seed uint64, pause time.Duration) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.late = rand.New(rand.NewPCG(seed, 1))
		r := rand.New(rand.NewPCG(seed, 2))
		w.createCopied("t", 3)
		ctx, stop := context.WithCancel(t.Context())
		var all sync.WaitGroup
		all.Go(func() { w.watch(ctx, func(n *node) bool { return n.running() == nil || w.isDead(n.id) }) })
		c := &committed{pause: pause, at: map[model.PartitionKey]map[int64]string{}}
		for p := range 3 {
			for i := range 2 {
				all.Go(func() { c.produce(ctx, w, model.PartitionKey{Topic: "t", Partition: p}, fmt.Sprint(p, i)) })
			}
		}
		for range 8 {
			pass(time.Duration(r.IntN(4000)) * time.Millisecond)
			w.harm(r)
		}
		w.settled(time.Minute)
		stop()
		all.Wait()
		w.settled(time.Minute)
		pass(time.Second) // the last ones hear of it
		if c.judge(w); c.all < 100 {
			t.Errorf("only %d commits in all that time", c.all)
		}
	})
}

// harm has something happen to a node or to what is sent, for some seconds.
func (w *world) harm(r *rand.Rand) {
	n := w.nodes[r.IntN(3)]
	seconds := func(most int) { pass(time.Duration(r.IntN(most*1000)) * time.Millisecond) }
	switch r.IntN(7) {
	case 0, 1:
		n.kill(int64(r.Uint64()))
		seconds(8)
		n.start()
		n.hear()
	case 2: // cut off from the others and from the metadata
		w.cut(n, fault{silent: true})
		w.setDead(n.id, true)
		seconds(8)
		w.setDead(n.id, false)
		w.cut(n, fault{})
	case 3:
		w.cut(n, fault{lose: true, delay: time.Millisecond})
		seconds(3)
		w.cut(n, fault{})
	case 4: // late, doubled and overtaken; the links stay so
		for _, n := range w.nodes {
			w.cut(n, fault{jitter: time.Duration(1+r.IntN(50)) * time.Millisecond, twice: true})
		}
		seconds(3)
	case 5: // others are meant to have copies, or another to lead
		ids := []string{"n0", "n1", "n2"}
		r.Shuffle(3, func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
		w.wish(r.IntN(3), ids[:2+r.IntN(2)]...)
	case 6: // one volume at a time: with two gone, what was committed may be gone too
		w.settled(time.Minute)
		if w.copiesEach() < 3 {
			return
		}
		n.kill(int64(r.Uint64()))
		n.wipe()
		seconds(8)
		n.start()
		n.hear()
		w.settled(time.Minute)
	}
}

// copiesEach is how many copies each partition has at least.
func (w *world) copiesEach() (n int) {
	n = len(w.nodes)
	w.Range(func(v *model.TopicView) bool {
		for _, set := range v.Sets {
			n = min(n, len(set.InSync))
		}
		return true
	})
	return n
}

// cut sets what happens on all links of a node.
func (w *world) cut(n *node, f fault) {
	for _, other := range append([]string{metadata}, "n0", "n1", "n2") {
		w.link(n.id, other, f)
		w.link(other, n.id, f)
	}
}
