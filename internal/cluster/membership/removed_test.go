package membership

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/peer"
)

// cutOff has nothing pass between a node and the others.
func (w *world) cutOff(i int) {
	for j := range w.nodes {
		w.cut(i, j, refused)
		w.cut(j, i, refused)
	}
}

// MEM-11: the removal deletes the record that had the mark. Nobody can be asked here, so the
// tombstone is all that the node has.
func TestMEM11TombstoneKeepsANodeFromTakingMessages(t *testing.T) {
	t.Parallel()
	w := formed(t, 4, 4)
	i := w.follower()
	id := w.nodes[i].id
	w.backlogOf(id, 1)
	must(t, w.decommission(id, false))
	_, self := w.running(i)
	w.eventually(self.Draining, "the member to know")
	must(t, self.Close()) // its loops end, its replica goes on
	w.propose(catalog.RemoveMember{ID: id})
	w.eventually(func() bool { return self.record(id) == nil }, "its record to go")
	if !self.Draining() {
		t.Error("a removed node takes messages again")
	}
}

// MEM-11: a node that was removed while it was away has nothing of that in its replica.
func TestMEM11NodeRemovedWhileAwayTakesNoMessages(t *testing.T) {
	t.Parallel()
	w := formed(t, 4, 4)
	i := w.follower()
	id := w.nodes[i].id
	w.stop(i)
	w.cutOff(i)
	w.propose(catalog.MarkDead{ID: id})
	must(t, w.decommission(id, true))
	w.gone(id)

	w.start(i)
	_, self := w.running(i)
	sent := len(w.joins(i))
	w.eventually(func() bool { return len(w.joins(i)) > sent+6 }, "it to ask in vain")
	if self.Draining() {
		t.Fatal("it takes no messages, and nobody has told it anything")
	}
	for j := range w.nodes {
		w.cut(i, j, muted) // it can ask, and Raft brings it nothing
	}
	w.eventually(func() bool { return w.logged(i, "was decommissioned and removed") > 0 }, "it to be told")
	if !self.Draining() {
		t.Fatal("it was told that it is removed, and takes messages")
	}

	w.stop(i)
	w.cutOff(i)
	w.start(i)
	if _, self = w.running(i); !self.Draining() {
		t.Fatal("a restart made it forget")
	}
	if self.store.Votes() {
		t.Error("it would vote for an id that may have come back with another volume (MEM-5)")
	}

	w.stop(i)
	w.wipe(i)
	w.heal()
	w.start(i)
	w.settled(4)
	if _, self = w.running(i); self.Draining() {
		t.Error("it is back with an empty volume, and takes no messages")
	}
}

// MEM-11: the refusal of a heartbeat counts too, until the leader takes one again.
func TestMEM11RefusedHeartbeatHoldsUntilOneIsTaken(t *testing.T) {
	t.Parallel()
	w := formed(t, 3, 3)
	i := w.follower()
	id := w.nodes[i].id
	w.propose(catalog.RemoveMember{ID: id})
	w.eventually(func() bool { return w.logged(i, "member heartbeat refused") > 0 }, "it to be told")
	_, self := w.running(i)
	if !self.Draining() {
		t.Fatal("it was told that it is removed, and takes messages")
	}
	w.propose(catalog.ReadmitMember{ID: id})
	w.propose(self.store.Report()) // on record again, as after a recovery of the cluster from this volume
	w.eventually(func() bool { return !self.Draining() }, "it to take messages again")
	w.stop(i)
	w.cutOff(i)
	w.start(i)
	if _, self = w.running(i); self.Draining() {
		t.Error("a restart brought the removal back")
	}
	if !self.store.Votes() {
		t.Error("it has lost its vote")
	}
}

// MEM-11: the node is told again and again, so a disk that refuses once does not make it forget.
func TestMEM11RemovalIsNotedAgainWhereThatFailed(t *testing.T) {
	t.Parallel()
	w := formed(t, 3, 3)
	_, self := w.running(0)
	must(t, self.Close()) // the test tells it
	file := self.removal.file
	self.removal.file += "/no/such/directory"
	self.noteRemoved()
	self.removal.file = file
	self.noteRemoved()
	w.stop(0)
	w.cutOff(0)
	w.start(0)
	if _, self = w.running(0); !self.Draining() {
		t.Error("it was told twice, and takes messages after a restart")
	}
}

// MEM-11: what a node accepts before it is told is at risk, so it does not wait with the question.
func TestMEM11VoterWithoutALeaderAsksAtOnce(t *testing.T) {
	t.Parallel()
	w := formed(t, 3, 3)
	i := w.follower()
	_, self := w.running(i)
	must(t, self.Close()) // the test takes the steps of its loop
	w.cutOff(i)
	w.eventually(func() bool { s, _ := self.join.raftState(); return s == leaderless }, "it to lose its leader")
	sent := len(w.joins(i))
	(&joining{m: self, client: self.join.client}).step(t.Context())
	if len(w.joins(i)) == sent {
		t.Error("it did not ask")
	}
}

// An initial member that hears from no peer at its start writes the first entry itself.
func TestMEM5EmptyVolumeThatStartsAloneIsLetIn(t *testing.T) {
	t.Parallel()
	for _, starts := range []int{1, 2} {
		w := formed(t, 4, 4)
		i := w.follower()
		id := w.nodes[i].id
		must(t, w.decommission(id, false))
		w.gone(id)
		w.cutOff(i)
		w.stop(i)
		w.wipe(i)
		for range starts {
			w.stop(i)
			w.start(i)
		}
		w.heal()
		w.settled(4)
	}
}

func TestMEM12RemovedNodeNamesWhatItLed(t *testing.T) {
	t.Parallel()
	w := formed(t, 3, 3)
	i := w.follower()
	create, _ := topicOn("t", nil, w.nodes[i].id)
	w.propose(create)
	store, self := w.running(i)
	w.eventually(func() bool { return store.OwnedPartitions(w.nodes[i].id) == 1 }, "it to lead")
	self.noteRemoved()
	if w.logged(i, "exists only in this data directory and is not forwarded") != 1 {
		t.Error("nothing is said of its partition")
	}
}

func TestMEM5HalfEmptyVolumeLiftsNoTombstone(t *testing.T) {
	t.Parallel()
	w := formed(t, 4, 4)
	i := w.follower()
	n := w.nodes[i]
	must(t, w.decommission(n.id, false))
	w.gone(n.id)
	w.stop(i)
	w.wipe(i) // the metastore's directory alone
	n.topics, n.who.Cluster = true, w.store(w.leader()).Cluster()
	w.start(i)
	_, self := w.running(i)
	w.eventually(self.Removed, "it to be refused")
	if removed, err := w.store(w.leader()).Removed(n.id); !removed {
		t.Errorf("the tombstone is lifted: %v", err)
	}
}

// The word --accept-loss was interrupted between Raft's removal and the tombstone; then the node comes back.
func TestMEM11NodeThatIsOutOfRaftLearnsItAndItsDecommissionEnds(t *testing.T) {
	t.Parallel()
	w := formed(t, 4, 4)
	i := w.follower()
	id := w.nodes[i].id
	w.stop(i)
	w.propose(catalog.MarkDead{ID: id})
	w.propose(catalog.MarkDraining{ID: id})
	must(t, w.led(func(m *Membership) error { return m.store.Remove(context.Background(), id) }))
	for j := range w.nodes {
		w.cut(j, i, muted) // Raft makes a last try to reach who is out
	}
	w.start(i)
	_, self := w.running(i)
	w.eventually(self.Draining, "it to take no messages")
	w.gone(id)
}

func TestMEM11RemovedNodeWhosePeersWereAllReplacedLearnsIt(t *testing.T) {
	t.Parallel()
	w := formed(t, 7, 3)
	for i := 3; i < 7; i++ {
		w.start(i)
	}
	w.settled(7)
	w.stop(6)
	w.propose(catalog.MarkDead{ID: "n6"})
	must(t, w.decommission("n6", true))
	w.gone("n6")
	for i := range 3 {
		must(t, w.decommission(w.nodes[i].id, false))
		w.gone(w.nodes[i].id)
		w.stop(i)
	}
	w.start(6)
	_, self := w.running(6)
	w.eventually(self.Removed, "it to be told")
}

// The removed process still runs, and an empty volume takes its id at another address. That has no record yet.
func TestMEM9RemovedVolumeStaysOutWhileItsSuccessorRuns(t *testing.T) {
	t.Parallel()
	w := formed(t, 5, 3)
	w.start(3)
	w.settled(4)
	must(t, w.decommission("n3", false))
	w.gone("n3")
	_, old := w.running(3)
	w.eventually(old.Removed, "it to be told")
	w.nodes[4].id = "n3"
	for j := range 3 {
		w.cut(j, 4, muted) // Raft takes a while to reach the new one
	}
	w.start(4)
	_, heir := w.running(4)
	w.eventually(func() bool { return len(old.refused)+len(heir.refused) > 0 }, "one of the two to be refused")
	if len(heir.refused) > 0 {
		t.Error("the new process is told to end")
	}
}

// The leader's list of peers has the address of the removed process, which still answers there.
func TestMEM5EmptyVolumeTakesTheIDOfARemovedPeerThatStillRuns(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 5, 4)
	for i := range 4 {
		w.open(i, false)
	}
	w.settled(4)
	must(t, w.decommission("n3", false))
	w.gone("n3")
	_, old := w.running(3)
	w.eventually(old.Removed, "it to be told")
	w.nodes[4].id = "n3"
	must(t, w.tryStart(4))
	w.eventually(func() bool { return len(old.refused) > 0 }, "the removed process to be told to end")
	w.stop(3)
	var r *model.Member
	w.eventually(func() bool { _, m := w.running(w.leader()); r = m.record("n3"); return r != nil }, "a record")
	if r.Instance != w.nodes[4].who.Instance {
		t.Error("the removed volume is a member again")
	}
}

// The leader dies between the lifting of the tombstone and the successor's entry into Raft.
func TestMEM5InterruptedReadmissionLetsNoRemovedVolumeIn(t *testing.T) {
	t.Parallel()
	w := formed(t, 4, 3)
	w.start(3)
	w.settled(4)
	must(t, w.decommission("n3", false))
	w.gone("n3")
	_, old := w.running(3)
	w.eventually(func() bool { return old.Removed() && w.logged(3, "was decommissioned and removed") > 0 }, "its join to be refused")
	w.propose(catalog.ReadmitMember{ID: "n3"})
	before := len(w.joins(3))
	w.eventually(func() bool { return len(w.joins(3)) > before+10 || !old.Removed() }, "it to ask again and again")
	if s := find(w.store(w.leader()).Servers(), "n3"); s != nil {
		t.Errorf("it is in: %+v", s)
	}
	n := w.nodes[3]
	err := w.led(func(m *Membership) error {
		return m.Register(t.Context(), peer.MemberReport{ID: n.id, APIAddr: n.api, RaftAddr: n.raft, Identity: n.who})
	})
	if !errors.Is(err, model.ErrMemberRemoved) {
		t.Errorf("its heartbeat: %v", err)
	}
}

// It was given up while it was away, and an empty volume has taken its id.
func TestMEM5ReplacedVolumeIsToldAndEndsOnceItHasHandedOn(t *testing.T) {
	t.Parallel()
	w := formed(t, 5, 3)
	w.start(3)
	w.settled(4)
	w.stop(3)
	w.propose(catalog.MarkDead{ID: "n3"})
	must(t, w.decommission("n3", true))
	w.gone("n3")
	w.nodes[4].id = "n3"
	w.start(4)
	w.eventually(func() bool { _, m := w.running(w.leader()); return m.record("n3") != nil }, "the successor's record")
	_, heir := w.running(4)
	w.eventually(func() bool { return heir.record("n3") != nil && heir.record("n3").Instance == w.nodes[4].who.Instance }, "it to know")
	ask := w.request(3)
	ask.Identity = w.nodes[3].who
	if a := heir.Join(t.Context(), ask); a.Code != codeReplaced {
		t.Errorf("asked itself, the successor answers %+v", a)
	}
	w.start(3)
	_, old := w.running(3)
	w.eventually(func() bool { return len(old.refused) > 0 }, "it to end")
	if err := <-old.Refused(); !errors.Is(err, model.ErrVolumeReplaced) || !old.Draining() {
		t.Errorf("it ends with %v, and takes messages: %t", err, !old.Draining())
	}
	must(t, old.Close()) // the test tells it
	for len(old.refused) > 0 {
		<-old.refused
	}
	old.removal.backlog = func() uint64 { return 1 }
	if old.handleRejection(model.ErrVolumeReplaced); len(old.refused) > 0 {
		t.Error("it ends with a message that nobody else has")
	}
}

// The removed volume is mounted in its successor's place, and Raft brings it up to date.
func TestMEM5ReplacedVolumeOwnsNothing(t *testing.T) {
	t.Parallel()
	w := formed(t, 4, 3)
	w.start(3)
	w.settled(4)
	w.stop(3)
	w.propose(catalog.MarkDead{ID: "n3"})
	must(t, w.decommission("n3", true))
	w.gone("n3")
	n := w.nodes[3]
	dir, who := n.dir, n.who
	w.wipe(3)
	w.start(3)
	w.settled(4)
	w.stop(3)
	w.mu.Lock()
	n.dir, n.who = dir, who
	w.mu.Unlock()
	w.open(3, true)
	s := w.store(3)
	w.eventually(func() bool { return s.AppliedCaughtUp() == nil && s.CheckOwnVolume() != nil }, "Raft to bring it up to date")
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if s.WaitReady(ctx) == nil || s.CaughtUp() {
		t.Error("it would commit to its successor's partitions")
	}
}
