package router

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/queue/broker"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

// registryOfAll is the replicated state, which all nodes of a test see at the same time.
type registryOfAll struct {
	mu      sync.RWMutex // guards views and members
	views   map[string]*model.TopicView
	members []model.Member
	version [16]atomic.Uint64 // by domain
}

// replica is one node's view of it.
type replica struct {
	*registryOfAll
	behind atomic.Bool
	older  sync.Map // topic name -> *model.TopicView it still shows, nil = it shows none
}

// Topic implements Directory.
func (r *replica) Topic(name string) (*model.TopicView, bool) {
	if old, ok := r.older.Load(name); ok {
		v, _ := old.(*model.TopicView)
		return v, v != nil
	}
	return r.registryOfAll.Topic(name)
}

func (r *registryOfAll) Topic(name string) (*model.TopicView, bool) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	v, ok := r.views[name]
	return v, ok
}

func (r *registryOfAll) Members() []model.Member {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.members
}

func (r *registryOfAll) Version(d catalog.Domain) uint64 { return r.version[d].Load() }

func (r *replica) CaughtUp() bool { return !r.behind.Load() }

// member is one node: a real broker on real files, and a router.
type member struct {
	id, addr string
	fs       disk.FS
	dir      string
	replica  *replica
	broker   *broker.Broker
	router   *Router
	metrics  *prometheus.Registry
	arrived  func() // called with each answer that came; nil = nothing is
	serves   served // guarded by wire.mu, like down
	down     bool
}

// fault is what a link does to a request.
type fault uint8

const (
	refuses   fault = iota + 1 // nothing arrives, and the sender knows
	swallows                   // nothing arrives, and the sender waits
	forgets                    // it arrives, the answer does not
	stopping                   // the node says that it takes no requests
	tokenless                  // the node knows no tokens
)

// wire carries requests between the nodes of a test.
type wire struct {
	mu     sync.Mutex // guards all below
	byAddr map[string]*member
	faults map[string]fault // by "from>to" or "from>to op"
	calls  map[string]int   // by op, and by "op to"
	took   func() time.Duration
	timers atomic.Int64
}

// counting counts the timers made on a clock: who waits makes one each time it wakes.
type counting struct {
	clock.Clock
	made *atomic.Int64
}

func (c counting) NewTimer(d time.Duration) clock.Timer {
	c.made.Add(1)
	return c.Clock.NewTimer(d)
}

type cluster struct {
	t     testing.TB
	all   *registryOfAll
	wire  *wire
	nodes []*member
	log   *slog.Logger // of the nodes started from now on
}

// inCluster runs f with n nodes n0, n1... on fake time: nothing in it takes time but what
// waits, and each way between two nodes, which takes a millisecond.
func inCluster(t *testing.T, n int, f func(t *testing.T, c *cluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, n, func() (disk.FS, string) { return disk.OS{}, t.TempDir() })
		defer c.close()
		f(t, c)
	})
}

func newCluster(t testing.TB, n int, volume func() (disk.FS, string)) *cluster {
	c := &cluster{
		t: t, all: &registryOfAll{views: map[string]*model.TopicView{}}, log: telemetry.Discard(),
		wire: &wire{byAddr: map[string]*member{}, faults: map[string]fault{}, calls: map[string]int{},
			took: func() time.Duration { return time.Millisecond }},
	}
	for i := range n {
		m := &member{id: fmt.Sprint("n", i), addr: fmt.Sprintf("host%d:7942", i), replica: &replica{registryOfAll: c.all}}
		m.fs, m.dir = volume()
		c.nodes = append(c.nodes, m)
		c.wire.byAddr[m.addr] = m
		c.all.members = append(c.all.members, model.Member{ID: m.id, Addr: m.addr, Status: model.MemberAlive})
		c.start(m)
	}
	return c
}

// simulated volumes spare a test that commits much the time of real syncs.
func simulated() (disk.FS, string) { return disktest.NewSim(1), "/data" }

func (c *cluster) start(m *member) {
	clk := counting{clock.Real(), &c.wire.timers}
	peers := peer.NewClient(peer.Options{RPC: &caller{c.wire, m}, Self: m.id, Clock: clk, Logger: c.log})
	m.metrics = prometheus.NewRegistry()
	b, err := broker.Open(broker.Options{
		FS: m.fs, DataDir: m.dir, Node: m.id, Topics: m.replica, Clock: clk, Logger: c.log,
		CaughtUp: m.replica.CaughtUp, Notifier: peers, Registry: m.metrics,
	})
	if err != nil {
		c.t.Fatal(err)
	}
	r := New(Options{
		Table: NewTable(m.id, m.replica), Local: b, Peers: peers, MaxWait: 30 * time.Second, Clock: clk, Logger: c.log,
	})
	ops := served{}
	server := peer.Server{RPC: ops}
	server.ServeQueue(r.Inbound())
	server.ServeQueueManager(b)
	server.ServeLeases(r.Inbound().AwaitLeases)
	server.ServeTokens(r.Inbound())
	server.ServeStats(r.Inbound(), b)
	c.wire.mu.Lock()
	m.broker, m.router, m.serves, m.down = b, r, ops, false
	c.wire.mu.Unlock()
}

func (c *cluster) stop(m *member) {
	c.wire.mu.Lock()
	m.down = true
	c.wire.mu.Unlock()
	m.router.Close()
	if err := m.broker.Close(); err != nil {
		c.t.Error(err)
	}
}

func (c *cluster) close() {
	for _, m := range c.nodes {
		if !m.down {
			c.stop(m)
		}
	}
}

// create makes a topic, or moves its partitions, or with no owner deletes it.
func (c *cluster) create(name string, owners ...string) {
	c.createWithLease(name, 30*time.Second, owners...)
}

func (c *cluster) createWithLease(name string, lease time.Duration, owners ...string) {
	c.all.mu.Lock()
	v := &model.TopicView{Owners: owners, Topic: model.Topic{
		Name: name, ID: model.NewIncarnation(), Partitions: len(owners),
		VisibilityTimeoutMS: lease.Milliseconds(), MaxInFlight: 1024, MaxAckedAhead: 1024,
	}}
	if old := c.all.views[name]; old != nil {
		v.ID = old.ID
	}
	if c.all.views[name] = v; len(owners) == 0 {
		delete(c.all.views, name)
		v = nil
	}
	c.all.mu.Unlock()
	c.all.version[catalog.DomainTopics].Add(1)
	for _, m := range c.nodes {
		m.broker.TopicChanged(name, v)
		if m.router != nil {
			m.router.TopicChanged(name, v)
		}
	}
}

// edit changes the record of a member.
func (c *cluster) edit(id string, f func(*model.Member)) {
	c.all.mu.Lock()
	next := slices.Clone(c.all.members)
	for i := range next {
		if next[i].ID == id {
			f(&next[i])
		}
	}
	c.all.members = next
	c.all.mu.Unlock()
	c.all.version[catalog.DomainMembers].Add(1)
}

func (c *cluster) mark(id string, s model.MemberStatus) {
	c.edit(id, func(m *model.Member) { m.Status = s })
}

// fault sets what happens on a way, 0 for nothing. way is "from>to" or "from>to op".
func (c *cluster) fault(way string, f fault) {
	c.wire.mu.Lock()
	defer c.wire.mu.Unlock()
	c.wire.faults[way] = f
}

// calls is how many requests of an op were sent since the last reset, or "op to".
func (c *cluster) calls(op string) int {
	c.wire.mu.Lock()
	defer c.wire.mu.Unlock()
	return c.wire.calls[op]
}

func (c *cluster) reset() {
	c.wire.mu.Lock()
	defer c.wire.mu.Unlock()
	clear(c.wire.calls)
}

func (c *cluster) commit(node int, topic string, p int, payloads ...string) {
	c.t.Helper()
	var rs []model.Record
	for _, s := range payloads {
		rs = append(rs, model.Record{Content: model.Content{Payload: []byte(s)}})
	}
	if _, err := c.nodes[node].broker.Commit(context.Background(), topic, p, rs); err != nil {
		c.t.Errorf("commit at n%d: %v", node, err)
	}
}

// answer is what a consume answered, and when.
type answer struct {
	got  []model.Delivery
	err  error
	took time.Duration
}

func (a answer) String() string {
	var s []string
	for _, d := range a.got {
		s = append(s, string(d.Payload))
	}
	return fmt.Sprintf("[%s] err %v after %s", strings.Join(s, " "), a.err, a.took)
}

func (c *cluster) consume(ctx context.Context, node int, req model.ConsumeRequest) answer {
	if req.Max == 0 {
		req.Max = 1
	}
	began := time.Now()
	got, err := c.nodes[node].router.Consume(ctx, req)
	return answer{got, err, time.Since(began)}
}

// any asks for one record of any partition of t.
func (c *cluster) any(node int, wait time.Duration) answer {
	return c.consume(c.t.Context(), node, model.ConsumeRequest{Topic: "t", Partition: -1, Wait: wait})
}

// poll is consume in the background.
func (c *cluster) poll(ctx context.Context, node int, req model.ConsumeRequest) <-chan answer {
	out := make(chan answer, 1)
	go func() { out <- c.consume(ctx, node, req) }()
	return out
}

func (c *cluster) pollAny(node int, wait time.Duration) <-chan answer {
	return c.poll(c.t.Context(), node, model.ConsumeRequest{Topic: "t", Partition: -1, Wait: wait})
}

// pause lets d pass. It makes no timer that is already due: goroutines of one synctest bubble that
// receive from such timers at the same time crash the race detector of Go 1.26.
func pause(d time.Duration) {
	if d > 0 {
		<-time.After(d)
	}
}

// caller is one node's way to the others: a peer.Caller.
type caller struct {
	wire *wire
	from *member
}

// Call has the node behind addr serve a request, as the wire allows.
func (c *caller) Call(ctx context.Context, addr string, op noderpc.Op, body []byte) (noderpc.Response, error) {
	w, name := c.wire, nameOf(op, body)
	w.mu.Lock()
	to := w.byAddr[addr]
	w.calls[name]++
	w.calls[name+" "+to.id]++
	way := c.from.id + ">" + to.id
	does := max(w.faults[way], w.faults[way+" "+name])
	took := w.took
	w.mu.Unlock()
	var err error
	if does != swallows {
		err = travel(ctx, took())
	}
	w.mu.Lock()
	if to.down && does != swallows {
		does = refuses
	}
	serve := to.serves[op]
	w.mu.Unlock()
	switch {
	case does == refuses:
		return noderpc.Response{}, fmt.Errorf("%w: %s", peer.ErrUnreached, addr)
	case does == stopping:
		return noderpc.Response{}, fmt.Errorf("%w: %w", peer.ErrUnreached, peer.ErrNotAccepting)
	case does == swallows:
		<-ctx.Done()
		return noderpc.Response{}, ctx.Err()
	case does == tokenless && name == "tokens":
		return noderpc.Response{Status: 400, Body: []byte(peer.ErrUnsupported.Error())}, nil
	case err != nil:
		return noderpc.Response{}, err
	}
	res := serve(ctx, body)
	if does == forgets {
		<-ctx.Done()
	}
	if err := travel(ctx, took()); err != nil {
		if res.Undelivered != nil {
			res.Undelivered()
		}
		return noderpc.Response{}, err
	}
	if c.from.arrived != nil {
		c.from.arrived()
	}
	return res, nil
}

// nameOf is what tests call a request.
func nameOf(op noderpc.Op, body []byte) string {
	switch op {
	case noderpc.OpConsume:
		d := noderpc.NewDecoder(body)
		_, _, offset, _ := d.Str(), d.I32(), d.I64(), d.U32()
		switch {
		case offset >= 0:
			return "read"
		case d.More() && d.Bool():
			return "claim"
		}
		return "consume"
	case noderpc.OpTokenRegister:
		return "tokens"
	case noderpc.OpTokenNotify:
		return "notify"
	case noderpc.OpAckBatch:
		return "batch"
	case noderpc.OpTopicPartitionStats:
		return "stats"
	}
	return op.String()
}

func travel(ctx context.Context, d time.Duration) error {
	if d > 0 {
		select {
		case <-time.After(d):
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// served are the operations of a node: a peer.Mux.
type served map[noderpc.Op]noderpc.Handler

func (s served) Handle(op noderpc.Op, h noderpc.Handler, _ func([]byte) noderpc.Gate) { s[op] = h }

func (s served) Logger() *slog.Logger { return telemetry.Discard() }

// jitter makes ways take from nothing to most.
func (c *cluster) jitter(seed uint64, most time.Duration) {
	rng := rand.New(rand.NewPCG(seed, 1))
	c.wire.mu.Lock()
	defer c.wire.mu.Unlock()
	var mu sync.Mutex
	c.wire.took = func() time.Duration {
		mu.Lock()
		defer mu.Unlock()
		return time.Duration(rng.Int64N(int64(most)))
	}
}
