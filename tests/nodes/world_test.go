package nodes

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/metastore"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/queue/broker"
	"github.com/narad-mq/narad/internal/queue/commit"
	"github.com/narad-mq/narad/internal/queue/deadletter"
	"github.com/narad-mq/narad/internal/queue/fanout"
	"github.com/narad-mq/narad/internal/queue/ingress"
	"github.com/narad-mq/narad/internal/queue/replica"
	"github.com/narad-mq/narad/internal/storage/commitlog"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	dataDir = "data"
	reserve = 1 << 20 // of each node's volume
)

// world is nodes that share one replica of the metadata, always current.
type world struct {
	t     *testing.T
	log   *slog.Logger
	nodes []*node

	catchUpRate int64       // of the nodes that start from now on
	loseCommits atomic.Bool // the responses to commits from other nodes are lost; replication goes on

	mu      sync.Mutex // guards what follows
	views   map[string]*model.TopicView
	version uint64
	dead    map[string]bool // by membership
	links   map[[2]string]fault
	ids     int
	late    *rand.Rand    // how late nodes hear of changed copies
	idle    time.Duration // after which nodes close logs; 0 = never
}

// fault is what a link does to requests from one node to another.
type fault struct {
	refuse bool          // the request never arrives, and the sender knows
	lose   bool          // the request is carried out, the reply lost
	silent bool          // the request never arrives, and nobody answers
	delay  time.Duration // before the request arrives
	jitter time.Duration // more of it, by chance: requests overtake each other
	twice  bool          // what is sent to copies arrives once more, late
}

// node is one node; its parts are nil while it is down.
type node struct {
	w         *world
	id        string
	fs        *disktest.Sim
	b         *broker.Broker
	r         *replica.Node
	in        *ingress.Ingress
	e         *fanout.Engine
	mover     *deadletter.Mover
	calls     atomic.Int64           // commits that arrived from other nodes
	wiped     atomic.Int64           // how often its volume was exchanged
	older     atomic.Bool            // it knows that its volume was put back
	draining  atomic.Bool            // it is being decommissioned
	adrift    atomic.Bool            // it has not heard from the Raft leader lately (RS-8)
	meanwhile atomic.Pointer[func()] // runs once, while the next who asks whether the node is in touch waits

	deaf  bool                        // it hears nothing of them for now; guarded by world.mu
	known map[string]*model.TopicView // topics with copies, as this node has heard of them; guarded by world.mu
}

// bubble runs f over n nodes in fake time, and closes them at the end.
func bubble(t *testing.T, n int, f func(t *testing.T, w *world)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { inRealTime(t, n, f) })
}

// inRealTime is bubble for what has a goroutine wait long for a mutex, which stops fake time.
func inRealTime(t *testing.T, n int, f func(t *testing.T, w *world)) {
	w := &world{
		t: t, log: slog.New(slog.DiscardHandler),
		views: map[string]*model.TopicView{}, dead: map[string]bool{}, links: map[[2]string]fault{},
	}
	for i := range n {
		sim := disktest.NewSim(int64(i + 1))
		sim.SetNow(time.Now)
		w.nodes = append(w.nodes, &node{w: w, id: fmt.Sprintf("n%d", i), fs: sim})
		w.nodes[i].start()
	}
	defer func() {
		for _, n := range w.nodes {
			n.stop()
		}
	}()
	f(t, w)
}

// pass lets d go by, and everything that happens in it happen.
func pass(d time.Duration) {
	time.Sleep(d) // inside a bubble: fake time
	synctest.Wait()
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (n *node) start() {
	w := n.w
	var in *ingress.Ingress
	opened := make(chan struct{})
	r := replica.New(replica.Options{
		Self: n.volume(), FS: n.fs, Metadata: records{n}, Sender: wire{n}, InTouch: n.inTouch, Clock: clock.Real(), Logger: w.log,
		CatchUpRate: w.catchUpRate,
	})
	b, err := broker.Open(broker.Options{
		FS: n.fs, DataDir: dataDir, Node: n.id, Volume: n.volume().Instance, Topics: records{n}, Replicas: r, Clock: clock.Real(), Logger: w.log,
		TakeSpace:    func(bytes int64) (func(), error) { <-opened; return in.TakeSpace(bytes) },
		IdleEviction: w.idle, ColdWalk: w.idle, Rewind: fanout.Rewind, Restored: n.older.Load,
	})
	must(w.t, err)
	must(w.t, b.Recover(w.t.Context(), func(yield func(*model.TopicView) bool) { w.Range(yield) }))
	in, err = ingress.Open(ingress.Options{
		FS: n.fs, Dir: dataDir + "/ingress/produce", Node: n.id, Clock: clock.Real(), Logger: w.log,
		Directory: w, Schemas: w, Placement: placement{n}, Confirmer: w, ReserveBytes: reserve,
		Draining: n.draining.Load, Forward: wire{n}.handOn,
		RequireFormat: func(context.Context, model.DataFormat) error { return nil },
	})
	must(w.t, err)
	close(opened)
	e, err := fanout.Open(fanout.Options{
		FS: n.fs, DataDir: dataDir, Node: n.id, Replica: w, Leader: w, Parents: b, Placement: placement{n}, Peers: wire{n},
		Clock: clock.Real(), Logger: w.log, Linger: 25 * time.Millisecond,
	})
	must(w.t, err)
	n.moveDeadLetters(b)
	w.mu.Lock()
	defer w.mu.Unlock()
	n.b, n.e, n.in, n.r = b, e, in, r
}

// stop closes the node gracefully.
func (n *node) stop() {
	n.w.mu.Lock()
	b, e, in, r := n.b, n.e, n.in, n.r
	n.b, n.e, n.in, n.r = nil, nil, nil, nil
	n.w.mu.Unlock()
	if b == nil {
		return
	}
	in.StopDispatch()
	_ = n.mover.Close()
	_ = e.Close()
	_ = b.Close()
	_ = r.Close()
	_ = in.Close()
}

// kill takes the node down as a power cut does: its volume keeps what was synced.
func (n *node) kill(seed int64) {
	_ = n.mover.Close() // or it would act on what it syncs to the volume that is gone
	after := n.fs.Crash(seed)
	n.stop() // what it writes now is on the volume that is gone
	n.fs = after
	n.fs.SetNow(time.Now)
}

// wipe gives the node, which is down, an empty volume.
func (n *node) wipe() {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	n.fs = disktest.NewSim(n.wiped.Add(1))
	n.fs.SetNow(time.Now)
}

// running is the node's broker, nil while it is down.
func (n *node) running() *broker.Broker {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	return n.b
}

func (n *node) inTouch() bool {
	if f := n.meanwhile.Swap(nil); f != nil {
		(*f)()
	}
	return !n.adrift.Load()
}

func (w *world) node(id string) *node {
	for _, n := range w.nodes {
		if n.id == id {
			return n
		}
	}
	return nil
}

// create makes a topic whose partitions lie on the named nodes.
func (w *world) create(name string, owners ...string) *model.TopicView {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ids++
	v := &model.TopicView{Topic: model.Topic{
		Name: name, ID: model.Incarnation(fmt.Sprintf("%016x", w.ids)), Partitions: len(owners),
		VisibilityTimeoutMS: 30_000, MaxInFlight: 10_000, MaxAckedAhead: 10_000,
	}, Owners: owners}
	w.views[name] = v
	w.version++
	return v
}

func (w *world) change(f func(views map[string]*model.TopicView)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f(w.views)
	w.version++
}

// link sets what happens between two nodes, in one direction.
func (w *world) link(from, to string, f fault) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.links[[2]string{from, to}] = f
}

// reach sets what happens to everything that is sent to a node.
func (w *world) reach(to string, f fault) {
	for _, n := range w.nodes {
		w.link(n.id, to, f)
	}
}

// linkOf is what happens to the next request on a link.
func (w *world) linkOf(from, to string) fault {
	w.mu.Lock()
	defer w.mu.Unlock()
	f := w.links[[2]string{from, to}]
	if f.jitter > 0 {
		f.delay += time.Duration(w.late.Int64N(int64(f.jitter)))
	}
	return f
}

func (w *world) setDead(id string, dead bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.dead[id] = dead
}

func (w *world) isDead(id string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.dead[id]
}

// The replica, and the leader's word, which is what the replica shows.

func (w *world) Topic(name string) (*model.TopicView, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	v, ok := w.views[name]
	return v, ok
}

func (w *world) Range(f func(*model.TopicView) bool) {
	w.mu.Lock()
	views := slices.Collect(maps.Values(w.views))
	w.mu.Unlock()
	for _, v := range views {
		if !f(v) {
			return
		}
	}
}

func (w *world) TopicsVersion() uint64 { return w.Version(catalog.DomainTopics) }

func (w *world) Version(catalog.Domain) uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.version
}

func (w *world) AppliedCaughtUp() error { return nil }

func (w *world) Check(context.Context, *model.TopicView, []byte) error { return nil }

func (w *world) ConfirmGone(_ context.Context, name string, id model.Incarnation) (metastore.Confirmation, error) {
	if v, ok := w.Topic(name); ok && !id.Differs(v.ID) {
		return metastore.Live, nil
	}
	return metastore.Gone, nil
}

func (w *world) ConfirmLink(_ context.Context, parent, child, epoch string) (metastore.Confirmation, error) {
	v, ok := w.Topic(child)
	if !ok || v.Parent != parent || epoch != "" && epoch != v.AttachEpoch {
		return metastore.Gone, nil
	}
	return metastore.Live, nil
}

// placement is who owns a partition, as a node of a cluster sees it.
type placement struct{ n *node }

func (p placement) Leader(topic string, partition int) (commit.Leader, string, bool, error) {
	v, ok := p.n.w.Topic(topic)
	if !ok {
		return nil, "", false, model.ErrTopicNotFound
	}
	id := v.OwnerOf(partition)
	switch {
	case id == "":
		return nil, "", false, model.ErrUnavailable
	case id == p.n.id:
		return commit.Local(local(p)), id, true, nil
	}
	return remote{wire{p.n}, id}.commit, id, !p.n.w.isDead(id), nil
}

// local commits to this node's broker, whichever runs.
type local struct{ n *node }

func (l local) Commit(ctx context.Context, topic string, partition int, recs []model.Record) (int64, error) {
	b := l.n.running()
	if b == nil {
		return 0, model.ErrShuttingDown
	}
	return b.Commit(ctx, topic, partition, recs)
}

func (l local) Find(ctx context.Context, topic string, partition int, sources []model.DedupID, since int64) ([]int64, error) {
	b := l.n.running()
	if b == nil {
		return nil, model.ErrShuttingDown
	}
	return b.Find(ctx, topic, partition, sources, since)
}

// remote commits to another node.
type remote struct {
	wire
	to string
}

var errLost = errors.New("the connection was lost")

func (r remote) commit(ctx context.Context, b model.Batch) (receipt model.Receipt, err error) {
	size, recs := 0, b.Records
	copies := make([]model.Record, len(recs)) // what the wire carries is not the sender's
	for i, rec := range recs {
		copies[i] = rec
		size += peer.CommitSize(&rec)
		copies[i].Content = rec.Clone()
	}
	if size > peer.CommitBytesMax {
		r.from.w.t.Errorf("a commit of %d bytes and %d records to another node, more than %d", size, len(recs), peer.CommitBytesMax)
	}
	err = r.send(ctx, r.to, func(n *node) error {
		n.calls.Add(1)
		receipt, err = commit.Local(local{n})(ctx, model.Batch{PartitionKey: b.PartitionKey, Records: copies, Since: b.Since})
		return err
	})
	if r.from.w.loseCommits.Load() {
		return model.Receipt{}, errLost
	}
	return receipt, err
}

// wire is a node's way to the others.
type wire struct{ from *node }

// send carries one request over a link.
func (l wire) send(ctx context.Context, to string, request func(*node) error) error {
	f := l.from.w.linkOf(l.from.id, to)
	if f.delay > 0 {
		select {
		case <-time.After(f.delay):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	n := l.from.w.node(to)
	switch {
	case f.silent:
		<-ctx.Done()
		return ctx.Err()
	case f.refuse || to != metadata && (n == nil || n.running() == nil):
		return peer.ErrUnreached
	}
	if err := request(n); err != nil || !f.lose {
		return err
	}
	return errLost
}

// handOn gives records to the first other node that takes them.
func (l wire) handOn(ctx context.Context, records [][]byte) error {
	err := model.ErrUnavailable
	for _, n := range l.from.w.nodes {
		if n == l.from || n.draining.Load() {
			continue
		}
		if err = l.send(ctx, n.id, func(n *node) error {
			n.w.mu.Lock()
			in := n.in
			n.w.mu.Unlock()
			if in == nil {
				return peer.ErrUnreached
			}
			return in.AcceptForwarded(ctx, records)
		}); err == nil {
			return nil
		}
	}
	return err
}

// Cursors implements fanout.Peers.
func (l wire) Cursors(ctx context.Context, to, parent, child string) (out []peer.CursorLag, err error) {
	if l.from.w.isDead(to) {
		return nil, model.ErrUnavailable
	}
	err = l.send(ctx, to, func(n *node) error {
		out, err = n.e.Cursors(ctx, parent, child)
		return err
	})
	return out, err
}

// stored reads what a partition holds, on its owner.
func (w *world) stored(topic string, p int) (payloads []string) {
	w.t.Helper()
	v, ok := w.Topic(topic)
	if !ok {
		w.t.Fatalf("no topic %s", topic)
	}
	b := w.node(v.OwnerOf(p)).running()
	for next := int64(0); ; {
		s, err := b.Slab(topic, v.ID, p, nil, next, commitlog.SlabLimit{MaxRecords: 1000, MaxBytes: 1 << 20})
		must(w.t, err)
		if s.Next <= next {
			return payloads
		}
		for _, r := range s.Records {
			payloads = append(payloads, string(r.Payload))
		}
		next = s.Next
	}
}

// counts is how often each payload is stored in any partition of a topic.
func (w *world) counts(topic string) map[string]int {
	w.t.Helper()
	v, _ := w.Topic(topic)
	out := map[string]int{}
	for p := range v.Partitions {
		for _, s := range w.stored(topic, p) {
			out[s]++
		}
	}
	return out
}

// backlog is what the dispatchers of all nodes still hold.
func (w *world) backlog() (n uint64) {
	for _, node := range w.nodes {
		if node.in != nil {
			n += node.in.Backlog()
		}
	}
	return n
}

// firsts drops repetitions, keeping where each payload shows up first.
func firsts(payloads []string) (out []string) {
	seen := map[string]bool{}
	for _, p := range payloads {
		if !seen[p] {
			seen[p] = true
			out = append(out, p)
		}
	}
	return out
}

func text(format string, args ...any) string { return fmt.Sprintf(format, args...) }
