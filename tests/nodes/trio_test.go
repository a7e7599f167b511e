package nodes

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/metastore"
	"github.com/narad-mq/narad/internal/queue/broker"
	"github.com/narad-mq/narad/internal/storage/commitlog"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// settleMax bounds every wait of the staged tests.
const settleMax = 30 * time.Second

// trio is three metastores over real Raft. The staged tests look at the last of them:
// its metastore is put back to what it was some time ago, as by a snapshot restored after a
// crash, while its other files are of today.
type trio struct {
	t     *testing.T
	dirs  [3]string
	mu    sync.Mutex // guards what follows
	store [3]*metastore.Store
}

// subject is the node the staged tests are about.
const subject = 2

func newTrio(t *testing.T) *trio {
	c := &trio{t: t}
	for i := range c.dirs {
		c.dirs[i] = t.TempDir()
	}
	for i := range c.dirs {
		c.start(i)
	}
	for i := range c.dirs {
		s := c.running(i)
		testutil.Eventually(t, settleMax, func() bool { _, err := c.propose(s.Report()); return err == nil }, nodeID(i)+" registers")
	}
	c.current(subject)
	return c
}

func nodeID(i int) string { return fmt.Sprintf("n%d", i) }

func raftAddr(i int) string { return nodeID(i) + ":7943" }

func (c *trio) running(i int) *metastore.Store {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.store[i]
}

func (c *trio) start(i int) *metastore.Store {
	c.t.Helper()
	var servers []metastore.Server
	for j := range c.dirs {
		servers = append(servers, metastore.Server{ID: nodeID(j), Addr: raftAddr(j), Voter: true})
	}
	s, err := metastore.Open(c.t.Context(), metastore.Options{
		Dir: filepath.Join(c.dirs[i], "metastore"), NodeID: nodeID(i), BindAddr: "127.0.0.1:0", Advertise: raftAddr(i), APIAddr: nodeID(i) + ":7942",
		Initial: servers, Reader: c, Dial: c.dial, Clock: clock.Real(), Logger: telemetry.Discard(), TrailingLogs: 10240,
		Tune: func(conf *raft.Config) {
			conf.HeartbeatTimeout, conf.ElectionTimeout, conf.LeaderLeaseTimeout = 300*time.Millisecond, 300*time.Millisecond, 300*time.Millisecond
			conf.CommitTimeout = 10 * time.Millisecond
		},
	})
	must(c.t, err)
	must(c.t, s.Found()) // all three begin with empty volumes
	c.t.Cleanup(func() { s.Close() })
	c.mu.Lock()
	defer c.mu.Unlock()
	c.store[i] = s
	return s
}

func (c *trio) stop(i int) {
	c.t.Helper()
	c.mu.Lock()
	s := c.store[i]
	c.store[i] = nil
	c.mu.Unlock()
	must(c.t, s.Close())
}

// alone starts the subject with nobody to talk to.
func (c *trio) alone() *metastore.Store {
	c.stop(0)
	c.stop(1)
	return c.start(subject)
}

// reunite starts the others and waits until the subject is current.
func (c *trio) reunite() {
	c.start(0)
	c.start(1)
	c.current(subject)
}

func (c *trio) current(i int) {
	c.t.Helper()
	s := c.running(i)
	testutil.Eventually(c.t, settleMax, func() bool { return s.CaughtUp() && s.AppliedCaughtUp() == nil }, nodeID(i)+" is current")
}

// do commits a change, wherever the leader is, and waits until the subject shows it.
func (c *trio) do(cmd catalog.Command) {
	c.t.Helper()
	var done uint64
	unknown := false // an attempt may have been carried out
	testutil.Eventually(c.t, settleMax, func() (ok bool) {
		var err error
		done, err = c.propose(cmd)
		if unknown && (errors.Is(err, model.ErrTopicExists) || errors.Is(err, model.ErrTopicNotFound)) {
			return true
		}
		unknown = unknown || errors.Is(err, model.ErrOutcomeUnknown)
		if err != nil && !errors.Is(err, model.ErrUnavailable) {
			c.t.Fatalf("%s: %v", catalog.TypeOf(cmd), err)
		}
		return err == nil
	}, catalog.TypeOf(cmd).String())
	if s := c.running(subject); s != nil {
		testutil.Eventually(c.t, settleMax, func() bool { return s.Reach(c.t.Context(), done) }, "the subject applies it")
	}
}

func (c *trio) create(name string, id model.Incarnation, owner string) {
	c.t.Helper()
	c.do(catalog.CreateTopic{Topic: model.Topic{
		Name: name, ID: id, Partitions: model.PartitionsMin, VisibilityTimeoutMS: 30_000, MaxInFlight: 100, MaxAckedAhead: 100,
	}, Owners: repeat(owner, model.PartitionsMin)})
}

func repeat(s string, n int) (out []string) {
	for range n {
		out = append(out, s)
	}
	return out
}

// saved is a copy of the subject's metastore as it is now.
func (c *trio) saved() string {
	c.t.Helper()
	c.stop(subject)
	copyTo := filepath.Join(c.t.TempDir(), "metastore")
	must(c.t, os.CopyFS(copyTo, os.DirFS(filepath.Join(c.dirs[subject], "metastore"))))
	c.start(subject)
	c.current(subject)
	return copyTo
}

// restore puts the subject's metastore back to what was saved; the subject is stopped.
func (c *trio) restore(from string) {
	c.t.Helper()
	dir := filepath.Join(c.dirs[subject], "metastore")
	must(c.t, os.RemoveAll(dir))
	must(c.t, os.CopyFS(dir, os.DirFS(from)))
}

func (c *trio) dial(addr string, timeout time.Duration) (net.Conn, error) {
	for i := range c.dirs {
		if s := c.running(i); raftAddr(i) == addr && s != nil {
			return net.DialTimeout("tcp", s.Listening(), timeout)
		}
	}
	return nil, fmt.Errorf("%s is down", addr)
}

// reach is a node's store as the others reach it; metastore.LeaderReader follows.
func (c *trio) reach(id string) (*metastore.Store, error) {
	for i := range c.dirs {
		if s := c.running(i); nodeID(i) == id && s != nil {
			return s, nil
		}
	}
	return nil, fmt.Errorf("%w: %s is down", model.ErrUnavailable, id)
}

func (c *trio) Topic(ctx context.Context, leader, name string) (model.Topic, bool, error) {
	s, err := c.reach(leader)
	if err != nil {
		return model.Topic{}, false, err
	}
	return s.LeaderTopic(ctx, name)
}

// propose commits a change on whichever node leads, and returns the index up to which that one
// then shows changes.
func (c *trio) propose(cmd catalog.Command) (index uint64, err error) {
	for i := range c.dirs {
		if s := c.running(i); s != nil && s.IsLeader() {
			err := s.Propose(c.t.Context(), cmd)
			return s.Index(), err
		}
	}
	return 0, model.ErrUnavailable
}

// open starts a broker on the subject's files, over its present replica.
func (c *trio) open() *broker.Broker {
	c.t.Helper()
	s := c.running(subject)
	b, err := broker.Open(broker.Options{
		FS: disk.OS{}, DataDir: filepath.ToSlash(c.dirs[subject]), Node: nodeID(subject), Topics: s, Clock: clock.Real(),
		Logger: slog.New(slog.DiscardHandler), CaughtUp: s.CaughtUp,
	})
	must(c.t, err)
	c.t.Cleanup(func() { _ = b.Close() })
	return b
}

// commitTo stores records in partition 0.
func commitTo(t *testing.T, b *broker.Broker, topic string, id model.Incarnation, payloads ...string) {
	t.Helper()
	var recs []model.Record
	for _, p := range payloads {
		recs = append(recs, model.Record{Content: model.Content{Payload: []byte(p)}, Incarnation: id})
	}
	_, err := b.Commit(t.Context(), topic, 0, recs)
	must(t, err)
}

// held is what partition 0 holds.
func held(t *testing.T, b *broker.Broker, topic string, id model.Incarnation) (payloads []string) {
	t.Helper()
	s, err := b.Slab(topic, id, 0, nil, 0, commitlog.SlabLimit{MaxRecords: 1000, MaxBytes: 1 << 20})
	must(t, err)
	for _, r := range s.Records {
		payloads = append(payloads, string(r.Payload))
	}
	return payloads
}

// topicDirs are the directories of the subject's topics.
func (c *trio) topicDirs() (names []string) {
	c.t.Helper()
	entries, err := os.ReadDir(path.Join(filepath.ToSlash(c.dirs[subject]), "topics"))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		c.t.Fatal(err)
	}
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}
