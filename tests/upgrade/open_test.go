package upgrade

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/queue/lease"
	"github.com/narad-mq/narad/internal/queue/partition"
	"github.com/narad-mq/narad/internal/storage/commitlog"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/storage/position"
	"github.com/narad-mq/narad/internal/testing/clocktest"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// eachRelease runs a test on a fresh copy of one fixture of every release in testdata.
func eachRelease(t *testing.T, fixture string, test func(t *testing.T, dir string, want manifest)) {
	t.Parallel()
	releases, err := os.ReadDir("testdata")
	if err != nil || len(releases) == 0 {
		t.Fatalf("there are no fixtures: %v", err)
	}
	for _, release := range releases {
		t.Run(release.Name(), func(t *testing.T) {
			dir, want := unpack(t, filepath.Join("testdata", release.Name(), fixture))
			test(t, dir, want)
		})
	}
}

func TestUPG1AKilledNodeOfAReleaseOpens(t *testing.T) {
	eachRelease(t, "node.tar.zst", func(t *testing.T, dir string, want manifest) {
		verify(t, newNode(t, dir), want)
	})
}

func TestUPG1AKilledClusterOfAReleaseOpens(t *testing.T) {
	eachRelease(t, "cluster.tar.zst", func(t *testing.T, dir string, want manifest) {
		// Addresses and ports of this process alone, so that runs can overlap.
		pid := os.Getpid()
		verify(t, newCluster(t, dir, fmt.Sprint("127.25.", pid%256), 28000+2*(pid/256%1000)), want)
	})
}

func TestUPG2ABackupOfAReleaseRestores(t *testing.T) {
	eachRelease(t, "backup.tar.zst", func(t *testing.T, dir string, want manifest) {
		d := newNode(t, dir)
		restore := exec.Command(testutil.Binary(t), "restore", filepath.Join(dir, backupFile), "--node-id", d[0].ID, "--data-dir", d[0].Dir)
		if out, err := restore.CombinedOutput(); err != nil {
			t.Fatalf("restore: %v: %s", err, out)
		}
		verify(t, d, want)
	})
}

// verify starts today's binary on a fixture and looks for everything in its manifest.
func verify(t *testing.T, d deployment, want manifest) {
	root := d.start(t)
	verifyAccess(t, d, root)

	// One more message shows that the logs take appends and that each child continues at its cursor.
	const added = "produced after the upgrade"
	_, err := d.client("alice").ProduceCommitted(t.Context(), "orders", client.Message{Payload: []byte(added), IdempotencyKey: added})
	check(t, err)
	unplaced := map[string][]string{}
	for _, topic := range want.Topics {
		unplaced[topic.Name] = want.Pending[topic.Name]
		if topic.Name == "orders" || topic.Parent == "orders" {
			unplaced[topic.Name] = append(unplaced[topic.Name], added)
		}
		await(t, "the WAL to be dispatched to "+topic.Name, func() error {
			details, err := root.DescribeTopic(t.Context(), topic.Name)
			if err == nil && (details.Messages == nil || details.Messages.Pending > 0) {
				return fmt.Errorf("%+v", details.Messages)
			}
			return err
		})
	}
	awaitCopies(t, root, "orders")

	got := describe(t, root)
	for i := range got.Topics {
		got.Topics[i].RestoreID = ""
	}
	sameJSON(t, "topics", got.Topics, want.Topics)
	sameJSON(t, "schemas", got.Schemas, want.Schemas)
	sameJSON(t, "users", got.Users, want.Users)
	verifyDeliveries(t, root, want.Topics, verifyMessages(t, got.Messages, want.Messages, unplaced))
	orders := want.Topics[slices.IndexFunc(want.Topics, func(topic client.Topic) bool { return topic.Name == "orders" })]
	keyed := slices.DeleteFunc(want.Messages, func(m message) bool { return m.IdempotencyKey == "" })
	fresh, retries := retryElsewhere(t, root, orders, keyed)
	d.stop(t)
	for _, n := range d {
		verifyIdempotencyKeys(t, n.Dir, orders, keyed)
		verifyIdempotencyKeys(t, n.Dir, fresh, retries)
	}
}

// sameJSON compares by the fields of the Go client. A field that a later release adds needs a
// default here.
func sameJSON(t *testing.T, what string, got, want any) {
	t.Helper()
	g, err := json.Marshal(got)
	check(t, err)
	w, err := json.Marshal(want)
	check(t, err)
	if string(g) != string(w) {
		t.Errorf("%s:\n got %s\nwant %s", what, g, w)
	}
}

// verifyAccess checks that passwords, grants and the newest schema are enforced.
func verifyAccess(t *testing.T, d deployment, root *client.Client) {
	if err := d.client("bob").Produce(t.Context(), "orders", client.Message{Payload: []byte("1")}); !errors.Is(err, client.ErrForbidden) {
		t.Errorf("a produce without a grant: %v", err)
	}
	if _, err := d[0].Client(client.WithBasicAuth("bob", "wrong")).Users(t.Context()); !errors.Is(err, client.ErrUnauthenticated) {
		t.Errorf("a wrong password: %v", err)
	}
	if err := root.Produce(t.Context(), "invoices", client.Message{Payload: []byte(`{"total":"text"}`)}); !errors.Is(err, client.ErrBadRequest) {
		t.Errorf("a payload against the schema: %v", err)
	}
}

// verifyMessages checks that the logs hold the known messages unchanged, each unplaced payload
// once, and nothing else. It returns the messages that are not acked.
func verifyMessages(t *testing.T, got, known []message, unplaced map[string][]string) (unacked map[string]bool) {
	unacked = map[string]bool{}
	for _, m := range known {
		i := slices.IndexFunc(got, func(g message) bool { return g.String() == m.String() })
		if i < 0 {
			t.Fatalf("lost or changed: %s", m)
		}
		got = slices.Delete(got, i, i+1)
		if !m.Acked {
			unacked[m.String()] = true
		}
	}
	for topic, payloads := range unplaced {
		for _, payload := range payloads {
			i := slices.IndexFunc(got, func(g message) bool { return g.Topic == topic && string(g.Payload) == payload })
			if i < 0 {
				t.Fatalf("%q did not reach %s", payload, topic)
			}
			unacked[got[i].String()] = true
			got = slices.Delete(got, i, i+1)
		}
	}
	if len(got) > 0 {
		t.Fatalf("%d messages too many, such as %s", len(got), got[0])
	}
	return unacked
}

// verifyDeliveries checks that consumers get exactly the messages that are not acked.
func verifyDeliveries(t *testing.T, root *client.Client, topics []client.Topic, unacked map[string]bool) {
	delivered := map[string]bool{}
	await(t, "every message that is not acked to be delivered", func() error {
		n := 0
		for _, topic := range topics {
			ds, err := root.Receive(t.Context(), topic.Name, client.ReceiveOptions{Max: client.ReceiveMax})
			if err != nil {
				return err
			}
			n += len(ds)
			for _, d := range ds {
				m := stored(d).String()
				if !unacked[m] {
					t.Fatalf("delivered although it was acked: %s", m)
				}
				delivered[m] = true
			}
		}
		if n > 0 || len(delivered) < len(unacked) {
			return fmt.Errorf("%d of %d were delivered", len(delivered), len(unacked))
		}
		return nil
	})
}

// retryElsewhere produces messages with idempotency keys again, to a new topic like their own. The
// keys of a fixture have expired, so a retry cannot meet them. This shows what it would look for:
// it must go to the same partition, and verifyIdempotencyKeys must find it in the same way.
func retryElsewhere(t *testing.T, root *client.Client, like client.Topic, keyed []message) (fresh client.Topic, retries []message) {
	fresh, err := root.EnsureTopic(t.Context(), client.CreateTopic{Name: "retries", Partitions: like.Partitions, Replicas: like.Replicas})
	check(t, err)
	awaitInSync(t, root)
	for _, m := range keyed {
		now := time.Now().Unix()
		place, err := root.ProduceCommitted(t.Context(), fresh.Name, client.Message{Key: m.Key, Payload: m.Payload, IdempotencyKey: m.IdempotencyKey})
		check(t, err)
		if place.Partition != m.Partition {
			t.Errorf("a retry of %s goes to partition %d, but its key is in partition %d", m.IdempotencyKey, place.Partition, m.Partition)
		}
		m.Topic, m.Place, m.Time = fresh.Name, place, now
		retries = append(retries, m)
	}
	return fresh, retries
}

// verifyIdempotencyKeys looks each key up in a stopped node's partitions. Keys expire 10 minutes
// after their commit, so the partitions are opened with a clock that stands at that commit.
func verifyIdempotencyKeys(t *testing.T, dataDir string, topic client.Topic, keyed []message) {
	if len(keyed) == 0 {
		t.Fatal("the fixture has no idempotency keys")
	}
	for _, m := range keyed {
		got := findKeys(t, dataDir, model.Incarnation(topic.ID), m,
			model.KeyDedupID(m.IdempotencyKey, &model.Content{Key: m.Key, Payload: m.Payload}),
			model.KeyDedupID(m.IdempotencyKey, &model.Content{Key: m.Key, Payload: []byte("another payload")}),
			model.KeyDedupID("an unused key", &model.Content{Key: m.Key, Payload: m.Payload}))
		if want := []int64{m.Offset, model.KeyConflict, model.NotStored}; !slices.Equal(got, want) {
			t.Fatalf("idempotency key %s of %s on %s: a retry, a reuse and a new key found %v, want %v", m.IdempotencyKey, m.Topic, filepath.Base(dataDir), got, want)
		}
	}
}

// findKeys opens the partition of m at the time of m and looks the sources up.
func findKeys(t *testing.T, dataDir string, id model.Incarnation, m message, sources ...model.DedupID) []int64 {
	clk, log := clocktest.NewFake(time.Unix(m.Time+1, 0)), slog.New(slog.DiscardHandler)
	positions := position.NewCommitter(position.Options{FS: disk.OS{}, Clock: clk, Logger: log})
	defer positions.Close()
	p, err := partition.Open(partition.Options{
		Log: commitlog.Options{
			FS: disk.OS{}, Dir: filepath.Join(dataDir, "topics", m.Topic, fmt.Sprintf("p%05d", m.Partition)),
			Topic: m.Topic, Partition: m.Partition, Incarnation: id, Clock: clk, Logger: log,
			Metrics: commitlog.NewMetrics(nil), Cache: commitlog.NewCache(0, 0), Retention: func() time.Duration { return 0 },
		},
		Caps:      lease.Caps{MaxInFlight: 1024, MaxAckedAhead: 1024, Visibility: time.Minute},
		Committer: positions, Counters: partition.NewMetrics(nil).For(m.Topic, m.Partition),
		Buffers: partition.NewBuffers(), Limiter: telemetry.NewLimiter(clk, time.Minute),
		Gate: func() (model.Incarnation, error) { return id, nil },
		Wake: func() {}, Due: func(*partition.Partition, int64) {}, Now: func() int64 { return 0 },
	})
	check(t, err)
	defer p.Close()
	offsets, err := p.Find(t.Context(), sources, 0)
	check(t, err)
	return offsets
}
