package membership

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

func (w *world) request(i int) peer.JoinRequest {
	n := w.nodes[i]
	return peer.JoinRequest{ID: n.id, RaftAddr: n.raft, EntryTypes: int(catalog.NewestType)}
}

// A request that makes no sense is a 400 wherever it arrives, and changes nothing.
func TestJoinRefusesWhatMakesNoSense(t *testing.T) {
	t.Parallel()
	w := formed(t, 4, 3)
	lead := w.leader()
	_, m := w.running(lead)
	before := w.store(lead).Servers()
	for _, c := range []struct {
		edit func(*peer.JoinRequest)
		text string
	}{
		{func(r *peer.JoinRequest) { r.ID = "" }, "node id of 0 bytes"},
		{func(r *peer.JoinRequest) { r.ID = strings.Repeat("x", idBytesMax+1) }, "node id of 129 bytes"},
		{func(r *peer.JoinRequest) { r.RaftAddr = "n3.test" }, "cannot be dialled"},
		{func(r *peer.JoinRequest) { r.RaftAddr = "n3.test:0" }, "cannot be dialled"},
		{func(r *peer.JoinRequest) { r.ID = w.nodes[lead].id }, "is the id of the node that was asked"},
		{func(r *peer.JoinRequest) { r.RaftAddr = w.nodes[(lead+1)%3].raft }, `is already used by node "` + w.nodes[(lead+1)%3].id},
	} {
		r := w.request(3)
		c.edit(&r)
		if a := m.Join(context.Background(), r); a.Status != http.StatusBadRequest || !strings.Contains(a.Reason, c.text) {
			t.Errorf("%.40q at %q: %d %q, want 400 with %q", r.ID, r.RaftAddr, a.Status, a.Reason, c.text)
		}
	}
	if after := w.store(lead).Servers(); len(after) != len(before) {
		t.Errorf("configuration %v, was %v", after, before)
	}
	r := w.request(3)
	r.ID = strings.Repeat("x", idBytesMax)
	if a := m.Join(context.Background(), r); a.Status != http.StatusOK || a.Admission != admissionStaged {
		t.Errorf("an id of 128 bytes: %+v", a)
	}
}

// A node without Raft configuration answers 412; a follower names the leader, by its
// member record, as its replica knows it; one that knows no leader answers 421 all
// the same.
func TestJoinElsewhere(t *testing.T) {
	t.Parallel()
	w := formed(t, 4, 3)
	lead := w.leader()
	_, follower := w.running((lead + 1) % 3)
	w.eventually(func() bool {
		a := follower.Join(context.Background(), w.request(3))
		lead = w.leader()
		return a == peer.JoinAnswer{Status: http.StatusMisdirectedRequest, LeaderID: w.nodes[lead].id, LeaderAddr: w.nodes[lead].api}
	}, "a follower to name the leader")
	for i := range 3 {
		w.cut(i, 3, refused)
		w.cut(3, i, refused)
	}
	w.open(3, true)
	_, outside := w.running(3)
	r := w.request(3)
	r.ID, r.RaftAddr = "n9", "n9.test:1"
	if a := outside.Join(context.Background(), r); a.Status != http.StatusPreconditionFailed {
		t.Errorf("outside: %+v", a)
	}
	alone := (lead + 1) % 3
	w.stop(lead)
	w.stop((lead + 2) % 3)
	w.eventually(func() bool {
		id, _ := w.store(alone).Leader()
		return id == ""
	}, "the last node to lose its leader")
	_, m := w.running(alone)
	if a := m.Join(context.Background(), r); a != (peer.JoinAnswer{Status: http.StatusMisdirectedRequest}) {
		t.Errorf("without a leader: %+v", a)
	}
}

// Initial members with empty volumes begin a cluster together or not at all: the one that is
// missing may hold a cluster that the others have lost.
func TestNewClusterWaitsForEveryInitialMember(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	w := newWorld(t, 3, 3)
	w.start(0)
	w.start(1)
	w.leaderless(0, 1)
	if n := w.logged(0, "some have not responded"); n > 2 || w.logged(0, "members=[n2]") != 1 {
		t.Errorf("it says %d times for whom it waits", n)
	}
	w.mu.Lock()
	w.others[w.nodes[2].api] = "stranger" // an empty node, and not the one that is missing
	w.mu.Unlock()
	w.start(2)
	w.leaderless(0, 1)
	w.mu.Lock()
	clear(w.others)
	w.mu.Unlock()
	w.settled(3)
}

// All initial members lose their volumes, and the others, whom they have never heard of, are enough to go on.
// The three look at each other before the cluster reaches them, and begin none of their own.
func TestEmptiedInitialMembersComeBackToThoseThatJoinedLater(t *testing.T) {
	t.Parallel()
	w := formed(t, 7, 3)
	for i := 3; i < 7; i++ {
		w.start(i)
	}
	w.settled(7)
	w.mark("kept")
	for i := range 3 {
		w.stop(i)
		w.wipe(i)
		for j := 3; j < 7; j++ {
			w.cut(j, i, refused)
		}
	}
	w.leader()
	w.silence = waitMax
	for i := range 3 {
		w.start(i)
	}
	asked := len(w.joins(0))
	w.eventually(func() bool { return len(w.joins(0)) > asked+4 }, "the first to have asked the others twice")
	w.heal()
	for i := range 3 {
		w.eventually(func() bool { return w.marked(i, "kept") }, w.nodes[i].id+" to know the topic of its cluster")
	}
}

// A second process of a node that runs is told so, whether it has a copy of its volume or an
// empty one, and whatever it asks; the first goes on. Once the first is gone the second is
// that node at another address.
func TestSecondProcessOfARunningNodeIsRefused(t *testing.T) {
	t.Parallel()
	w := formed(t, 4, 3)
	first := (w.leader() + 1) % 3
	n := w.nodes[first]
	for _, c := range []struct {
		instance model.ID
		addr     string
	}{{n.who.Instance, "second.test:7942"}, {model.NewID(), "second.test:7942"}, {n.who.Instance, n.api}} {
		who := peer.Identity{Instance: c.instance, Process: model.NewID()}
		r := peer.JoinRequest{ID: n.id, RaftAddr: "second.test:7943", APIAddr: c.addr, Empty: true, EntryTypes: int(catalog.NewestType), Identity: who}
		report := peer.MemberReport{ID: n.id, APIAddr: r.APIAddr, RaftAddr: r.RaftAddr, Identity: who}
		w.eventually(func() bool {
			_, m := w.running(w.leader())
			a := m.Join(t.Context(), r)
			return a.Status == http.StatusConflict && a.Code == codeMemberRuns && strings.Contains(a.Reason, n.api) && strings.Contains(a.Reason, r.APIAddr)
		}, "the second's join to be refused with both addresses")
		w.eventually(func() bool {
			_, m := w.running(w.leader())
			return errors.Is(m.Register(t.Context(), report), model.ErrMemberRuns)
		}, "the second's heartbeat to be refused")
		_, m := w.running(first)
		if a := m.Join(t.Context(), r); a.Code != codeMemberRuns {
			t.Errorf("the first itself answers %+v", a)
		}
	}
	if s := find(w.store(w.leader()).Servers(), n.id); s == nil || s.Addr != n.raft || !s.Voter {
		t.Errorf("the first is %+v", s)
	}
	w.stop(first)
	w.mu.Lock()
	n.api, n.raft = "second.test:7942", "second.test:7943"
	w.mu.Unlock()
	w.start(first)
	w.settled(3)
}

// A Raft server has no record until its first heartbeat is applied; the configuration says where it is.
func TestSecondProcessOfAServerWithoutRecordIsRefused(t *testing.T) {
	t.Parallel()
	w := formed(t, 3, 3)
	n := w.nodes[(w.leader()+1)%3]
	var m *Membership
	w.eventually(func() bool {
		_, m = w.running(w.leader())
		return m.store.Propose(t.Context(), catalog.RemoveMember{ID: n.id}) == nil && m.record(n.id) == nil
	}, "the record to go")
	if err := m.checkSingleProcess(t.Context(), n.id, "second.test:7942", peer.Identity{Process: model.NewID()}); !errors.Is(err, model.ErrMemberRuns) {
		t.Errorf("got %v, want %v", err, model.ErrMemberRuns)
	}
}

// A node whose data directory is of another cluster is refused by every member, with both
// ids; one of this cluster, and one that knows of none, is let in.
func TestDirectoryOfAnotherClusterIsNotAdmitted(t *testing.T) {
	t.Parallel()
	w := formed(t, 4, 3)
	for i := range 3 {
		store, m := w.running(i)
		r := w.request(3)
		r.Cluster = model.NewID()
		if a := m.Join(t.Context(), r); a.Code != codeOtherCluster || !strings.Contains(a.Reason, r.Cluster.String()) || !strings.Contains(a.Reason, store.Cluster().String()) {
			t.Errorf("%s answers %+v", w.nodes[i].id, a)
		}
		r.Cluster = store.Cluster()
		if a := m.Join(t.Context(), r); a.Status == http.StatusConflict {
			t.Errorf("%s refuses its own: %+v", w.nodes[i].id, a)
		}
	}
}

// What a joiner is told is what the configuration says: a second join is not a second
// admission, and a lost answer costs nothing.
func TestJoinTwiceIsStagedOnce(t *testing.T) {
	t.Parallel()
	w := formed(t, 4, 3)
	if a := w.join(3, true); a.Admission != admissionStaged {
		t.Fatalf("%+v", a)
	}
	if a := w.join(3, false); a.Admission != admissionDeferred || a.Reason == "" {
		t.Errorf("%+v", a)
	}
	if n := len(w.store(w.leader()).Servers()); n != 4 {
		t.Errorf("%d servers", n)
	}
	w.readdress(3, "other.test:7943")
	if a := w.join(3, false); a.Admission != admissionDeferred || !strings.Contains(a.Reason, "address has just changed") {
		t.Errorf("%+v", a)
	}
	if s := find(w.store(w.leader()).Servers(), "n3"); s == nil || s.Addr != "other.test:7943" || s.Voter {
		t.Errorf("%+v", s)
	}
}

// A release that is refused lifts no tombstone on the way.
func TestOlderReleaseIsNotReadmitted(t *testing.T) {
	t.Parallel()
	w := formed(t, 4, 3)
	w.eventually(func() bool {
		s := w.store(w.leader())
		if err := s.Propose(context.Background(), catalog.RegisterMember{ID: "n3", Addr: "n3.test:7942", EntryTypes: int(catalog.NewestType)}); err != nil {
			return false
		}
		err := s.Propose(context.Background(), catalog.RemoveMember{ID: "n3"})
		return err == nil
	}, "a tombstone")
	r := w.request(3)
	r.Empty, r.EntryTypes = true, 0 // as release 3.0
	w.eventually(func() bool {
		_, m := w.running(w.leader())
		a := m.Join(context.Background(), r)
		return a.Status == http.StatusConflict && a.Code == codeOlderRelease && strings.Contains(a.Reason, model.ErrOlderRelease.Error())
	}, "the older release to be refused")
	if removed, err := w.store(w.leader()).Removed("n3"); !removed || err != nil {
		t.Errorf("the tombstone is gone: %v, %v", removed, err)
	}
}

// While one decision is under way another waits, and no longer than its caller.
func TestOneDecisionAtATime(t *testing.T) {
	t.Parallel()
	w := formed(t, 4, 3)
	_, m := w.running(w.leader())
	m.configLock <- struct{}{}
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	if a := m.Join(ctx, w.request(3)); a.Status != http.StatusServiceUnavailable {
		t.Errorf("%+v", a)
	}
	if _, err := m.Forget(ctx, "n3", root); err == nil {
		t.Error("forgotten during another decision")
	}
	<-m.configLock
	if a := w.join(3, false); a.Status != http.StatusOK {
		t.Errorf("%+v", a)
	}
}

// Start after Close starts nothing; Close may come twice, and before Start.
func TestCloseIsIdempotent(t *testing.T) {
	t.Parallel()
	w := formed(t, 3, 3)
	store, m := w.running(0)
	must(t, m.Close())
	must(t, m.Close())
	m.Start()
	other := New(Options{Self: m.self, Peers: w.peers(), Store: store, Client: courier{w, 0}, pace: hurried})
	must(t, other.Close())
	other.Start()
	sent := len(w.joins(0))
	if len(w.joins(0)) != sent {
		t.Error("a closed membership asks")
	}
}
