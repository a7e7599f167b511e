package metastore

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/testing/clocktest"
)

func memberAt(id, build string, types int) model.Member {
	return model.Member{ID: id, Build: build, EntryTypes: types, Status: model.MemberAlive}
}

// Who counts, and as what: every server and every member, whatever its state.
func TestHolders(t *testing.T) {
	dead, draining := memberAt("b", "v3.0.1", 0), memberAt("c", "v3.1.0", 32)
	dead.Status, draining.Draining = model.MemberDead, true
	for _, c := range []struct {
		name    string
		servers []Server
		members []model.Member
		newest  catalog.EntryType
		first   string // the first below NewestType
	}{
		{"alone", []Server{{ID: "a"}}, nil, catalog.NewestType, ""},
		{"self counts as its own release, whatever its record", []Server{{ID: "a"}}, []model.Member{memberAt("a", "", 0)}, catalog.NewestType, ""},
		{"all newest", []Server{{ID: "a"}, {ID: "b"}}, []model.Member{memberAt("a", "v", int(catalog.NewestType)), memberAt("b", "v", int(catalog.NewestType))}, catalog.NewestType, ""},
		{"newer than this", []Server{{ID: "a"}, {ID: "b"}}, []model.Member{memberAt("b", "v", 99)}, catalog.NewestType, ""},
		{"a dead member that reported nothing", []Server{{ID: "a"}}, []model.Member{dead}, 22, `member "b" (build v3.0.1) applies entry types up to 22`},
		{"a draining member", []Server{{ID: "a"}, {ID: "c"}}, []model.Member{draining}, 32, `member "c" (build v3.1.0) applies entry types up to 32`},
		{"a server without record", []Server{{ID: "a"}, {ID: "d", Voter: false}}, nil, 22, `raft server "d" has no member record yet`},
		{"the first of several", []Server{{ID: "a"}, {ID: "0"}}, []model.Member{dead, draining}, 22, `raft server "0" has no member record yet`},
		{"no build", []Server{{ID: "a"}}, []model.Member{memberAt("b", "", 5)}, 22, `member "b" (build not reported) applies entry types up to 22`},
	} {
		newest, first := catalog.NewestType, ""
		for _, h := range supportByNode(c.servers, c.members, "a", catalog.NewestType) {
			newest = min(newest, h.newest)
			if first == "" && h.newest < catalog.NewestType {
				first = h.why
			}
		}
		if newest != c.newest || first != c.first {
			t.Errorf("%s: %d, %q; want %d, %q", c.name, newest, first, c.newest, c.first)
		}
	}
}

func TestNewestOfLevels(t *testing.T) {
	for l, want := range map[model.ReleaseLevel]catalog.EntryType{model.Level30: 22, model.Level31: 32, model.Level32: 37, model.LevelNewest: catalog.NewestType} {
		if got := newestOf(l); got != want {
			t.Errorf("level %d applies up to %d, want %d", l, got, want)
		}
	}
}

// gatedStore is a lone leader whose member list names another member.
func gatedStore(t *testing.T, other model.Member) (*Store, *clocktest.Fake, *syncBuffer) {
	t.Helper()
	var log syncBuffer
	s := openStore(t, t.TempDir(), func(o *Options) { o.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
	clk := clocktest.NewFake(time.Unix(1000, 0))
	s.gate.lines = telemetry.NewLimiter(clk, gateLineEvery)
	mustPropose(t, s, catalog.RegisterMember{ID: other.ID, At: 5, Build: other.Build, EntryTypes: other.EntryTypes})
	return s, clk, &log
}

// applied is the entry types a store's log holds since an index.
func typesSince(t *testing.T, s *Store, from uint64) (types []catalog.EntryType) {
	t.Helper()
	last, err := s.logs.LastIndex()
	must(t, err)
	for i := from + 1; i <= last; i++ {
		if c := commandAt(t, s, i); c != nil {
			types = append(types, catalog.TypeOf(c))
		}
	}
	return types
}

// Every type of 3.1 falls back to base entries while a member runs 3.0, after the
// checks it would have made, and is used from the first report on.
func TestFallbackToBaseEntries(t *testing.T) {
	ctx := context.Background()
	s, clk, log := gatedStore(t, memberAt("old", "v3.0.1", 0))
	propose := func(c catalog.Command, want error, types ...catalog.EntryType) {
		t.Helper()
		from, err := s.logs.LastIndex()
		must(t, err)
		if err := s.Propose(ctx, c); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", catalog.TypeOf(c), err, want)
		}
		got := typesSince(t, s, from)
		if len(got) != len(types) {
			t.Errorf("%s was logged as %v, want %v", catalog.TypeOf(c), got, types)
			return
		}
		for i := range got {
			if got[i] != types[i] {
				t.Errorf("%s was logged as %v, want %v", catalog.TypeOf(c), got, types)
			}
		}
	}
	propose(linked("p", idA, schema(1), nil), nil, catalog.TypeOf(catalog.CreateTopic{}), catalog.TypeOf(catalog.PutSchema{}))
	propose(linked("P", idB, nil, nil), model.ErrNameTaken)
	propose(linked("c", idB, nil, &catalog.ParentLink{Name: "p", ID: idB}), model.ErrTopicChanged)
	propose(linked("c", idB, nil, &catalog.ParentLink{Name: "p", ID: idA, Epoch: "e"}), nil, catalog.TypeOf(catalog.CreateTopic{}), catalog.TypeOf(catalog.AttachChild{}))
	propose(catalog.AlterTopic{Name: "p", ID: idB, MaxInFlight: ptr(3)}, model.ErrTopicChanged)
	propose(catalog.AlterTopic{Name: "p", ID: idA, MaxInFlight: ptr(3)}, nil, catalog.TypeOf(catalog.UpdateTopic{}))
	propose(catalog.PutSchemaVersion{Topic: "p", ID: idA, Version: 2, Schema: schema(2)}, nil, catalog.TypeOf(catalog.PutSchema{}))
	propose(catalog.UnlinkChild{Parent: "p", ParentID: idA, Child: "c", ChildID: idB}, nil, catalog.TypeOf(catalog.DetachChild{}))
	propose(catalog.LinkChild{Parent: "p", ParentID: idA, Child: "c", ChildID: idA}, model.ErrTopicChanged)
	propose(catalog.LinkChild{Parent: "p", ParentID: idA, Child: "c", ChildID: idB, Epoch: "f"}, nil, catalog.TypeOf(catalog.AttachChild{}))
	propose(catalog.InsertPlacement{Topic: "p", ID: idA, First: 2, Owners: []string{node}}, nil, catalog.TypeOf(catalog.PlacePartitions{}))
	propose(catalog.MarkSilent{ID: "old", HeartbeatAt: 4}, model.ErrConflict)
	propose(catalog.MarkSilent{ID: "old", HeartbeatAt: 5}, nil, catalog.TypeOf(catalog.MarkDead{}))
	propose(catalog.PrunePlacement{Topic: "p", Partition: 9}, model.ErrHeldBack)
	propose(catalog.CreateRemote{Remote: remoteNamed("dr"), Salt: salt(1)}, model.ErrHeldBack)
	propose(catalog.CreateUser{Username: "u"}, nil, catalog.TypeOf(catalog.CreateUser{}))
	propose(catalog.UpdateTopic{Name: "p", Owner: ptr("u")}, nil, catalog.TypeOf(catalog.UpdateTopic{}))
	propose(catalog.RemoveUser{Username: "nobody"}, model.ErrUserNotFound)
	propose(catalog.RemoveUser{Username: "u"}, nil, catalog.TypeOf(catalog.DeleteUser{}))
	propose(catalog.RemoveTopic{Name: "c", ID: idA}, model.ErrTopicChanged)
	propose(catalog.RemoveTopic{Name: "c", ID: idB}, nil, catalog.TypeOf(catalog.DeleteTopic{}))

	held := "metastore: not using a new raft entry type yet; proposing the entries every member applies"
	count := func(what string) int {
		n := 0
		for line := range strings.Lines(log.String()) {
			if strings.Contains(line, held) && strings.Contains(line, what) {
				n++
			}
		}
		return n
	}
	if n := count("entry_type=23 "); n != 1 {
		t.Errorf("type 23 says %d times within a minute why it is held back", n)
	}
	clk.Advance(gateLineEvery)
	propose(linked("q", idA, nil, nil), nil, catalog.TypeOf(catalog.CreateTopic{}))
	if n := count("entry_type=23 "); n != 2 || count(`member \"old\" (build v3.0.1) applies entry types up to 22`) == 0 {
		t.Errorf("said %d times: %s", n, log.String())
	}
	for _, want := range []string{"user deleted, but its topics still name it as owner", "component=audit", "count=1", "topics=[p]", "old"} {
		if !strings.Contains(log.String(), want) {
			t.Errorf("the log of the user delete lacks %q", want)
		}
	}

	mustPropose(t, s, catalog.RegisterMember{ID: "old", At: 6, Build: "v3.2.0", EntryTypes: int(catalog.NewestType)})
	for range 2 {
		propose(catalog.AlterTopic{Name: "p", ID: idA, MaxInFlight: ptr(4)}, nil, catalog.TypeOf(catalog.AlterTopic{}))
	}
	propose(catalog.PrunePlacement{Topic: "p", Partition: 9}, nil, catalog.TypeOf(catalog.PrunePlacement{}))
	propose(catalog.CreateRemote{Remote: remoteNamed("dr"), Salt: salt(1)}, nil, catalog.TypeOf(catalog.CreateRemote{}))
	if n := strings.Count(log.String(), "metastore: every member applies raft entry type 24; using compare-and-set topic update"); n != 1 {
		t.Errorf("the first use of type 24 is said %d times", n)
	}
}

// A create whose link is refused by the base entries leaves no topic behind.
func TestFallbackTakesACreateBack(t *testing.T) {
	s, _, _ := gatedStore(t, memberAt("old", "", 0))
	mustPropose(t, s, linked("p", idA, []byte(`{"a": 1.0}`), nil))
	// The same history as a JSON value, in other bytes: type 23 takes it, type 6 does not.
	err := s.Propose(context.Background(), linked("c", idB, []byte(`{"a":1}`), &catalog.ParentLink{Name: "p", ID: idA, Epoch: "e"}))
	if !errors.Is(err, model.ErrConflict) {
		t.Errorf("answered %v", err)
	}
	if _, ok := s.Topic("c"); ok {
		t.Error("half a create is left")
	}
}

func TestRemotesAreRefusedByName(t *testing.T) {
	s, _, _ := gatedStore(t, memberAt("old", "v3.1.0", 32))
	err := s.Propose(context.Background(), catalog.CreateRemote{Remote: remoteNamed("dr"), Salt: salt(1)})
	var held *model.HeldBackError
	if !errors.As(err, &held) || held.EntryType != 35 || len(held.Members) != 1 || held.Members[0] != "old" {
		t.Fatalf("answered %+v", err)
	}
	want := "not every cluster member runs a release that applies the remote Raft entry types; upgrade or remove the member named here: " +
		`member "old" (build v3.1.0) applies entry types up to 32`
	if held.Error() != want {
		t.Errorf("%q, want %q", held, want)
	}
	if err := s.Applies(catalog.RemoveUser{}); err != nil {
		t.Errorf("3.1 is held back: %v", err)
	}
}

// A topic is not made with one copy where several were asked for: it waits for the upgrade.
func TestCopiesAreRefusedWhileAMemberIsOlder(t *testing.T) {
	s, _, _ := gatedStore(t, memberAt("old", "v3.2.0", 37))
	c := catalog.CreateReplicatedTopic{CreateLinkedTopic: linked("t", idA, nil, nil), Copies: [][]string{{node}, {node}, {node}}}
	c.Owners, c.Topic.Replicas = nil, 2
	err := s.Propose(context.Background(), c)
	want := `not every cluster member applies raft entry type 40 (create topic with copies): member "old" (build v3.2.0) applies entry types up to 37`
	if !errors.Is(err, model.ErrHeldBack) || err.Error() != want {
		t.Errorf("%v, want %s", err, want)
	}
	mustPropose(t, s, catalog.RegisterMember{ID: "old", At: 6, EntryTypes: int(catalog.NewestType)})
	mustPropose(t, s, c)
}

// A joiner is refused while it applies less than every member on record, or less
// than the cluster has used; a server of the configuration never is.
func TestJoinersOfAnOlderRelease(t *testing.T) {
	s, clk, log := gatedStore(t, memberAt("other", "v3.1.0", 32))
	check := func(what string, types int, want error) {
		t.Helper()
		if err := s.CheckJoiner("joiner", types); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", what, err, want)
		}
	}
	check("a report of nothing", 0, model.ErrOlderRelease)
	check("as old as the oldest", 32, nil)
	check("newest", 37, nil)
	if err := s.CheckJoiner(node, 0); err != nil {
		t.Errorf("a server of the configuration: %v", err)
	}
	mustPropose(t, s, catalog.RegisterMember{ID: "other", At: 6})
	check("a member runs 3.0 too", 0, nil)
	mustPropose(t, s, catalog.RegisterMember{ID: "other", At: 7, EntryTypes: 32})
	if err := s.Propose(context.Background(), catalog.AlterTopic{Name: "nope"}); !errors.Is(err, model.ErrTopicNotFound) {
		t.Error(err) // refused counts: the type is in the log
	}
	mustPropose(t, s, catalog.RegisterMember{ID: "other", At: 8})
	check("the cluster has used type 24", 22, model.ErrOlderRelease)
	const line = "cluster join refused: the joiner runs an older release than the cluster"
	if n := strings.Count(log.String(), line); n != 1 {
		t.Errorf("said %d times within a minute", n)
	}
	clk.Advance(gateLineEvery)
	check("again", 22, model.ErrOlderRelease)
	for _, want := range []string{"id=joiner", "joiner_entry_types=22", "member_entry_types_min=22", "cluster_entry_type_used=24"} {
		if !strings.Contains(log.String(), want) {
			t.Errorf("log lacks %q", want)
		}
	}
}

// A joiner that never reports holds replica sets back only in a cluster that has never used them.
func TestMETA3ServerWithoutRecordStopsNoTakeover(t *testing.T) {
	for _, used := range []bool{false, true} {
		s, _, _ := gatedStore(t, memberAt("other", "v", int(catalog.NewestType)))
		if used {
			_ = s.Propose(t.Context(), catalog.CreateReplicatedTopic{}) // refused counts: the type is in the log
		}
		if err := s.AddNonvoter(t.Context(), "stray", "127.0.0.1:1", int(catalog.NewestType)); err != nil {
			t.Fatal(err)
		}
		if err := s.Applies(catalog.ChangeReplicas{}); errors.Is(err, model.ErrHeldBack) == used {
			t.Errorf("used before: %t; now: %v", used, err)
		}
	}
}

func TestDM3LeadGoesToAVoterThatStays(t *testing.T) {
	members := []model.Member{{ID: "leaves", Draining: true}, {ID: "stays"}}
	if got := preferStaying([]Server{{ID: "leaves"}, {ID: "stays"}}, members); len(got) != 1 || got[0].ID != "stays" {
		t.Errorf("%v", got)
	}
	if got := preferStaying([]Server{{ID: "leaves"}}, members); len(got) != 1 {
		t.Errorf("where only one that leaves answers: %v", got)
	}
}
