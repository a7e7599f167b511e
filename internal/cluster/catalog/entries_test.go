package catalog

import (
	"bytes"
	"encoding/hex"
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/narad-mq/narad/internal/base/model"
)

// allCommands holds one command of every type, indexed by its number.
func allCommands() map[EntryType]Command {
	yes, hour, caps, four := "bob", int64(3_600_000), 7, 4
	out := map[EntryType]Command{}
	for _, c := range []Command{
		CreateTopic{Topic: model.Topic{Name: "t", ID: "00112233aabbccdd", Partitions: 3}, Owners: []string{"a", "b", "a"}},
		UpdateTopic{Name: "t", ID: "00112233aabbccdd", RetentionMS: &hour, MaxInFlight: &caps, MaxAckedAhead: &caps, Owner: &yes, Partitions: &four, PartitionsFrom: 3, Owners: []string{"a"}},
		DeleteTopic{Name: "t", ID: "00112233aabbccdd"},
		PutSchema{Topic: "t", Version: 1, Schema: []byte(`{"type":"object"}`)},
		DropSchemas{Topic: "t"},
		AttachChild{Parent: "t", Child: "c", Epoch: "0011223344556677", DelayMS: 5, Offsets: []int64{0, 1, 2}},
		DetachChild{Parent: "t", Child: "c"},
		AssignPartition{Topic: "t", Partition: 1, Owner: "b"},
		SetTarget{Topic: "t", Partition: 1, Target: "c"},
		ClearTarget{Topic: "t", Partition: 1, Target: "c"},
		FlipPartition{Topic: "t", Partition: 1, Target: "c"},
		RegisterMember{ID: "a", Addr: "h:7942", RaftAddr: "h:7943", At: 17, Build: "v1", EntryTypes: 22},
		MarkDead{ID: "a"}, MarkDraining{ID: "a"}, CancelDraining{ID: "a"}, RemoveMember{ID: "a"}, ReadmitMember{ID: "a"},
		CreateUser{Username: "u", PasswordHash: "h", Grants: []model.Grant{{Action: "produce", Patterns: []string{"a-*"}}}, At: 1},
		SetPassword{Username: "u", PasswordHash: "h2", At: 2},
		SetGrants{Username: "u", Grants: []model.Grant{{Action: "admin"}}, At: 3},
		DeleteUser{Username: "u"},
		PlacePartitions{Topic: "t", ID: "00112233aabbccdd", First: 1, Owners: []string{"a", "b"}},
		CreateLinkedTopic{
			Topic: model.Topic{Name: "t", ID: "00112233aabbccdd", Partitions: 3}, Owners: []string{"a"}, Schema: []byte(`{"type":"object"}`),
			Parent: &ParentLink{Name: "p", ID: "00112233aabbccee", Epoch: "0011223344556677", DelayMS: 5, Offsets: []int64{0, 1, 2}},
		},
		AlterTopic{Name: "t", ID: "00112233aabbccdd", RetentionMS: &hour, MaxInFlight: &caps, MaxAckedAhead: &caps, Partitions: &four, PartitionsFrom: 3, Owners: []string{"a"}},
		RemoveTopic{Name: "t", ID: "00112233aabbccdd"},
		PutSchemaVersion{Topic: "t", ID: "00112233aabbccdd", Version: 1, Schema: []byte(`{"type":"object"}`)},
		LinkChild{Parent: "p", ParentID: "00112233aabbccee", Child: "t", ChildID: "00112233aabbccdd", Epoch: "0011223344556677", DelayMS: 5, Offsets: []int64{0, 1, 2}},
		UnlinkChild{Parent: "p", ParentID: "00112233aabbccee", Child: "t", ChildID: "00112233aabbccdd"},
		InsertPlacement{Topic: "t", ID: "00112233aabbccdd", First: 1, Owners: []string{"a", "b"}},
		PrunePlacement{Topic: "t", Partition: 7},
		MarkSilent{ID: "a", HeartbeatAt: 17},
		RemoveUser{Username: "u"},
		AttachRemote{
			Parent: "p", ParentID: "00112233aabbccee", Child: "r", ChildID: "00112233aabbccdd", RemoteID: remoteID, Epoch: "0011223344556677",
			Remote:  model.RemoteChild{Name: "dr", Topic: "t", TargetID: "00112233aabbccff", From: "now", Lanes: 4, CreatedBy: "admin"},
			DelayMS: 5, Offsets: []int64{0, 1, 2}, At: 17,
		},
		ChangeRemoteChild{Parent: "p", Child: "r", Epoch: "0011223344556677", Skip: &SkipMark{Partition: 2, Offset: 9}},
		CreateRemote{Remote: remoteNamed("dr"), Salt: salt(1)},
		ChangeRemote{Name: "dr", ID: remoteID, Revision: 3, URL: &yes, Username: &yes, CAPEM: &yes, Limits: &model.RemoteLimits{MaxInFlight: 3}, Credential: credential("k2")},
		DeleteRemote{Name: "dr", ID: remoteID, Force: true},
		ChangeReplicas{Changes: []ReplicaChange{{Topic: "t", ID: "00112233aabbccdd", Partition: 1, Epoch: 4, Set: model.ReplicaSet{
			Leader: "a", Replicas: []string{"a", "b"}, InSync: []model.Volume{{Node: "a", Instance: model.ID{1}}},
		}}}},
		CreateReplicatedTopic{
			CreateLinkedTopic: CreateLinkedTopic{Topic: model.Topic{Name: "t", ID: "00112233aabbccdd", Partitions: 3, Replicas: 3, MinInSync: 2}, Schema: []byte(`{"type":"object"}`)},
			Copies:            [][]string{{"a", "b"}, {"b", "a"}, {"a", "b"}},
		},
		AlterReplicas{Name: "t", ID: "00112233aabbccdd", Replicas: 3, MinInSync: 2},
		GrowReplicatedTopic{Name: "t", ID: "00112233aabbccdd", First: 3, Copies: [][]string{{"a", "b"}}},
		AlterVisibility{Name: "t", ID: "00112233aabbccdd", TimeoutMS: 5000},
		RaiseFormat{Format: model.DataFormat3},
		ChangeRedrive{Name: "t", ID: "00112233aabbccdd", Now: 17, Step: &model.RedriveStep{Task: model.ID{1}, Partition: 2, Moved: 3, Progress: model.RedriveProgress{
			Steps: 1, Next: 6, End: 9, Passed: []int64{4}, Left: 4, Claim: &model.RedriveClaim{Offsets: []int64{5}, Since: 16, Spread: map[model.Incarnation]int{"ff": 3}},
		}}},
		AlterSettings{Name: "t", ID: "00112233aabbccdd", Settings: model.TopicSettings{RetentionMS: new(int64(0)), MaxInFlight: &caps}},
		RecoverCluster{Recovery: Recovery{Cluster: model.ID{1}, Former: model.ID{2}, Node: "a", By: "ops", At: 17, Index: 9, Lost: []string{"b"}}},
		RaiseFormat{model.DataFormat3},
		ChangeAccessKey{Username: "u", Add: accessKey("key")},
	} {
		out[TypeOf(c)] = c
	}
	return out
}

func TestEveryTypeIsRegisteredAndSurvivesTheWire(t *testing.T) {
	commands := allCommands()
	if len(commands) != int(NewestType) {
		t.Fatalf("%d commands for %d types", len(commands), NewestType)
	}
	names := map[string]bool{}
	for n := EntryType(1); n <= NewestType; n++ {
		c := commands[n]
		b, err := Encode(c)
		must(t, err)
		if b[0] != byte(n) {
			t.Errorf("%s is logged as %d", n, b[0])
		}
		got, err := Decode(b, NewestType)
		if err != nil || !reflect.DeepEqual(got, c) {
			t.Errorf("%s came back as %+v, %v; want %+v", n, got, err, c)
		}
		if names[n.String()] {
			t.Errorf("two types are named %q", n)
		}
		names[n.String()] = true
	}
	if EntryType(0).String() != "entry type 0" || EntryType(200).String() != "entry type 200" {
		t.Error("unknown types pass for known")
	}
}

// The bytes in old logs: they must decode for ever.
func TestEntryGoldenVectors(t *testing.T) {
	for _, c := range []struct{ wire, typ string }{
		{"\x03" + `{"name":"t","id":"00112233aabbccdd"}`, "delete topic"},
		{"\x0c" + `{"id":"a","addr":"h:7942","raft_addr":"h:7943","at":17,"build":"v1","entry_types":22}`, "register member"},
		{"\x16" + `{"topic":"t","id":"00112233aabbccdd","first":1,"owners":["a","b"]}`, "place partitions"},
		{"\x17" + `{"topic":{"name":"t","id":"00112233aabbccdd","partitions":3,"retention_ms":0,"visibility_timeout_ms":0,"max_in_flight_per_partition":0,"max_acked_ahead_per_partition":0,"created_at":0},"owners":["a"],"schema":{"type":"object"},"parent":{"name":"p","id":"00112233aabbccee","epoch":"0011223344556677","delay_ms":5,"offsets":[0,1,2]}}`, "create topic with schema and link"},
		{"\x1a" + `{"topic":"t","id":"00112233aabbccdd","version":1,"schema":{"type":"object"}}`, "compare-and-set schema version"},
		{"\x1f" + `{"id":"a","heartbeat_at":17}`, "dead mark from an observed heartbeat"},
		{"\x22" + `{"parent":"p","child":"r","epoch":"0011223344556677","skip":{"partition":2,"offset":9}}`, "remote child state change"},
		{"\x25" + `{"name":"dr","id":"00000000000000ee","force":true}`, "remote delete"},
		{"\x27" + `{"changes":[{"topic":"t","id":"00112233aabbccdd","partition":1,"epoch":4,"set":{"epoch":0,"leader":"a","replicas":["a","b"],"in_sync":[{"node":"a","instance":"01000000000000000000000000000000"}]}}]}`, "compare-and-set replica sets"},
		{"\x28" + `{"topic":{"name":"t","id":"00112233aabbccdd","partitions":3,"retention_ms":0,"visibility_timeout_ms":0,"max_in_flight_per_partition":0,"max_acked_ahead_per_partition":0,"created_at":0,"replicas":3,"min_in_sync":2},"schema":{"type":"object"},"copies":[["a","b"],["b","a"],["a","b"]]}`, "create topic with copies"},
		{"\x29" + `{"name":"t","id":"00112233aabbccdd","replicas":3,"min_in_sync":2}`, "change number of copies"},
		{"\x2a" + `{"name":"t","id":"00112233aabbccdd","first":3,"copies":[["a","b"]]}`, "add partitions with copies"},
		{"\x2b" + `{"name":"t","id":"00112233aabbccdd","timeout_ms":5000}`, "change visibility timeout"},
		{"\x2d" + `{"name":"t","id":"00112233aabbccdd","settings":{"retention_ms":0,"max_in_flight_per_partition":7}}`, "change topic settings"},
		{"\x20" + `{"username":"u"}`, "user delete that releases its topics"},
		{"\x2c{}", "data format 3"},
		{"\x2f" + `{"username":"u","add":{"id":"key","salt":"AQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQE=","sealed":{"v":1,"kv":"k1","n":"bg==","c":"Yy1rMQ=="},"created_at_ms":5,"created_by":"admin"}}`, "access key change"},
		{"\x2e" + `{"name":"t","id":"00112233aabbccdd","step":{"task":"01000000000000000000000000000000","partition":2,"progress":{"steps":1,"next":6,"end":9,"passed":[4],"left":4,"claim":{"offsets":[5],"since_ms":16,"partitions":{"ff":3}}},"moved":3},"now_ms":17}`, "redrive change"},
		{"\x04" + `{"topic":"t","version":1,"schema":{"type":"object"}}`, "put schema version"},
	} {
		got, err := Decode([]byte(c.wire), NewestType)
		if err != nil || TypeOf(got).String() != c.typ {
			t.Errorf("%q: %v, %v", c.wire, got, err)
			continue
		}
		if !reflect.DeepEqual(got, allCommands()[TypeOf(got)]) {
			t.Errorf("%q decoded to %+v", c.wire, got)
		}
		b, err := Encode(got)
		if err != nil || string(b) != c.wire {
			t.Errorf("encodes as %q, want %q", b, c.wire)
		}
	}
}

func TestDecodeEntryRefuses(t *testing.T) {
	for _, c := range []struct {
		name string
		b    []byte
		want error
	}{
		{"nothing", nil, errUndecodable},
		{"type zero", []byte{0, '{', '}'}, errUndecodable},
		{"no payload", []byte{1}, errUndecodable},
		{"not JSON", []byte("\x01{"), errUndecodable},
		{"wrong kind", []byte("\x03[1]"), errUndecodable},
		{"too large", append([]byte{3}, bytes.Repeat([]byte(" "), EntryBytesMax)...), errUndecodable},
		{"newer setting in an alter", []byte("\x2d" + `{"name":"t","settings":{"replicas":2,"newer":1}}`), errUnknownType},
		{"newer setting in a create", []byte("\x01" + `{"topic":{"name":"t","newer":1}}`), errUnknownType},
		{"newer setting in a linked create", []byte("\x17" + `{"topic":{"name":"t","newer":1}}`), errUnknownType},
		{"newer setting in a replicated create", []byte("\x28" + `{"topic":{"name":"t","newer":1}}`), errUnknownType},
		{"setting of the wrong type", []byte("\x2d" + `{"name":"t","settings":{"replicas":"2"}}`), errUndecodable},
		{"newer type", []byte{byte(NewestType) + 1, '{', '}'}, errUnknownType},
	} {
		if _, err := Decode(c.b, NewestType); !errors.Is(err, c.want) {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}

func TestEntryAtTheBound(t *testing.T) {
	doc := func(n int) PutSchema {
		return PutSchema{Topic: "t", Version: 1, Schema: []byte(`"` + strings.Repeat("x", n) + `"`)}
	}
	b, err := Encode(doc(0))
	must(t, err)
	room := EntryBytesMax - len(b)
	b, err = Encode(doc(room))
	must(t, err)
	if len(b) != EntryBytesMax {
		t.Fatalf("%d bytes at the bound", len(b))
	}
	if _, err := Decode(b, NewestType); err != nil {
		t.Error(err)
	}
	if _, err := Encode(doc(room + 1)); !errors.Is(err, model.ErrInvalid) {
		t.Errorf("past the bound: %v", err)
	}
}

func TestFSMMetaGoldenVector(t *testing.T) {
	m := fsmMeta{newest: 22, index: 0x0102030405060708, term: 7, cluster: model.ID{0xc1, 15: 0x1d}, txid: 42, rows: 0x3_89abcdef}
	const want = "031601020304050607080000000000000007c100000000000000000000000000001d000000000000002a0000000389abcdef"
	b := m.encode()
	if got := hex.EncodeToString(b[:50]); got != want || len(b) != fsmMetaSize {
		t.Fatalf("encodes as %s (%d bytes), want %s", got, len(b), want)
	}
	if got := hex.EncodeToString(b[50:]); got != "384dd526" {
		t.Errorf("checksum %s", got)
	}
	if got, err := decodeFSMMeta(b); err != nil || got != m {
		t.Errorf("came back as %+v, %v", got, err)
	}
	for i := range b {
		bad := bytes.Clone(b)
		bad[i] ^= 0x10
		if _, err := decodeFSMMeta(bad); !errors.Is(err, model.ErrCorrupt) {
			t.Errorf("byte %d flipped: %v", i, err)
		}
	}
	for _, n := range []int{0, fsmMetaSize - 1, fsmMetaSize + 1} {
		if _, err := decodeFSMMeta(make([]byte, n)); !errors.Is(err, model.ErrCorrupt) {
			t.Errorf("%d bytes: %v", n, err)
		}
	}
}

func TestNumberedKeys(t *testing.T) {
	if !bytes.Equal(numbered("ab", 258), []byte("ab\x00\x00\x00\x01\x02")) {
		t.Errorf("%q", numbered("ab", 258))
	}
	topic, n, ok := splitNumbered(numbered("ab", 258))
	if !ok || string(topic) != "ab" || n != 258 {
		t.Errorf("%q %d %t", topic, n, ok)
	}
	for _, bad := range []string{"", "ab", "\x00\x00\x00\x00\x01", "abcdefg"} {
		if _, _, ok := splitNumbered([]byte(bad)); ok {
			t.Errorf("%q passes for a numbered key", bad)
		}
	}
}

func FuzzDecodeEntry(f *testing.F) {
	for _, c := range allCommands() {
		b, err := Encode(c)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b)
	}
	f.Add([]byte{0xff, '{', '}'})
	f.Fuzz(func(t *testing.T, b []byte) {
		c, err := Decode(b, NewestType)
		if err != nil {
			if !errors.Is(err, errUndecodable) && !errors.Is(err, errUnknownType) {
				t.Fatalf("%q: %v", b, err)
			}
			return
		}
		if byte(TypeOf(c)) != b[0] {
			t.Fatalf("type %d decoded as %s", b[0], TypeOf(c))
		}
	})
}

// Whatever decodes also applies or is refused: no bytes of a log stop the node or
// take it down.
func FuzzApply(f *testing.F) {
	for _, c := range allCommands() {
		b, err := Encode(c)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b)
	}
	f.Add([]byte("\x01" + `{"topic":{"name":"a\u0000b","id":"00112233aabbccdd","partitions":3}}`))
	f.Add([]byte("\x0c" + `{"id":""}`))
	m := newMachine(f, f.TempDir())
	m.ok(create("t"), create("c"))
	f.Fuzz(func(t *testing.T, b []byte) {
		c, err := Decode(b, NewestType)
		if err != nil {
			return
		}
		l := &raft.Log{Index: m.next, Term: 1, Type: raft.LogCommand, Data: b}
		m.next++
		if err := m.Apply(l).(Outcome).Err; errors.Is(err, ErrStopped) {
			t.Fatalf("%q (%s) stopped the node: %v", b, TypeOf(c), m.Err())
		}
	})
}

func FuzzFSMMeta(f *testing.F) {
	f.Add(fsmMeta{newest: 22, index: 1, txid: 2}.encode())
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, b []byte) {
		m, err := decodeFSMMeta(b)
		if err == nil && !bytes.Equal(m.encode(), b) {
			t.Fatalf("%x decodes to %+v, which encodes as %x", b, m, m.encode())
		}
	})
}
