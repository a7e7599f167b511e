package metastore

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/boltfile"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// leaderless watches running nodes for several election timeouts: none may lead.
func (c *cluster) leaderless(nodes ...int) {
	c.t.Helper()
	for end := time.Now().Add(3 * time.Second); time.Now().Before(end); <-time.After(20 * time.Millisecond) {
		for _, i := range nodes {
			if c.nodes[i].store.IsLeader() {
				c.t.Fatalf("%s leads", c.nodes[i].id)
			}
		}
	}
}

func (c *cluster) wipe(i int) {
	c.t.Helper()
	must(c.t, os.RemoveAll(c.nodes[i].dir))
}

func (c *cluster) has(i int, topic string) func() bool {
	return func() bool { _, ok := c.nodes[i].store.Topic(topic); return ok }
}

// Initial members that were not told of each other's empty volumes elect nobody, and do so
// once a majority was.
func TestNobodyIsElectedBeforeTheClusterIsFounded(t *testing.T) {
	testutil.Long(t)
	c := emptyCluster(t, 3, nil)
	for i := range 3 {
		c.start(i, func(o *Options) { o.Initial = c.servers(3) })
	}
	c.leaderless(0, 1, 2)
	must(t, c.nodes[0].store.Found())
	c.leaderless(0, 1, 2)
	must(t, c.nodes[1].store.Found())
	c.waitLeader()
	testutil.Eventually(t, clusterWait, c.nodes[2].store.Votes, "the third to get its vote from the leader")
}

// Initial members that started to join a cluster, and found that it is gone, begin a new one.
func TestJoinersOfAClusterThatIsGoneBeginOne(t *testing.T) {
	c := emptyCluster(t, 3, nil)
	for i := range 3 {
		c.start(i, func(o *Options) { o.Initial, o.Join = c.servers(3), true })
	}
	must(t, c.nodes[0].store.logs.SetUint64(keyTerm, 7)) // as heard from the leader that was
	must(t, c.nodes[0].store.Found())
	must(t, c.nodes[1].store.Found())
	c.waitLeader()
	testutil.Eventually(t, clusterWait, c.nodes[2].store.Votes, "the third to get its vote from the leader")
}

// What was committed by a majority is not lost when one of it loses its volume: its vote
// elects nobody who lacks what it had acknowledged, and the member that has it all leads.
func TestEmptyVolumeElectsNobody(t *testing.T) {
	testutil.Long(t)
	c := newCluster(t, 3, nil)
	lead := c.waitLeader()
	stale, lost := (lead+1)%3, (lead+2)%3
	c.kill(stale)
	mustPropose(t, c.nodes[lead].store, create("acked"))
	c.kill(lost)
	c.kill(lead)
	c.wipe(lost)
	c.start(stale)
	c.start(lost, func(o *Options) { o.Initial = c.servers(3) })
	c.leaderless(stale, lost)
	c.start(lead)
	c.waitLeader()
	for _, i := range []int{stale, lost} {
		testutil.Eventually(t, clusterWait, c.has(i, "acked"), c.nodes[i].id+" to have what was acknowledged")
	}
	testutil.Eventually(t, clusterWait, c.nodes[lost].store.Votes, "the new volume to earn its vote")
}

// A volume that is put back from an older copy is like an empty one: it has forgotten what it
// acknowledged, and elects nobody who lacks it. A cluster whose volumes are all copies comes
// back on an operator's word.
func TestCopiedVolumeElectsNobody(t *testing.T) {
	testutil.Long(t)
	if volume.CreatedAt(t.TempDir()) == 0 {
		t.Skip("the file system does not say when a file was created")
	}
	c := newCluster(t, 3, nil)
	lead := c.waitLeader()
	stale, restored := (lead+1)%3, (lead+2)%3
	replaced := func(i int, with string) {
		t.Helper()
		c.wipe(i)
		must(t, os.CopyFS(c.nodes[i].dir, os.DirFS(with)))
	}
	old := t.TempDir()
	c.kill(restored)
	must(t, os.CopyFS(old, os.DirFS(c.nodes[restored].dir)))
	if !c.start(restored).Votes() {
		t.Error("a restart has taken the vote")
	}
	c.kill(stale)
	c.propose(lead, create("acked"))
	c.kill(restored)
	c.kill(lead)
	replaced(restored, old)
	c.start(stale)
	c.start(restored)
	c.leaderless(stale, restored)
	c.start(lead)
	for _, i := range []int{stale, restored} {
		testutil.Eventually(t, clusterWait, c.has(i, "acked"), c.nodes[i].id+" to have what was acknowledged")
	}
	testutil.Eventually(t, clusterWait, c.nodes[restored].store.Votes, "the copy to earn its vote")

	for i := range 3 {
		c.kill(i)
		old := t.TempDir()
		must(t, os.CopyFS(old, os.DirFS(c.nodes[i].dir)))
		replaced(i, old)
	}
	for i := range 3 {
		c.start(i)
	}
	c.leaderless(0, 1, 2)
	c.kill(lead)
	_, err := Recover(c.options(lead), catalog.Recovery{By: "ops", At: 17}, func(catalog.Recovery) error { return nil })
	must(t, err)
	waitReady(t, c.start(lead))
	if !c.has(lead, "acked")() {
		t.Error("the recovered cluster lacks what the copy held")
	}
}

// A metastore directory of an earlier start has no vote, whichever way it came back; that of the last one
// has, wherever a crash left the naming of a start.
func TestOnlyTheMetadataOfTheLastStartVotes(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "metastore")
	raftPath := filepath.Join(dir, raftName)
	o := testOptions(dir)
	o.Peers = map[string]string{"another": "127.0.0.1:1"}
	start := func(name string) (votes, back bool) {
		t.Helper()
		logs, err := openLog(raftPath)
		must(t, err)
		defer logs.Close()
		must(t, initVote(o, logs))
		if votes, back, err = readVote(o, raftDisk{logs: logs}); err != nil {
			t.Fatal(name, err)
		}
		return votes, back
	}
	overwrite := func(path string, b []byte) { // keeps the time at which a file was created
		t.Helper()
		must(t, os.WriteFile(path, b, 0o600))
	}
	must(t, openStore(t, dir).Close())
	var first []byte
	for range 3 {
		if votes, _ := start("again"); !votes {
			t.Fatal("a restart has taken the vote")
		}
		if first == nil {
			b, err := os.ReadFile(raftPath)
			must(t, err)
			first = b
		}
	}
	last, err := os.ReadFile(raftPath)
	must(t, err)
	overwrite(raftPath, first)
	for range 2 {
		if votes, back := start("put back"); votes || !back {
			t.Errorf("put back from an earlier start: votes %v, is known for that %v", votes, back)
		}
	}
	overwrite(raftPath, last)
	if votes, _ := start("put back after another start"); votes {
		t.Error("metadata votes that a later start does not know of")
	}

	logs, err := openLog(raftPath)
	must(t, err)
	must(t, logs.SetUint64(keyVotes, o.mark()))
	rd := raftDisk{logs: logs}
	names, _, err := rd.starts(o)
	must(t, err)
	must(t, logs.Set(keyStarts, []byte(names[0]+" of-a-start-that-crashed")))
	must(t, logs.Close())
	if votes, _ := start("after a crash"); !votes {
		t.Error("a crash between the name in raft.db and that of the file has taken the vote")
	}

	overwrite(filepath.Join(dir+startsSuffix, "of-a-backup"), nil) // the data directory is copied over, as a whole
	if votes, back := start("copied over"); votes || !back {
		t.Errorf("a backup over a later data directory: votes %v, is known for that %v", votes, back)
	}
	if votes, _ := start("copied over, again"); votes {
		t.Error("a second start gave the backup a vote")
	}
}

// Volumes that were in use before there were marks elect a leader, all restarted at once.
func TestVolumesWithoutAMarkKeepTheirVote(t *testing.T) {
	c := newCluster(t, 3, nil)
	mustPropose(t, c.nodes[c.waitLeader()].store, create("kept"))
	for i := range 3 {
		c.kill(i)
		db, err := boltfile.Open(filepath.Join(c.nodes[i].dir, raftName))
		must(t, err)
		must(t, db.Update(func(tx *bbolt.Tx) error { return tx.Bucket([]byte("conf")).Delete(keyVotes) }))
		must(t, db.Close())
	}
	for i := range 3 {
		c.start(i)
	}
	if !c.has(c.waitLeader(), "kept")() {
		t.Error("the leader lacks what was kept")
	}
}

// A node that got the address of a member is not taken for it: it is sent nothing, and its
// word commits nothing.
func TestNodeAtAMembersAddressIsNotTheMember(t *testing.T) {
	c := newCluster(t, 3, nil)
	lead := c.waitLeader()
	gone := (lead + 1) % 3
	c.kill(gone)
	mustPropose(t, c.nodes[lead].store, create("theirs"))
	dir := t.TempDir()
	var log syncBuffer
	s := c.start(gone, func(o *Options) {
		o.NodeID, o.Dir, o.Join, o.Logger = "another", dir, true, slog.New(slog.NewTextHandler(&log, nil))
	})
	testutil.Eventually(t, clusterWait, func() bool {
		if s.raft.LastIndex() > 0 {
			t.Fatal("it was sent entries of the cluster")
		}
		return strings.Contains(log.String(), "takes this node for")
	}, "it to refuse what is meant for the member")
	if leader, _ := s.Leader(); leader != "" {
		t.Errorf("it follows %s", leader)
	}
}

// Two of three volumes are lost: nobody leads until an operator says that what the third
// holds is the cluster. The others join it empty. The record says who, when and from where,
// and a former member with its metadata is refused by both its ends.
func TestRecoverFromOneOfThree(t *testing.T) {
	testutil.Long(t)
	t.Run("from its log", func(t *testing.T) { recoverFromOne(t, false) })
	t.Run("from its snapshot", func(t *testing.T) { recoverFromOne(t, true) })
}

func recoverFromOne(t *testing.T, compacted bool) {
	c := newCluster(t, 3, func(_ int, o *Options) {
		if compacted {
			o.TrailingLogs = 0
		}
	})
	lead := c.waitLeader()
	a, b := (lead+1)%3, (lead+2)%3
	mustPropose(t, c.nodes[lead].store, create("kept"))
	if compacted {
		c.snapshotNow(lead)
	}
	testutil.Eventually(t, clusterWait, c.has(b, "kept"), "the topic")
	former := c.nodes[lead].store.Cluster()
	for i := range 3 {
		c.kill(i)
	}
	c.wipe(a)
	c.start(lead)
	c.start(a, func(o *Options) { o.Join = true })
	c.leaderless(lead, a)
	must(t, c.nodes[lead].store.Close())
	must(t, c.nodes[a].store.Close())

	no := errors.New("no")
	word := catalog.Recovery{By: "ops", At: 17}
	if _, err := Recover(c.options(lead), word, func(catalog.Recovery) error { return no }); !errors.Is(err, no) {
		t.Fatalf("against the operator's word: %v", err)
	}
	if _, err := Recover(c.options(c.grow()), word, func(catalog.Recovery) error { return nil }); !errors.Is(err, model.ErrInvalid) {
		t.Errorf("from nothing: %v", err)
	}
	bare := c.options(lead)
	bare.BindAddr, bare.Advertise = ":7943", "" // as a command without the settings of serve has it
	r, err := Recover(bare, word, func(r catalog.Recovery) error {
		if r.Former != former || r.Index == 0 || !slices.Equal(slices.Sorted(slices.Values(r.Lost)), ids(c, a, b)) {
			t.Errorf("the operator is shown %+v", r)
		}
		return nil
	})
	must(t, err)
	s := c.start(lead)
	waitReady(t, s)
	if got := s.Cluster(); got != r.Cluster || got == former || !c.has(lead, "kept")() {
		t.Errorf("cluster %s, want %s and the topic", got, r.Cluster)
	}
	if servers := s.Servers(); len(servers) != 1 || servers[0].Addr != c.addr(lead) {
		t.Errorf("servers %+v, want one at %s", servers, c.addr(lead))
	}
	c.start(a, func(o *Options) { o.Join = true })
	must(t, s.AddNonvoter(t.Context(), c.nodes[a].id, c.addr(a), int(catalog.NewestType)))
	testutil.Eventually(t, clusterWait, c.has(a, "kept"), "the empty one to have the topic")
	testutil.Eventually(t, clusterWait, func() bool { return c.nodes[a].store.Cluster() == r.Cluster }, "it to know the cluster")

	old := c.start(b)
	testutil.Eventually(t, clusterWait, func() bool { return old.Cluster() == former }, "the former member")
	if same, err := s.SameCluster(former); err != nil || !same {
		t.Errorf("the former id is not known: %v, %v", same, err)
	}
	err = old.transport.AppendEntries(raft.ServerID(c.nodes[lead].id), raft.ServerAddress(c.addr(lead)), &raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(c.nodes[b].id), Addr: old.transport.EncodePeer("", raft.ServerAddress(c.addr(b)))},
		Term:      1000, LeaderCommitIndex: 1, // no heartbeat: of a node that does not lead, that is not even sent
	}, &raft.AppendEntriesResponse{})
	if err == nil || s.raft.CurrentTerm() >= 1000 {
		t.Errorf("a former member's word reached the raft of the recovered cluster: %v", err)
	}
}

func ids(c *cluster, nodes ...int) (out []string) {
	for _, i := range nodes {
		out = append(out, c.nodes[i].id)
	}
	slices.Sort(out)
	return out
}

// A directory of one cluster whose metadata is another's is refused, to the byte; one that
// gets another's metadata from its peers stops before anything is done by it.
func TestDirectoryOfAnotherClusterIsRefused(t *testing.T) {
	dir := t.TempDir()
	var learned model.ID
	learn := func(id model.ID) error { learned = id; return nil }
	s := openStore(t, dir, func(o *Options) { o.Directory.Learn = learn })
	if learned.IsZero() || learned != s.Cluster() {
		t.Errorf("the directory learned %q, the cluster is %s", learned, s.Cluster())
	}
	must(t, s.Close())
	stranger := Options{Directory: Directory{Cluster: model.NewID()}}
	before := fsmFileState(t, dir)
	o := testOptions(dir)
	o.Directory = stranger.Directory
	if s, err := Open(t.Context(), o); !errors.Is(err, model.ErrOtherCluster) {
		if err == nil {
			s.Close()
		}
		t.Errorf("opened: %v", err)
	}
	if fsmFileState(t, dir) != before {
		t.Error("a refused start touched fsm.db")
	}

	c := newCluster(t, 1, func(i int, o *Options) {
		if i > 0 {
			o.Join, o.Directory = true, stranger.Directory
		}
	})
	i := c.grow()
	joiner := c.start(i)
	must(t, c.nodes[0].store.AddNonvoter(t.Context(), c.nodes[i].id, c.addr(i), int(catalog.NewestType)))
	testutil.Eventually(t, clusterWait, func() bool {
		if word, _ := joiner.ConfirmGone(t.Context(), "whatever it holds", model.NewIncarnation()); word != Unknown {
			t.Fatalf("by another cluster's metadata a topic is %s", word)
		}
		select {
		case <-joiner.Done():
			return true
		default:
			return false
		}
	}, "it to stop over another cluster's metadata")
	if !errors.Is(joiner.Err(), model.ErrOtherCluster) || joiner.CaughtUp() {
		t.Errorf("it stopped with %v, current %v", joiner.Err(), joiner.CaughtUp())
	}
}

// RS-3c: the vote comes back with the first catching up, before anybody has looked at the messages.
func TestRS3cPutBackHoldsUntilTheMessagesAreChecked(t *testing.T) {
	dir := t.TempDir()
	s := openStore(t, dir)
	must(t, s.logs.SetUint64(keyPutBack, 1))
	must(t, s.allowVote())
	must(t, s.Close())
	for _, want := range []bool{true, false} {
		if s = openStore(t, dir); s.Restored() != want {
			t.Errorf("put back: %t", !want)
		}
		must(t, s.ClearRestored())
		must(t, s.Close())
	}
}
