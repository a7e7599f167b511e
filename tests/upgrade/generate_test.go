package upgrade

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

var generate = flag.String("generate", "", "write the fixtures of this commit to testdata")

// The addresses of the cluster's nodes are stored in the fixture. Nothing else uses them.
const (
	fixtureSubnet = "127.24.0"
	fixturePort   = 27942
)

// TestGenerate writes fixtures; see the package comment.
func TestGenerate(t *testing.T) {
	if *generate == "" {
		t.Skip("writes new fixtures: -generate COMMIT runs it")
	}
	binary, out := testutil.ReleaseBinary(t, *generate), filepath.Join("testdata", *generate)
	check(t, os.Mkdir(out, 0o755))

	dir, backupDir := t.TempDir(), t.TempDir()
	node := newNode(t, dir)
	root, m := populate(t, node, binary)
	archive, err := root.Backup(t.Context())
	check(t, err)
	content, err := io.ReadAll(archive)
	check(t, err)
	check(t, archive.Close())
	check(t, os.WriteFile(filepath.Join(backupDir, backupFile), content, 0o600))
	pack(t, filepath.Join(out, "backup.tar.zst"), backupDir, m)
	m = killWithPendingMessages(t, node[0], root, m)
	pack(t, filepath.Join(out, "node.tar.zst"), dir, m)

	dir = t.TempDir()
	cluster := newCluster(t, dir, fixtureSubnet, fixturePort)
	_, m = populate(t, cluster, binary)
	for _, n := range cluster {
		check(t, n.Signal(syscall.SIGKILL))
	}
	for _, n := range cluster {
		n.Kill()
	}
	pack(t, filepath.Join(out, "cluster.tar.zst"), dir, m)
}

// populate starts a deployment and fills it. A graceful restart in the middle puts the acks on
// disk and turns compression on, so the logs hold both codecs.
func populate(t *testing.T, d deployment, binary string) (*client.Client, manifest) {
	for _, n := range d {
		n.Binary = binary
		n.Env = append(n.Env, "NARAD_ADMIN_PASSWORD="+passwords[rootUser], fmt.Sprint("NARAD_TOPIC_DEFAULT_REPLICAS=", len(d)),
			"NARAD_CLUSTER_RAFT_SNAPSHOT_THRESHOLD=4", "NARAD_CLUSTER_RAFT_SNAPSHOT_INTERVAL=1s", "NARAD_CLUSTER_RAFT_TRAILING_LOGS=4")
	}
	root := d.start(t)
	createUsersAndTopics(t, d, root)
	keys := map[string]string{} // idempotency keys by payload
	produce(t, root, 0, keys)
	createTopic(t, root, client.CreateTopic{Name: "orders-late", Parent: "orders"})
	awaitCopies(t, root, "orders")
	acked := ackWithGaps(t, root)
	for _, n := range d {
		testutil.Eventually(t, patience, func() bool {
			found, _ := filepath.Glob(filepath.Join(n.Dir, "metastore", "snapshots", "*", "meta.json"))
			return len(found) > 0
		}, "a Raft snapshot on "+n.ID)
	}
	d.stop(t)

	config := filepath.Join(t.TempDir(), "narad.json")
	check(t, os.WriteFile(config, []byte(`{"storage": {"codec": "zstd"}}`), 0o600))
	for _, n := range d {
		n.Wrap = []string{"sh", "-c", `exec "$@" --config "$0"`, config}
	}
	root = d.start(t)
	produce(t, root, 1, keys)
	awaitCopies(t, root, "orders")
	m := describe(t, root)
	for i := range m.Messages {
		s := &m.Messages[i]
		s.Acked = acked[s.String()]
		if s.Topic == "orders" {
			s.IdempotencyKey = keys[string(s.Payload)]
		}
	}
	return root, m
}

func createTopic(t *testing.T, c *client.Client, in client.CreateTopic) {
	t.Helper()
	in.Retention = client.Forever
	_, err := c.CreateTopic(t.Context(), in)
	check(t, err)
}

func createUsersAndTopics(t *testing.T, d deployment, root *client.Client) {
	for user, grants := range map[string][]client.Grant{
		"alice": {{Action: client.ActionProduce, Patterns: []string{"orders"}}, {Action: client.ActionCreate, Patterns: []string{"invoice*"}}},
		"bob":   {{Action: client.ActionConsume, Patterns: []string{"orders*", "invoices"}}},
	} {
		_, err := root.CreateUser(t.Context(), user, passwords[user], grants...)
		check(t, err)
	}
	createTopic(t, root, client.CreateTopic{Name: "orders", Partitions: 3, MaxInFlight: 500, MaxAckedAhead: 700})
	createTopic(t, root, client.CreateTopic{Name: "orders-audit", Partitions: 4, Parent: "orders"})
	const schema = `{"type":"object","required":["total"],"properties":{"total":{"type":%s}}}`
	createTopic(t, d.client("alice"), client.CreateTopic{Name: "invoices", Schema: json.RawMessage(fmt.Sprintf(schema, `"integer"`))})
	_, err := root.SetSchema(t.Context(), "invoices", json.RawMessage(fmt.Sprintf(schema, `"number"`)))
	check(t, err)
	awaitInSync(t, root)
}

// produce commits one round of messages and notes their idempotency keys.
func produce(t *testing.T, root *client.Client, round int, keys map[string]string) {
	const perRound = 24
	var orders, invoices []client.Message
	for i := round * perRound; i < (round+1)*perRound; i++ {
		var m client.Message
		switch i % 3 {
		case 0:
			m.Payload = fmt.Appendf(nil, `{"order": %d, "note": "grüße"}`, i)
		case 1:
			m.Payload = []byte{0, 0xff, 0xfe, '\n', byte(i)}
		case 2:
			m.Payload = bytes.Repeat(fmt.Appendf(nil, "order %d compresses well; ", i), 40)
		}
		switch i % 4 {
		case 0:
			m.Key = fmt.Append(nil, "customer-", i%5)
		case 1:
			m.Key = []byte{0xff, 0, byte(i)}
		}
		if i%5 < 2 {
			m.IdempotencyKey = fmt.Sprint("order-", i)
			keys[string(m.Payload)] = m.IdempotencyKey
		}
		orders = append(orders, m)
		if i%4 == 0 {
			invoices = append(invoices, client.Message{Key: fmt.Append(nil, i), Payload: fmt.Appendf(nil, `{"total":%d}`, i)})
		}
	}
	for _, m := range orders[:perRound/2] {
		_, err := root.ProduceCommitted(t.Context(), "orders", m)
		check(t, err)
	}
	for topic, batch := range map[string][]client.Message{"orders": orders[perRound/2:], "invoices": invoices} {
		_, err := root.ProduceBatchCommitted(t.Context(), topic, batch)
		check(t, err)
	}
}

// ackWithGaps consumes everything and acks all but every third message of each partition.
func ackWithGaps(t *testing.T, root *client.Client) (acked map[string]bool) {
	acked = map[string]bool{}
	left := map[string]int{}
	for _, m := range describe(t, root).Messages {
		left[m.Topic]++
	}
	for topic, n := range left {
		var held []string
		for n > 0 {
			ds, err := root.Receive(t.Context(), topic, client.ReceiveOptions{Max: client.ReceiveMax, Wait: client.DefaultWait})
			check(t, err)
			n -= len(ds)
			for _, d := range ds {
				if d.Offset%3 == 1 {
					held = append(held, d.Handle)
					continue
				}
				check(t, root.Ack(t.Context(), topic, d.Handle))
				acked[stored(d).String()] = true
			}
		}
		for _, handle := range held {
			check(t, root.Nack(t.Context(), topic, handle))
		}
	}
	return acked
}

// killWithPendingMessages leaves messages in the WAL and the cursor of a child behind. A plain file
// in the place of a topic's directory makes every commit to the topic fail until the node is dead.
func killWithPendingMessages(t *testing.T, n *testutil.Node, root *client.Client, m manifest) manifest {
	blocked := []client.CreateTopic{{Name: "queued"}, {Name: "orders-behind", Parent: "orders"}}
	m.Pending = map[string][]string{}
	for _, in := range blocked {
		check(t, os.WriteFile(filepath.Join(n.Dir, "topics", in.Name), nil, 0o600))
		createTopic(t, root, in)
	}
	for i := range 6 {
		queued := client.Message{Key: fmt.Append(nil, "key-", i), Payload: fmt.Append(nil, "only in the WAL ", i)}
		check(t, root.Produce(t.Context(), "queued", queued))
		copied := client.Message{Payload: fmt.Append(nil, "not copied yet ", i)}
		_, err := root.ProduceCommitted(t.Context(), "orders", copied)
		check(t, err)
		m.Pending["queued"] = append(m.Pending["queued"], string(queued.Payload))
		for _, topic := range []string{"orders", "orders-behind", "orders-audit", "orders-late"} {
			m.Pending[topic] = append(m.Pending[topic], string(copied.Payload))
		}
	}
	m.Topics, m.Schemas = describeTopics(t, root)
	n.Kill()
	for _, in := range blocked {
		path := filepath.Join(n.Dir, "topics", in.Name)
		if info, err := os.Stat(path); err != nil || info.IsDir() {
			t.Fatalf("commits to %s were not blocked: %v", in.Name, err)
		}
		check(t, os.Remove(path))
	}
	return m
}
