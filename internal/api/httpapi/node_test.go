package httpapi

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/crypto/bcrypt"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/config"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/schema"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/controller"
	"github.com/narad-mq/narad/internal/cluster/metastore"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/queue/broker"
	"github.com/narad-mq/narad/internal/queue/fanout"
	"github.com/narad-mq/narad/internal/queue/ingress"
	"github.com/narad-mq/narad/internal/queue/replica"
	"github.com/narad-mq/narad/internal/queue/router"
	"github.com/narad-mq/narad/internal/service/admin"
	"github.com/narad-mq/narad/internal/service/queue"
	"github.com/narad-mq/narad/internal/service/topics"
	"github.com/narad-mq/narad/internal/storage/commitlog"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// node is a server over the real parts of a node, on a directory of its own.
type node struct {
	consuming atomic.Int32 // consumes that are admitted and in the router

	*server
	dir    string
	store  *metastore.Store
	broker *broker.Broker
	fanout *fanout.Engine
	router *router.Router
	duties *controller.Controller
	be     parts
	stops  []func()
}

// close stops the node, the last part first. Idempotent.
func (n *node) close() {
	for len(n.stops) > 0 {
		last := len(n.stops) - 1
		n.stops[last]()
		n.stops = n.stops[:last]
	}
}

const nodeName = "n1"

// newNode starts a node; edit changes its HTTP settings.
func newNode(t testing.TB, edit func(*config.HTTP)) *node {
	t.Helper()
	return openNode(t, t.TempDir(), edit)
}

func openNode(t testing.TB, dir string, edit func(*config.HTTP)) *node {
	t.Helper()
	return openNodeWith(t, dir, edit, false)
}

func openNodeWith(t testing.TB, dir string, edit func(*config.HTTP), secured bool) *node {
	t.Helper()
	n := &node{dir: dir}
	t.Cleanup(n.close)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	log, reg := telemetry.Discard(), prometheus.NewRegistry()
	store, err := metastore.Open(t.Context(), metastore.Options{
		Dir: filepath.Join(dir, "metastore"), NodeID: nodeName, BindAddr: "127.0.0.1:0", Clock: clock.Real(), Logger: log,
	})
	must(err)
	n.stops = append(n.stops, func() { _ = store.Close() })
	ready, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	must(store.WaitReady(ready))
	copies := replica.New(replica.Options{
		Self: model.Volume{Node: nodeName}, FS: disk.OS{}, Metadata: alone{store}, Sender: alone{}, InTouch: store.IsLeader, Clock: clock.Real(), Logger: log,
	})
	n.stops = append(n.stops, func() { _ = copies.Close() })
	b, err := broker.Open(broker.Options{
		FS: disk.OS{}, DataDir: dir, Node: nodeName, Topics: store, Replicas: copies, Clock: clock.Real(), Logger: log,
	})
	must(err)
	n.stops = append(n.stops, func() { _ = b.Close() })
	n.stops = append(n.stops, store.Subscribe(b.TopicChanged))
	n.router = router.New(router.Options{
		Table: router.NewTable(nodeName, store), Local: b, Clock: clock.Real(), Logger: log,
	})
	n.stops = append(n.stops, func() { _ = n.router.Close() })
	schemas := topics.NewSchemas(store, schema.NewValidator(2, clock.Real(), reg))
	n.stops = append(n.stops, store.Subscribe(schemas.TopicChanged))
	in, err := ingress.Open(ingress.Options{
		Schemas: schemas, Registry: reg,
		FS: disk.OS{}, Dir: filepath.Join(dir, "ingress", "produce"), Node: nodeName, Clock: clock.Real(), Logger: log,
		Directory: store, Placement: n.router, Confirmer: store, SegmentBytes: 4 << 20,
	})
	must(err)
	n.stops = append(n.stops, func() { _ = in.Close() })
	n.store, n.broker = store, b
	n.fanout, err = fanout.Open(fanout.Options{
		FS: disk.OS{}, DataDir: dir, Node: nodeName, Replica: store, Leader: store, Parents: b,
		Placement: n.router, Clock: clock.Real(), Logger: log,
	})
	must(err)
	n.stops = append(n.stops, func() { _ = n.fanout.Close() })
	auth := access.New(access.Options{Users: store, Clock: clock.Real(), Logger: log, Cost: bcrypt.MinCost})
	n.stops = append(n.stops, func() { _ = auth.Close() })
	var callers access.Reader
	if secured {
		callers = store
	}
	n.server = serveWith(t, edit, secured)
	n.reg.MustRegister(reg)
	n.stops = append(n.stops, n.server.stop)
	n.duties = controller.New(controller.Options{Store: store, Self: nodeName, Clock: clock.Real(), Logger: log})
	n.stops = append(n.stops, func() { _ = n.duties.Close() })
	n.duties.Start()
	manager := topics.New(topics.Options{
		Store: store, Placer: n.duties, Users: callers, Tails: n.router, Node: nodeName, Clock: clock.Real(), Logger: log,
		OnDeleted: func(string, model.Incarnation) {},
		Defaults:  config.Default().Topic,
	})
	n.be = parts{Backends{Auth: auth, Health: store}, admin.Options{
		Directory: store, Schemas: store, Topics: manager, Links: manager, Children: n.fanout, Stats: n.router,
		Users: store, Passwords: auth, Sessions: auth, Members: store,
	}}
	n.be.Queue = queue.New(queue.Options{
		Config: n.cfg, Directory: store, Ingress: in, Router: countedConsumes{n.router, &n.consuming}, Clock: clock.Real(), Logger: n.api.log,
	})
	n.open(n.be)
	n.stops = append(n.stops, func() { b.ReleaseWaiters(); n.router.ReleaseWaiters() })
	return n
}

type countedConsumes struct {
	*router.Router
	running *atomic.Int32
}

func (r countedConsumes) Consume(ctx context.Context, req model.ConsumeRequest) ([]model.Delivery, error) {
	r.running.Add(1)
	defer r.running.Add(-1)
	return r.Router.Consume(ctx, req)
}

// create makes a topic with 3 partitions.
func (n *node) create(t testing.TB, name string) {
	t.Helper()
	n.do(t, "POST", "/v1/topics", fmt.Sprintf(`{"name":%q}`, name)).expect(t, 201, name)
}

// message is a delivery as a client reads it.
type message struct {
	Topic           string          `json:"topic"`
	Partition       int             `json:"partition"`
	Offset          int64           `json:"offset"`
	Key             *string         `json:"key"`
	KeyEncoding     string          `json:"key_encoding"`
	Payload         json.RawMessage `json:"payload"`
	PayloadEncoding string          `json:"payload_encoding"`
	Timestamp       int64           `json:"timestamp"`
	Handle          string          `json:"receipt_handle"`
	Count           int             `json:"delivery_count"`
}

// take consumes one message, waiting for it.
func (n *node) take(t testing.TB, topic, query string) message {
	t.Helper()
	a := n.do(t, "GET", "/v1/topics/"+topic+"/consume?wait=10s&"+query, "")
	a.expect(t, 200, "{")
	var m message
	if err := json.Unmarshal([]byte(a.body), &m); err != nil || !strings.HasSuffix(a.body, "}\n") {
		t.Fatalf("%q: %v", a.body, err)
	}
	return m
}

// settle acks, extends ("true") or nacks ("0") a handle.
func (n *node) settle(t testing.TB, topic, handle, extend string) answer {
	t.Helper()
	q := url.Values{"receipt_handle": {handle}}
	if extend != "" {
		q.Set("extend", extend)
	}
	return n.do(t, "POST", "/v1/topics/"+topic+"/ack?"+q.Encode(), "")
}

// corruptLogs flips a bit in the first quarter of every partition log of a topic.
func (n *node) corruptLogs(t testing.TB, topic string) {
	t.Helper()
	logs, err := filepath.Glob(filepath.Join(n.dir, "topics", topic, "*", "*.log"))
	if err != nil || len(logs) == 0 {
		t.Fatalf("no logs of %s: %v", topic, err)
	}
	for _, name := range logs {
		b, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		if len(b) > 0 {
			b[len(b)/4] ^= 1
			if err := os.WriteFile(name, b, 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// alone is where other members are on record, and none is there: no copy is reached, and the
// records of copies change only by the test.
type alone struct{ *metastore.Store }

func (alone) ChangeReplicas(context.Context, []catalog.ReplicaChange) error { return peer.ErrUnreached }

func (alone) Replicate(context.Context, string, []peer.AppendRequest) ([]peer.AppendResponse, error) {
	return nil, peer.ErrUnreached
}

func (alone) ReadReplica(context.Context, string, peer.ReplicaRead) (commitlog.Chunk, error) {
	return commitlog.Chunk{}, peer.ErrUnreached
}
