package metastore

import (
	"errors"
	"io"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/narad-mq/narad/internal/testing/clocktest"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// Every node learns the id its cluster was founded with, and has it after a restart.
func TestClusterIDOutlivesARestart(t *testing.T) {
	dir := t.TempDir()
	s := openStore(t, dir)
	id := s.Cluster()
	if id.IsZero() {
		t.Fatal("a cluster without id takes writes")
	}
	must(t, s.Close())
	if again := openStore(t, dir).Cluster(); again != id {
		t.Errorf("cluster %s became %s", id, again)
	}
}

// fullLog has no room while full.
type fullLog struct {
	raft.LogStore
	full bool
}

func (f *fullLog) StoreLogs(logs []*raft.Log) error {
	if f.full {
		return syscall.ENOSPC
	}
	return f.LogStore.StoreLogs(logs)
}

// H-16: a full disk is named until a write succeeds, or for a while where none is tried.
func TestFullLogIsRemembered(t *testing.T) {
	s, clk := openStore(t, t.TempDir()), clocktest.NewFake(time.Unix(1000, 0))
	disk := &fullLog{LogStore: raft.NewInmemStore()}
	log := &guardedLog{LogStore: disk, machine: s.machine, writing: s.transport.WritingLog, clock: clk}
	for _, step := range []struct {
		refused bool
		after   time.Duration
		want    bool
	}{{true, fullFor - 1, true}, {false, 0, false}, {true, fullFor, false}} {
		disk.full = step.refused
		_ = log.StoreLog(&raft.Log{Index: 1})
		if clk.Advance(step.after); log.full() != step.want {
			t.Errorf("%+v: full is %v", step, !step.want)
		}
	}
}

// A write that the disk refuses is one that Raft tries again, but not where it replaces the end of the log: Raft
// would believe in the former end until a restart.
func TestRefusedWriteAfterATruncationStopsTheNode(t *testing.T) {
	s := openStore(t, t.TempDir())
	disk := &fullLog{LogStore: s.logs}
	log := &guardedLog{LogStore: disk, machine: s.machine, writing: s.transport.WritingLog, raft: s.raft, clock: s.clock}
	end := s.raft.LastIndex() + 1
	store := func(full bool) error {
		disk.full = full
		return log.StoreLog(&raft.Log{Index: end, Term: 1, Type: raft.LogNoop})
	}
	must(t, store(false))
	if err := store(true); err == nil || s.Err() != nil {
		t.Errorf("a refused write: %v; the node %v", err, s.Err())
	}
	must(t, log.DeleteRange(end, end))
	must(t, store(false))
	if err := store(true); err == nil || s.Err() != nil {
		t.Errorf("a refused write after the end was replaced: %v; the node %v", err, s.Err())
	}
	must(t, log.DeleteRange(end, end))
	if err := store(true); !errors.Is(err, syscall.ENOSPC) || !errors.Is(s.Err(), syscall.ENOSPC) {
		t.Errorf("a refused write after a truncation: %v; the node %v", err, s.Err())
	}
}

// What a node has applied stays applied: it stops, with its replica as it was, when a leader
// would have it replace such an entry, be it by one that no state machine gets to see. What was
// never committed is replaced, as ever.
func TestAnotherHistoryStopsTheNode(t *testing.T) {
	t.Run("running", func(t *testing.T) { meetAnotherHistory(t, false) })
	t.Run("restarted", func(t *testing.T) { meetAnotherHistory(t, true) })
}

func meetAnotherHistory(t *testing.T, restarted bool) {
	c := newCluster(t, 3, nil)
	i := c.follower()
	index := mustPropose(t, c.nodes[c.waitLeader()].store, create("kept"))
	testutil.Eventually(t, clusterWait, c.has(i, "kept"), "the follower to apply it")
	for j := range 3 {
		if j != i {
			c.kill(j)
		}
	}
	if restarted {
		c.restart(i)
	}
	s := c.nodes[i].store
	other, err := raft.NewTCPTransport("127.0.0.1:0", nil, 1, time.Second, io.Discard)
	must(t, err)
	t.Cleanup(func() { other.Close() })
	term := s.raft.CurrentTerm()
	replace := func(at uint64) bool {
		t.Helper()
		var before raft.Log
		must(t, s.logs.GetLog(at-1, &before))
		term += 10
		var resp raft.AppendEntriesResponse
		err := other.AppendEntries("", raft.ServerAddress(s.Listening()), &raft.AppendEntriesRequest{
			RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("other"), Addr: []byte("other:7943")},
			Term:      term, PrevLogEntry: before.Index, PrevLogTerm: before.Term,
			Entries: []*raft.Log{{Index: at, Term: term, Type: raft.LogNoop}},
		}, &resp)
		return err == nil && resp.Success // a node that stops may not answer
	}
	end := s.raft.LastIndex()
	for range 2 { // the first one has nothing to replace
		if !replace(end+1) || s.Err() != nil {
			t.Fatalf("an entry that was never committed is not replaced: %v", s.Err())
		}
	}
	if replace(index) || !errors.Is(s.Err(), errAnotherHistory) {
		t.Errorf("an applied entry is taken back: %v", s.Err())
	}
	if !c.has(i, "kept")() {
		t.Error("the replica has changed")
	}
}

// The same at start: the log that lies beside fsm.db is another's. No file is touched.
func TestAnotherHistoryRefusesTheStart(t *testing.T) {
	dir, other := t.TempDir(), t.TempDir()
	s := openStore(t, dir)
	mustPropose(t, s, create("kept"))
	must(t, s.Close())
	s = openStore(t, other)
	must(t, s.Close())
	s = openStore(t, other) // in a later term
	for _, name := range []string{"a", "b", "c"} {
		mustPropose(t, s, create(name))
	}
	must(t, s.Close())
	must(t, testutil.Sidecar(filepath.Join(other, raftName), filepath.Join(dir, raftName)))
	refuses(t, dir, errAnotherHistory.Error())
}
