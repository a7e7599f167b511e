package upgrade

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"github.com/klauspost/compress/zstd"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

const (
	patience     = 60 * time.Second // for one step on a busy machine
	rootUser     = "admin"
	manifestFile = "manifest.json"
	backupFile   = "backup.narad"
)

// passwords are those of the users in the fixtures.
var passwords = map[string]string{rootUser: "fixture root", "alice": "fixture alice", "bob": "fixture böb"}

// manifest is what the binary that wrote a fixture said of its content.
type manifest struct {
	Topics   []client.Topic
	Schemas  []client.SchemaHistory
	Users    []client.User
	Messages []message
	// Pending are the payloads, by topic, that were on their way at the kill: their offsets are not known.
	Pending map[string][]string
}

// message is a stored message.
type message struct {
	Topic string
	client.Place
	Key, Payload   []byte
	Time           int64  // of the commit, Unix seconds
	Acked          bool   `json:",omitempty"`
	IdempotencyKey string `json:",omitempty"`
}

func stored(d client.Delivery) message {
	return message{Topic: d.Topic, Place: client.Place{Partition: d.Partition, Offset: d.Offset}, Key: d.Key, Payload: d.Payload, Time: d.Timestamp.Unix()}
}

// String has all that a consumer sees of the message.
func (m message) String() string {
	return fmt.Sprintf("%s/%d@%d time=%d key=%q %q", m.Topic, m.Partition, m.Offset, m.Time, m.Key, m.Payload)
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// await repeats try until it succeeds.
func await(t *testing.T, what string, try func() error) {
	t.Helper()
	var err error
	defer func() {
		if err != nil {
			t.Logf("the last attempt: %v", err)
		}
	}()
	testutil.Eventually(t, patience, func() bool { err = try(); return err == nil }, what)
}

// pack writes a directory and its manifest to a new archive.
func pack(t *testing.T, file, dir string, m manifest) {
	t.Helper()
	text, err := json.MarshalIndent(m, "", " ")
	check(t, err)
	check(t, os.WriteFile(filepath.Join(dir, manifestFile), text, 0o600))
	host, err := os.Hostname()
	check(t, err)
	var plain bytes.Buffer
	w := tar.NewWriter(&plain)
	check(t, filepath.WalkDir(dir, func(path string, d os.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		content, err := os.ReadFile(path)
		check(t, err)
		// A very short host name would match by chance.
		if bytes.Contains(content, []byte(dir)) || len(host) > 4 && bytes.Contains(content, []byte(host)) {
			t.Fatalf("%s holds a path or the name of this machine", path)
		}
		check(t, w.WriteHeader(&tar.Header{Name: strings.TrimPrefix(path, dir+"/"), Mode: 0o600, Size: int64(len(content))}))
		_, err = w.Write(content)
		return err
	}))
	check(t, w.Close())
	z, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedBestCompression))
	check(t, err)
	check(t, os.WriteFile(file, z.EncodeAll(plain.Bytes(), nil), 0o644))
}

// unpack extracts an archive into a temporary directory.
func unpack(t *testing.T, file string) (dir string, m manifest) {
	t.Helper()
	packed, err := os.ReadFile(file)
	check(t, err)
	z, err := zstd.NewReader(bytes.NewReader(packed))
	check(t, err)
	defer z.Close()
	dir = t.TempDir()
	for r := tar.NewReader(z); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		check(t, err)
		content, err := io.ReadAll(r)
		check(t, err)
		path := filepath.Join(dir, h.Name)
		check(t, os.MkdirAll(filepath.Dir(path), 0o700))
		check(t, os.WriteFile(path, content, 0o600))
		if filepath.Base(path) == "raft.db" {
			markAsOriginal(t, path)
		}
	}
	text, err := os.ReadFile(filepath.Join(dir, manifestFile))
	check(t, err)
	check(t, json.Unmarshal(text, &m))
	return dir, m
}

// markAsOriginal makes an extracted raft.db look like the file that the release left in place. The
// file records its own creation time, and a node that finds another time takes its metadata for a
// restored copy and does not vote.
func markAsOriginal(t *testing.T, path string) {
	t.Helper()
	store, err := raftboltdb.NewBoltStore(path)
	check(t, err)
	const noCreationTime = 1 // what a node records on a file system that has none
	check(t, store.SetUint64([]byte("NaradVotes"), max(uint64(disk.OS{}.CreatedAt(path)), noCreationTime)))
	check(t, store.Close())
}

// deployment is one secured node or a cluster of them.
type deployment []*testutil.Node

// newNode prepares the node n1, with its data in dir/n1.
func newNode(t *testing.T, dir string) deployment {
	n := testutil.NewNode(t, filepath.Join(dir, "n1"))
	n.Env = []string{"NARAD_SECURITY_ENABLED=true"}
	return deployment{n}
}

// newCluster prepares the nodes n1 to n3 at the addresses subnet.1 to subnet.3 of the loopback.
func newCluster(t *testing.T, dir, subnet string, apiPort int) (d deployment) {
	if runtime.GOOS != "linux" {
		t.Skip("gives every node an address of its own: Linux only")
	}
	var peers []string
	for i := 1; i <= 3; i++ {
		peers = append(peers, fmt.Sprintf("n%d@%s.%d:%d/%d", i, subnet, i, apiPort+1, apiPort))
	}
	for i := 1; i <= 3; i++ {
		id, raft := fmt.Sprint("n", i), fmt.Sprintf("%s.%d:%d", subnet, i, apiPort+1)
		n := testutil.NewNode(t, filepath.Join(dir, id))
		n.ID, n.Addr = id, fmt.Sprintf("%s.%d:%d", subnet, i, apiPort)
		n.Env = []string{
			"NARAD_SECURITY_ENABLED=true", "NARAD_SECURITY_ALLOW_PLAINTEXT_RAFT=true", "NARAD_CLUSTER_SECRET=the secret of the fixture cluster",
			"NARAD_CLUSTER_ADDR=" + raft, "NARAD_CLUSTER_ADVERTISE_ADDR=" + raft,
			"NARAD_CLUSTER_PEERS=" + strings.Join(peers, ","), "NARAD_CLUSTER_INITIAL_MEMBERS=n1,n2,n3",
		}
		d = append(d, n)
	}
	return d
}

// start runs the nodes, waits until every replica is in sync, and returns a client of the root user.
func (d deployment) start(t *testing.T) *client.Client {
	t.Helper()
	for _, n := range d {
		if !n.Launch() {
			t.Fatalf("%s exited with code %d: %s", n.ID, n.ExitCode(), n.LastWords())
		}
	}
	for _, n := range d {
		testutil.Eventually(t, patience, n.Ready, n.ID+" to become ready")
	}
	root := d.client(rootUser)
	awaitInSync(t, root)
	return root
}

func awaitInSync(t *testing.T, root *client.Client) {
	t.Helper()
	await(t, "every replica to be in sync", func() error {
		all, err := root.Placements(t.Context())
		for _, p := range all {
			if len(p.InSync) < p.Wanted || slices.Index(p.Replicas, p.Leader) != 0 {
				return fmt.Errorf("%+v", p)
			}
		}
		return err
	})
}

func (d deployment) client(user string) *client.Client {
	return d[0].Client(client.WithBasicAuth(user, passwords[user]), client.WithTimeout(patience), client.WithRetries(10))
}

func (d deployment) stop(t *testing.T) {
	t.Helper()
	for _, n := range d {
		if code := n.Stop(); code != 0 {
			t.Fatalf("%s stopped with code %d: %s", n.ID, code, n.LastWords())
		}
	}
}

// describe reads everything that the API shows, without consuming.
func describe(t *testing.T, root *client.Client) (m manifest) {
	t.Helper()
	var err error
	m.Users, err = root.Users(t.Context())
	check(t, err)
	m.Topics, m.Schemas = describeTopics(t, root)
	for _, topic := range m.Topics {
		for d, err := range root.Replay(t.Context(), topic.Name, client.ReplayOptions{}) {
			check(t, err)
			m.Messages = append(m.Messages, stored(d))
		}
	}
	return m
}

func describeTopics(t *testing.T, root *client.Client) (topics []client.Topic, schemas []client.SchemaHistory) {
	t.Helper()
	for topic, err := range root.Topics(t.Context()) {
		check(t, err)
		history, err := root.Schemas(t.Context(), topic.Name)
		check(t, err)
		topics, schemas = append(topics, topic), append(schemas, history)
	}
	return topics, schemas
}

// awaitCopies waits until the children of a topic have all of its messages.
func awaitCopies(t *testing.T, root *client.Client, parent string) {
	t.Helper()
	await(t, "the children of "+parent+" to catch up", func() error {
		list, err := root.Children(t.Context(), parent)
		for _, c := range list.Children {
			if c.LagMessages > 0 || !c.LagComplete {
				return fmt.Errorf("%+v", c)
			}
		}
		return err
	})
}
