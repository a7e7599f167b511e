package metastore

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	narad "github.com/narad-mq/narad/internal/testing/testutil"
)

func hasState(t *testing.T, dir string) bool {
	t.Helper()
	has, err := HasState(dir)
	must(t, err)
	return has
}

// A directory holds state from the first entry on, and not before: a term, a vote or
// half a snapshot is nothing to resume from.
func TestHasStateFromTheFirstEntryOn(t *testing.T) {
	c := newCluster(t, 3, nil)
	i := c.grow()
	dir := c.nodes[i].dir
	if hasState(t, dir) || hasState(t, filepath.Join(dir, "missing")) {
		t.Fatal("an empty directory holds state")
	}
	s := c.start(i, func(o *Options) { o.Join = true })
	if !s.Blank() {
		t.Error("a joiner nobody admitted is not blank")
	}
	c.kill(i)
	if hasState(t, dir) {
		t.Error("a joiner's directory holds state before it was admitted")
	}
	must(t, os.MkdirAll(filepath.Join(dir, snapshotsName, "1-1-1.tmp"), 0o750))
	if hasState(t, dir) {
		t.Error("half a snapshot is state")
	}
	s = c.start(i, func(o *Options) { o.Join = true })
	c.admit(i)
	if s.Blank() {
		t.Error("an admitted node is blank")
	}
	c.snapshotNow(i)
	c.kill(i)
	if !hasState(t, dir) {
		t.Error("an admitted node's directory holds no state")
	}
	must(t, os.Remove(filepath.Join(dir, raftName)))
	if !hasState(t, dir) {
		t.Error("a snapshot alone is no state")
	}
}

func TestRemovedUntilReadmitted(t *testing.T) {
	s := openStore(t, t.TempDir())
	removed := func() bool {
		yes, err := s.Removed("narad-7")
		must(t, err)
		return yes
	}
	mustPropose(t, s, catalog.RegisterMember{ID: "narad-7", Addr: "narad-7:7942"})
	if removed() {
		t.Error("a member counts as removed")
	}
	mustPropose(t, s, catalog.RemoveMember{ID: "narad-7"})
	if !removed() {
		t.Error("a removed member has no tombstone")
	}
	mustPropose(t, s, catalog.ReadmitMember{ID: "narad-7"})
	if removed() {
		t.Error("a readmitted id has a tombstone")
	}
}

func TestClusterAnswered(t *testing.T) {
	c := newCluster(t, 3, nil)
	lead, i := c.waitLeader(), c.follower()
	s := c.nodes[lead].store
	answered := func(since time.Time) bool {
		return s.Responded(Server{ID: c.nodes[i].id, Addr: c.addr(i)}, since)
	}
	since := s.clock.Now()
	narad.Eventually(t, clusterWait, func() bool { return answered(since) }, "the follower to answer")
	c.kill(i)
	since = s.clock.Now()
	narad.Eventually(t, clusterWait, func() bool { return s.HeartbeatFailing(c.nodes[i].id) != nil }, "heartbeats to fail")
	if answered(since) {
		t.Error("a dead follower answered")
	}
}

// MEM-5: the volume leads under an id that has come back with another.
func TestMEM5ReplacedVolumeDoesNotRegisterItself(t *testing.T) {
	old, heir := model.NewID(), model.NewID()
	s := openStore(t, t.TempDir(), func(o *Options) { o.Directory.Instance = old })
	must(t, s.CheckOwnVolume())
	mustPropose(t, s, catalog.RemoveMember{ID: node})
	mustPropose(t, s, catalog.ReadmitMember{ID: node})
	mustPropose(t, s, catalog.RegisterMember{ID: node, Instance: heir})
	must(t, s.CheckOwnVolume()) // alone, it is whom the cluster was recovered from
	must(t, s.AddNonvoter(t.Context(), "other", "127.0.0.1:1", int(catalog.NewestType)))
	must(t, s.registerSelf(t.Context()))
	if s.CaughtUp() {
		t.Error("it has caught up once, and goes on owning partitions")
	}
	if err := s.CheckOwnVolume(); !errors.Is(err, model.ErrVolumeReplaced) || s.Members()[0].Instance != heir {
		t.Errorf("%v; on record: %+v", err, s.Members())
	}
}
