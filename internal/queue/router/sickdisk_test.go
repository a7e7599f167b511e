package router

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/queue/broker"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// slowReads is a volume on which reads of one topic's segments take as long as the disk tries.
type slowReads struct {
	disk.FS
	armed atomic.Bool
	stuck atomic.Int64
	free  chan struct{}
}

type slowFile struct {
	disk.File
	s *slowReads
}

func (s *slowReads) Open(name string, flag int) (disk.File, error) {
	f, err := s.FS.Open(name, flag)
	if err == nil && strings.Contains(name, "/bad/") && strings.HasSuffix(name, ".log") {
		return slowFile{f, s}, nil
	}
	return f, err
}

func (f slowFile) ReadAt(p []byte, off int64) (int, error) {
	if f.s.armed.Load() {
		f.s.stuck.Add(1)
		<-f.s.free
	}
	return f.File.ReadAt(p, off)
}

// Reads of one topic hang at its owner, and consumes of it through another node fill the
// places for consumes. Acks of other topics go on.
func TestSlowReadsHoldUpNoAcks(t *testing.T) {
	all := &registryOfAll{views: map[string]*model.TopicView{}}
	n0 := startReal(t, all, "n0", model.LevelNewest)
	fs, dir := &slowReads{FS: disk.OS{}, free: make(chan struct{})}, t.TempDir()
	log, clk := telemetry.Discard(), clock.Real()
	rep := &replica{registryOfAll: all}
	open := func(peers broker.Notifier) *broker.Broker {
		b, err := broker.Open(broker.Options{FS: fs, DataDir: dir, Node: "n1", Topics: rep, Clock: clk, Logger: log, Notifier: peers})
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	b := open(nil)
	c := &cluster{t: t, all: all, nodes: []*member{{id: "n0", broker: n0.broker, router: n0.router}, {id: "n1", broker: b}}}
	c.create("bad", "n1")
	c.create("good", "n1")
	for range 150 {
		c.commit(1, "bad", 0, "x")
	}
	c.commit(1, "good", 0, "a")
	b.Close() // so that nothing is in memory

	server, err := noderpc.Listen(noderpc.ServerOptions{Addr: "127.0.0.1:0", Clock: clk, Logger: log})
	if err != nil {
		t.Fatal(err)
	}
	main, err := noderpc.NewClient(noderpc.ClientOptions{Name: "main", Clock: clk, Logger: log})
	if err != nil {
		t.Fatal(err)
	}
	peers := peer.NewClient(peer.Options{RPC: main, Level: model.LevelNewest, Self: "n1", Clock: clk, Logger: log})
	b = open(peers)
	r := New(Options{Table: NewTable("n1", rep), Local: b, Peers: peers, MaxWait: 30 * time.Second, Clock: clk, Logger: log})
	peer.Server{RPC: server}.ServeQueue(r.Inbound())
	peer.Server{RPC: server}.ServeTokens(r.Inbound())
	server.Ready()
	all.mu.Lock()
	all.members = append(all.members, model.Member{ID: "n1", Addr: server.Addr(), Status: model.MemberAlive})
	all.mu.Unlock()
	all.version[catalog.DomainMembers].Add(1)
	t.Cleanup(func() { b.ReleaseWaiters(); server.Close(); r.Close(); b.Close(); main.Close() })

	got, err := n0.router.Consume(t.Context(), model.ConsumeRequest{Topic: "good", Partition: -1, Max: 1, Wait: 5 * time.Second})
	if err != nil || len(got) != 1 {
		t.Fatal(got, err)
	}
	fs.armed.Store(true)
	var polls sync.WaitGroup
	for range 100 {
		polls.Go(func() {
			_, _ = n0.router.Consume(context.Background(), model.ConsumeRequest{Topic: "bad", Partition: -1, Max: 1})
		})
	}
	polls.Wait() // all of them gave up, after half a second
	if err = n0.router.Settle(t.Context(), "good", model.Settlement{Handle: got[0].Handle, Op: model.Ack}); err != nil {
		t.Errorf("an ack of another topic, while %d reads hang: %v", fs.stuck.Load(), err)
	}
	close(fs.free)
}
