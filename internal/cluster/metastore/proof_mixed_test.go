package metastore

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	narad "github.com/narad-mq/narad/internal/testing/testutil"
)

// mixedLoad changes metadata on whichever node leads, while nodes are upgraded.
type mixedLoad struct {
	mu     sync.Mutex        // guards stores
	stores map[string]*Store // of the nodes that run

	acked    []string // topics whose create was answered; none is deleted
	heldBack int      // writes without fallback that were refused
	remotes  int      // remotes created
	failed   []error  // answers nobody should get
	wg       sync.WaitGroup
	stop     chan struct{}
	done     atomic.Int64 // writes that were answered, whatever with
}

// round waits until the load went through each kind of write once more.
func (l *mixedLoad) round(t testing.TB) {
	t.Helper()
	want := l.done.Load() + int64(len(round(0)))
	narad.Eventually(t, clusterWait, func() bool { return l.done.Load() > want }, "a round of the load")
}

func (l *mixedLoad) set(id string, s *Store) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stores[id] = s
}

// leader is the node that leads, nil while none does.
func (l *mixedLoad) leader() *Store {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.stores {
		if s != nil && s.Writable() == nil {
			return s
		}
	}
	return nil
}

// round is one life of some topics: every type that has a newer form, two that have nothing
// to fall back to, and those of copies, which have neither.
func round(n int) []catalog.Command {
	t, c, user, many := fmt.Sprintf("t%d", n), fmt.Sprintf("c%d", n), fmt.Sprintf("u%d", n), fmt.Sprintf("r%d", n)
	rec := remoteNamed("dr")
	copies := [][]string{{"narad-0", "narad-1"}, {"narad-1", "narad-2"}, {"narad-2", "narad-0"}}
	replicated := catalog.CreateReplicatedTopic{CreateLinkedTopic: linked(many, idA, nil, nil), Copies: copies}
	replicated.Owners, replicated.Topic.Replicas = nil, 2
	set := model.ReplicaSet{Leader: "narad-0", Replicas: copies[0], InSync: []model.Volume{{Node: "narad-0"}}}
	return []catalog.Command{
		linked(t, idA, schema(1), nil),
		catalog.AlterTopic{Name: t, ID: idA, MaxInFlight: ptr(7)},
		catalog.PutSchemaVersion{Topic: t, ID: idA, Version: 2, Schema: schema(2)},
		linked(c, idB, nil, &catalog.ParentLink{Name: t, ID: idA, Epoch: "e"}),
		catalog.UnlinkChild{Parent: t, ParentID: idA, Child: c, ChildID: idB},
		catalog.LinkChild{Parent: t, ParentID: idA, Child: c, ChildID: idB, Epoch: "f"},
		catalog.InsertPlacement{Topic: t, ID: idA, First: 2, Owners: []string{"c"}},
		catalog.CreateUser{Username: user, At: 1},
		catalog.UpdateTopic{Name: t, Owner: &user},
		catalog.RemoveUser{Username: user},
		catalog.RemoveTopic{Name: c, ID: idB},
		catalog.MarkSilent{ID: node, HeartbeatAt: 1},
		catalog.PrunePlacement{Topic: t, Partition: 9},
		catalog.CreateRemote{Remote: rec, Salt: salt(1)},
		catalog.DeleteRemote{Name: rec.Name, ID: rec.ID},
		replicated,
		catalog.AlterReplicas{Name: many, ID: idA, Replicas: 3},
		catalog.AlterVisibility{Name: many, ID: idA, TimeoutMS: 5},
		catalog.GrowReplicatedTopic{Name: many, ID: idA, First: 3, Copies: copies},
		catalog.ChangeReplicas{Changes: []catalog.ReplicaChange{{Topic: many, ID: idA, Epoch: 1, Set: set}}},
		catalog.RemoveTopic{Name: many, ID: idA},
	}
}

// run proposes rounds until it is stopped.
func (l *mixedLoad) run() {
	for n := 0; ; n++ {
		for _, c := range round(n) {
			s := l.leader()
			for s == nil {
				select {
				case <-l.stop:
					return
				case <-time.After(10 * time.Millisecond):
					s = l.leader()
				}
			}
			select {
			case <-l.stop:
				return
			default:
			}
			ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
			err := s.Propose(ctx, c)
			cancel()
			l.note(c, err)
			l.done.Add(1)
		}
	}
}

// refused reports whether the state machine, or the check of it on the leader, refused a command.
func refused(err error) bool {
	return slices.ContainsFunc([]error{
		model.ErrTopicExists, model.ErrTopicNotFound, model.ErrTopicChanged, model.ErrConflict, model.ErrUserExists, model.ErrUserNotFound,
		model.ErrRemoteExists, model.ErrRemoteNotFound, model.ErrMemberRemoved,
	}, func(refusal error) bool { return errors.Is(err, refusal) })
}

func (l *mixedLoad) note(c catalog.Command, err error) {
	base := catalog.Base(c) != nil
	switch {
	case err == nil && catalog.TypeOf(c) == catalog.TypeOf(catalog.CreateRemote{}):
		l.remotes++
	case err == nil:
		if created, ok := c.(catalog.CreateLinkedTopic); ok && created.Parent == nil {
			l.acked = append(l.acked, created.Topic.Name)
		}
	case errors.Is(err, model.ErrHeldBack) && !base && catalog.TypeOf(c) > newest30:
		l.heldBack++
	case errors.Is(err, model.ErrUnavailable), refused(err):
		// an election, or what an answer that got lost in one left behind
	default:
		l.failed = append(l.failed, fmt.Errorf("%s: %w", catalog.TypeOf(c), err))
	}
}

// earlyEntries walks a whole log and names each entry of a newer type that was
// proposed before every server's newest record on the log allowed it.
func earlyEntries(t testing.TB, s *Store) (early []string, used map[catalog.EntryType]bool) {
	t.Helper()
	last, err := s.logs.LastIndex()
	must(t, err)
	reports, used := map[string]catalog.EntryType{}, map[catalog.EntryType]bool{}
	for i := uint64(1); i <= last; i++ {
		c := commandAt(t, s, i)
		if c == nil {
			continue
		}
		if r, ok := c.(catalog.RegisterMember); ok {
			reports[r.ID] = reported(model.Member{EntryTypes: r.EntryTypes})
		}
		used[catalog.TypeOf(c)] = true
		for _, id := range []string{"narad-0", "narad-1", "narad-2"} {
			if catalog.TypeOf(c) > max(reports[id], newest30) {
				early = append(early, fmt.Sprintf("%s at index %d, %s applies up to %d", catalog.TypeOf(c), i, id, reports[id]))
			}
		}
	}
	return early, used
}

// replayed is what a fresh machine makes of a store's whole log.
func replayed(t testing.TB, s *Store) []any {
	t.Helper()
	m, err := catalog.Open(catalog.Options{Dir: t.TempDir(), Knows: catalog.NewestType, Clock: clock.Real(), Logger: telemetry.Discard()})
	must(t, err)
	defer m.Close()
	var logs []*raft.Log
	for i := uint64(1); i <= s.machine.Applied(); i++ {
		var l raft.Log
		must(t, s.logs.GetLog(i, &l))
		logs = append(logs, &l)
	}
	m.ApplyBatch(logs)
	return contents(t, m.Catalog)
}

// upgrade is one node's restart as another release.
type upgrade struct {
	i     int
	level model.ReleaseLevel
}

// Nodes of 3.0, 3.1, 3.2 and this release in one cluster, upgraded in each order under a load of
// changes: all of them hold the same at the end, no type was proposed before each
// server reported it, and from the first one on no older release is let in.
func TestMixedReleasesUpgradeInEveryOrder(t *testing.T) {
	t.Parallel()
	for _, o := range [][3]int{{0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}} {
		t.Run(fmt.Sprint(o), func(t *testing.T) {
			t.Parallel()
			a, b, c := o[0], o[1], o[2]
			mixed(t, []upgrade{
				{a, model.Level31}, {a, model.Level32}, {b, model.Level31}, // one of each now
				{c, model.Level31}, {b, model.Level32}, {c, model.Level32},
				{a, model.LevelNewest}, {b, model.LevelNewest}, {c, model.LevelNewest},
			})
		})
	}
}

func mixed(t *testing.T, upgrades []upgrade) {
	t.Helper()
	levels := []model.ReleaseLevel{model.Level30, model.Level30, model.Level30}
	l := &mixedLoad{stores: map[string]*Store{}, stop: make(chan struct{})}
	c := emptyCluster(t, 3, func(i int, o *Options) { o.Level = levels[i] })
	for i, n := range c.nodes {
		s := c.start(i, func(o *Options) { o.Initial = c.servers(3) })
		must(t, s.Found())
		l.set(n.id, s)
	}
	c.waitLeader()
	for i := range c.nodes {
		c.register(i)
	}
	stop := sync.OnceFunc(func() { close(l.stop); l.wg.Wait() })
	defer stop()
	l.wg.Go(l.run)
	l.round(t)
	c.mayJoin(22, true, "all of 3.0")
	for _, u := range upgrades {
		if err := c.nodes[u.i].store.Err(); err != nil {
			t.Fatalf("%s stopped: %v", c.nodes[u.i].id, err)
		}
		l.set(c.nodes[u.i].id, nil)
		levels[u.i] = u.level
		l.set(c.nodes[u.i].id, c.restart(u.i))
		c.waitCurrent(u.i)
		for i := range c.nodes {
			c.register(i)
		}
		l.round(t)
		oldest := min(newestOf(levels[0]), newestOf(levels[1]), newestOf(levels[2]))
		c.mayJoin(int(oldest), true, "as old as the oldest")
		if oldest > newest30 {
			c.mayJoin(int(oldest)-1, false, "older than every member")
		}
	}
	for _, cmd := range round(1_000_000) { // by the newest entries, each of them
		c.eventually(func() error {
			_, err := c.commit(cmd)
			if refused(err) {
				return nil // it is on the log all the same
			}
			return err
		}, catalog.TypeOf(cmd).String())
	}
	stop()
	for _, err := range l.failed {
		t.Error(err)
	}
	c.converge()
	s := c.nodes[c.waitLeader()].store
	early, used := earlyEntries(t, s)
	for _, e := range early {
		t.Error("proposed early: ", e)
	}
	for _, cmd := range round(0) {
		if !used[catalog.TypeOf(cmd)] {
			t.Errorf("type %d (%s) was never used", catalog.TypeOf(cmd), catalog.TypeOf(cmd))
		}
	}
	if !used[catalog.TypeOf(catalog.CreateTopic{})] || l.heldBack == 0 || len(l.acked) == 0 {
		t.Errorf("%d creates, %d writes held back: the load met no mixed cluster", len(l.acked), l.heldBack)
	}
	if !reflect.DeepEqual(replayed(t, s), contents(t, s.Catalog)) {
		t.Error("the newest release makes another database of the log")
	}
	for _, n := range c.nodes {
		for _, name := range l.acked {
			if _, ok := n.store.Topic(name); !ok {
				t.Errorf("%s lost %s", n.id, name)
			}
		}
	}
	t.Logf("%d creates answered, %d writes held back, %d remotes, %d entries", len(l.acked), l.heldBack, l.remotes, s.machine.Applied())
}

// mayJoin asks the leader whether a server that applies up to a type may join.
func (c *cluster) mayJoin(types int, want bool, what string) {
	c.t.Helper()
	c.eventually(func() error {
		s := c.nodes[c.waitLeader()].store
		err := s.CheckJoiner("joiner", types)
		if s.Writable() != nil {
			return ErrNotLeader // and its records may be old ones
		}
		if err != nil == want || !want && !errors.Is(err, model.ErrOlderRelease) {
			c.t.Errorf("a joiner of up to %d, %s: %v", types, what, err)
		}
		return nil
	}, "a leader's word")
}
