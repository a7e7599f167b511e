package metastore

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/goleak"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/raftnet"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const node = "narad-0"

func testOptions(dir string) Options {
	return Options{
		Dir: dir, NodeID: node, BindAddr: "127.0.0.1:0", APIAddr: "127.0.0.1:7942", Build: "test", TrailingLogs: 10240,
		Clock: clock.Real(), Logger: telemetry.Discard(),
	}
}

// openStore opens a store on a real volume and waits until it is ready.
func openStore(t testing.TB, dir string, edit ...func(*Options)) *Store {
	t.Helper()
	o := testOptions(dir)
	for _, f := range edit {
		f(&o)
	}
	s, err := Open(context.Background(), o)
	if err != nil {
		t.Fatalf("open: %v", err)
	}
	t.Cleanup(func() { s.Close() })
	waitReady(t, s)
	return s
}

func waitReady(t testing.TB, s *Store) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	if err := s.WaitReady(ctx); err != nil {
		t.Fatalf("not ready: %v", err)
	}
}

func topicNamed(name string, partitions int) model.Topic {
	return model.Topic{
		Name: name, ID: model.NewIncarnation(), Partitions: partitions, RetentionMS: 604_800_000,
		VisibilityTimeoutMS: 30_000, MaxInFlight: 1024, MaxAckedAhead: 1024, CreatedAt: 1_700_000_000,
	}
}

func create(name string) catalog.CreateTopic {
	return catalog.CreateTopic{Topic: topicNamed(name, 3), Owners: []string{node, node, node}}
}

// mustPropose commits a command and returns the index up to which the store then shows changes.
func mustPropose(t testing.TB, s *Store, c catalog.Command) uint64 {
	t.Helper()
	err := s.Propose(context.Background(), c)
	if err != nil {
		t.Fatalf("%s: %v", catalog.TypeOf(c), err)
	}
	return s.Index()
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// syncBuffer is a buffer a logger writes while a test reads.
type syncBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (b *syncBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.Write(p)
}

func (b *syncBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.String()
}

// snapshots is the snapshot store of a store that is closed.
func (s *Store) snapshots(t testing.TB) *raft.FileSnapshotStore {
	t.Helper()
	snaps, err := raft.NewFileSnapshotStoreWithLogger(s.self.Dir, snapshotsKept, raftnet.NewLogger(telemetry.Discard()))
	must(t, err)
	return snaps
}

// commandAt is the command of a log entry, nil when it is none.
func commandAt(t testing.TB, s *Store, index uint64) catalog.Command {
	t.Helper()
	var l raft.Log
	must(t, s.logs.GetLog(index, &l))
	if l.Type != raft.LogCommand {
		return nil
	}
	c, err := catalog.Decode(l.Data, catalog.NewestType)
	must(t, err)
	return c
}

const (
	idA, idB model.Incarnation = "00000000000000aa", "00000000000000bb"

	testWait = 10 * time.Second
	reachMax = time.Second // that Reach waits for
)

func ptr[T any](v T) *T { return &v }

func schema(n int) []byte { return fmt.Appendf(nil, `{"title":"v%d"}`, n) }

func linked(name string, id model.Incarnation, schema []byte, parent *catalog.ParentLink) catalog.CreateLinkedTopic {
	rec := topicNamed(name, 3)
	rec.ID = id
	return catalog.CreateLinkedTopic{Topic: rec, Owners: []string{"a", "b", ""}, Schema: schema, Parent: parent}
}

func salt(b byte) []byte { return bytes.Repeat([]byte{b}, model.SaltBytes) }

func remoteNamed(name string) model.Remote {
	return model.Remote{
		Name: name, ID: "00000000000000ee", URL: "https://dr.example.com", Username: "narad",
		Sealed:      model.Sealed{Version: 1, KeyVersion: "k1", Nonce: []byte("n"), Ciphertext: []byte("c")},
		Fingerprint: "f", PasswordSetAtMS: 5, PasswordSetBy: "admin",
		Limits: model.RemoteLimits{MaxInFlight: 16, Compression: "none"}, CreatedAtMS: 5, CreatedBy: "admin",
	}
}

// contents is all that can be read of a replica, to compare it with another.
func contents(t testing.TB, c *catalog.Catalog) []any {
	t.Helper()
	var all []any
	add := func(v any, err error) {
		must(t, err)
		all = append(all, v)
	}
	topics, _ := c.ListTopics("", math.MaxInt)
	for _, v := range topics {
		plain := *v
		plain.SchemaCounter = 0 // each node counts for itself
		all = append(all, plain)
		add(c.Schemas(v.Name))
	}
	users, err := c.Users()
	must(t, err)
	for _, u := range users {
		account, _, err := c.User(u.Username)
		add(account, err)
	}
	add(c.Remotes())
	add(c.RemoteKeys())
	add(c.Recoveries())
	add(c.OrphanPlacements(math.MaxInt))
	return append(all, c.Members())
}

// transactions is how many writes fsm.db has seen: what bbolt notes in its two first pages.
func transactions(t testing.TB, dir string) int {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(dir, catalog.File))
	must(t, err)
	const txid = 64
	other := int(binary.NativeEndian.Uint32(b[24:])) + txid // in the second page
	return int(max(binary.NativeEndian.Uint64(b[txid:]), binary.NativeEndian.Uint64(b[other:])))
}
