package backup

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/config"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/storage/commitlog"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/testing/disktest"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

func unhex(s string) string {
	b, err := hex.DecodeString(strings.ReplaceAll(s, " ", ""))
	if err != nil {
		panic(err)
	}
	return string(b)
}

var (
	// segment is the worked example of package commitlog: one record, of partition 3.
	segment = unhex("4e534731 00112233aabbccdd 00000003 0000000000000000 0102030405060708 b3367b37" +
		"cafe 0102030405060708 00 00000001 0000000000000000 0000000000000000 00000017 00000017 6f9a99a0 0b9b8fec" +
		"00000013 02 02 6b31 0000018bcfe56800 7b226e223a317d")
	record = unhex("03 00000001 74 00000010") + "00112233aabbccdd" + unhex("00000000 00000001 0000018bcfe56800 0000000000000007 0000000000000001 00 00000001 78")
	quiet  = slog.New(slog.DiscardHandler)
)

func extent(oldest, end int64, files ...peer.Sidecar) string {
	return "P" + string(peer.Extent{Oldest: oldest, End: end, Files: files}.Encode())
}

// golden is the entries of an archive, each its kind and its body.
func golden() []string {
	return []string{
		0: `H{"cluster":"000102030405060708090a0b0c0d0e0f","began":"2023-11-14T22:13:20Z","entry_types":42}`,
		1: "A" + record,
		2: `U{"username":"admin","root":true,"password_hash":"x"}`,
		3: `M{"offsets":8}`,
		4: `T{"name":"t","id":"00112233aabbccdd","partitions":4,"schemas":{"1":"e30="}}`,
		5: extent(0, 0), extent(9, 9),
		7:  extent(2, 7),
		8:  "F" + string(peer.Frames{Chunk: commitlog.Chunk{Next: 7}, Expired: true}.Encode()),
		9:  extent(0, 3, peer.Sidecar{Name: "consumer.position", Data: []byte("acked")}),
		10: "F" + unhex("00 0000000000000001") + segment[:36] + unhex("00000046") + segment[36:],
		11: "F" + string(peer.Frames{Chunk: commitlog.Chunk{Next: 3}}.Encode()),
		12: `T{"name":"u","id":"00112233aabbccee","partitions":3}`, "D", "E",
	}
}

// seal makes an archive whose checksums hold.
func seal(entries []string) []byte {
	var b bytes.Buffer
	w := newWriter(&b)
	for _, e := range entries {
		if e != "" {
			_ = w.put(e[0], []byte(e[1:]))
		}
	}
	_ = w.to.Flush()
	return b.Bytes()
}

func verify(t *testing.T, archive []byte) (Summary, error) {
	return Verify(t.Context(), bytes.NewReader(archive), func(_, _, _ int64) {})
}

func target(fsys disk.FS) Target {
	return Target{
		FS: fsys, Dir: "/data", Node: "n1", Seed: func(*catalog.Seed) error { return nil },
		Clock: clock.Real(), Logger: quiet, Progress: func(_, _, _ int64) {},
	}
}

func emptyVolume() *disktest.Sim {
	sim := disktest.NewSim(1)
	if err := disk.MkdirDurable(sim, "/data"); err != nil {
		panic(err)
	}
	return sim
}

func TestGolden(t *testing.T) {
	s, err := verify(t, seal(golden()))
	const digest = "e767a29a1914893d76981697df59bff4af8e21aac694c58e7c965c8edf19215b"
	if err != nil || s.Digest != digest || s.Topics != 1 || s.Users != 1 || s.Messages != 1 || s.Accepted != 1 || s.Unreadable != 2 {
		t.Fatalf("%+v, %v", s, err)
	}
}

func TestBAK5EveryCutAndEveryFlipIsRefused(t *testing.T) {
	whole := seal(golden())
	for i := range whole {
		flipped := slices.Clone(whole)
		flipped[i] ^= 1 << (i % 8)
		for _, bad := range [][]byte{whole[:i], flipped, slices.Concat(whole, whole[:i+1])} {
			if _, err := verify(t, bad); !errors.Is(err, model.ErrCorrupt) {
				t.Fatalf("byte %d, %d in all: %v", i, len(bad), err)
			}
		}
	}
}

func TestBAK5HostileArchivesAreRefused(t *testing.T) {
	for _, c := range []struct {
		entry          int
		old, new, want string // old "" is all of it
	}{
		{0, ":42", ":255", "newer release"},
		{0, "", "", "want one of"},
		{1, "", "A\x03", "ingress record"},
		{2, "admin", "", "username"},
		{4, `"t"`, `"../t"`, "path element"},
		{4, `"t"`, `"u"`, "comes twice"},
		{4, ":4", ":100001", "partitions"},
		{4, ":4", ":0", "partitions"},
		{4, ":4", ":5", "want one of"},
		{4, ":4", `:4,"retention_ms":-1`, "range"},
		{4, ":4", `:4,"remote":{}`, "remote child"},
		{4, ":4", `:4,"colour":1`, "unknown field"},
		{4, ":4", `:4,"parent":"u"`, "not a child"},
		{4, ":4", `:4,"parent":"t","children":["t"]`, "cannot have"},
		{4, `"1"`, `"-1"`, "schema version"},
		{4, "ccdd", "ccde", "incarnation"},
		{5, "", extent(-1, 0), "offsets"},
		{7, "", extent(2, 6), "want some of"},
		{9, "", extent(0, 3, peer.Sidecar{Name: "../../../../x.offset"}), "not a sidecar file"},
		{9, "", extent(0, 3, peer.Sidecar{Name: "hwm"}), "not a sidecar file"},
		{10, `{"n":1}`, `{"n":2}`, "damaged"},
		{11, "", golden()[10], "after offset"},
		{14, "", "Xno\x1b[2J", `failed: "no\x1b[2J"`},
	} {
		entries := golden()
		if c.old == "" {
			c.old = entries[c.entry]
		}
		entries[c.entry] = strings.Replace(entries[c.entry], c.old, c.new, 1)
		sim := emptyVolume()
		_, unverified := verify(t, seal(entries))
		_, _, err := Restore(t.Context(), bytes.NewReader(seal(entries)), target(sim))
		if _, start := ReadReceipt(sim, "/data"); err == nil || !strings.Contains(err.Error(), c.want) || start == nil || unverified == nil {
			t.Errorf("%q: restore: %v, want %q; verify: %v; start: %v", c.new, err, c.want, unverified, start)
		}
	}
}

func TestBounds(t *testing.T) {
	for length, want := range map[string]string{"02000000": "cut short", "02000001": "at most"} {
		if _, err := verify(t, []byte(magic+"H"+unhex(length))); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("entry of %s bytes: %v, want %q", length, err, want)
		}
	}
	s := scanner{metadata: metadataBytesMax - 2, body: []byte("{}")}
	if at, past := s.decode(&manifest{}), s.decode(&manifest{}); at != nil || past == nil {
		t.Errorf("metadata at its bound: %v, past it: %v", at, past)
	}
}

// The checksums are made anew, or nothing behind them would be reached.
func FuzzRestore(f *testing.F) {
	for i, e := range golden() {
		f.Add(uint8(i), e)
	}
	f.Fuzz(func(t *testing.T, i uint8, entry string) {
		_, _ = verify(t, []byte(magic+entry))
		entries, sim := golden(), emptyVolume()
		entries[int(i)%len(entries)] = entry
		_, _, _ = Restore(t.Context(), bytes.NewReader(seal(entries)), target(sim))
		if top, err := sim.List("/"); err != nil || len(top) != 1 {
			t.Fatalf("beside the data directory: %v, %v", top, err)
		}
	})
}

func TestBAK7WholeOrRefusedAfterACrashOrFailureAtEveryCall(t *testing.T) {
	run := func(sim *disktest.Sim) error {
		_, _, err := Restore(t.Context(), bytes.NewReader(seal(golden())), target(sim))
		return err
	}
	whole := 0
	check := func(sim *disktest.Sim, _ int) {
		receipt, err := ReadReceipt(sim, "/data")
		if _, none := sim.Stat("/data/topics"); err != nil || receipt == nil && errors.Is(none, os.ErrNotExist) {
			return
		}
		whole++
		wal, err := sim.List("/data/ingress/produce")
		if len(wal) == 0 {
			t.Fatalf("a node would start without its WAL: %v", err)
		}
		for name, want := range map[string]string{
			"topics/t/p00003/00000000000000000000.log": segment, "topics/t/p00003/consumer.position": "acked", "topics/t/p00003/hwm": "\x00\x03",
			"topics/t/p00001/00000000000000000009.log": "", "topics/t/p00002/00000000000000000007.log": "",
			"ingress/produce/" + wal[0].Name: record, "identity": "n1",
		} {
			if b, err := sim.Dump("/data/" + name); err != nil || !strings.Contains(string(b), want) {
				t.Errorf("a node would start with %s as %q, %v", name, b, err)
			}
		}
	}
	testutil.CrashPoints(t, emptyVolume, run, check)
	testutil.FailPoints(t, emptyVolume, disktest.Rule{Err: errors.New("injected")}, run, func(sim *disktest.Sim, k int, _ error) { check(sim.Crash(1), k) })
	if whole == 0 {
		t.Error("no restore came to its end")
	}
}

func TestBAK6OnlyNodesThatWereGivenTheSameAreOneCluster(t *testing.T) {
	seen := map[model.ID]bool{}
	isNew := func(archive []string, node, token string, ids ...string) bool {
		to := target(emptyVolume())
		to.Node, to.Token = node, token
		for _, id := range ids {
			to.Peers = append(to.Peers, config.Peer{ID: id[:1], RaftAddr: id + ":1"})
		}
		_, r, err := Restore(t.Context(), bytes.NewReader(seal(archive)), to)
		if err != nil || r.Cluster == r.Original {
			t.Fatalf("%+v, %v", r, err)
		}
		defer func() { seen[r.Cluster] = true }()
		return !seen[r.Cluster]
	}
	if isNew(golden(), "a", "x", "a", "b", "c") == isNew(golden(), "b", "x", "c", "b", "a") {
		t.Error("two nodes of one restore are of two clusters")
	}
	others := []bool{
		isNew(golden(), "a", "y", "a", "b", "c"), isNew(golden(), "a", "x", "a", "b", "c-elsewhere"),
		isNew(slices.Delete(golden(), 1, 2), "a", "x", "a", "b", "c"), isNew(golden(), "a", ""), isNew(golden(), "a", ""),
	}
	if slices.Contains(others, false) {
		t.Errorf("another cluster: %v", others)
	}
}

func TestBAK4PartitionsAreSpreadAndChildrenKeptApart(t *testing.T) {
	s := newRestorer(&Target{Peers: []config.Peer{{ID: "a"}, {ID: "b"}, {ID: "c"}}})
	for _, topic := range []model.Topic{{Name: "child", Parent: "parent"}, {Name: "other", Replicas: 2}, {Name: "parent"}} {
		for p := range 4 {
			s.assign(&topic, p)
		}
	}
	const want = "map[child:[[b] [c] [a] [b]] other:[[b c] [c a] [a b] [b c]] parent:[[a] [b] [c] [a]]]"
	if got := fmt.Sprint(s.copies); got != want {
		t.Errorf("%s\nwant %s", got, want)
	}
}

func TestBAK2ArchiveSaysWhatAChildCannotGetFromItsParent(t *testing.T) {
	for cursor, want := range map[string]string{
		`{"epoch":"e","next_offset":4}`: `"uncopied":{"b":3}`,
		`{"epoch":"f","next_offset":7}`: `"uncopied":{"b":6}`, // from its attach point
		`{"epoch":"e","next_offset":7}`: `"replicas":1,"removed":{"a":5}}`,
	} {
		g := golden()
		s, err := verify(t, seal([]string{
			g[0], g[3], `T{"name":"a","id":"00112233aabbccdd","partitions":1,"children":["b"]}`,
			extent(2, 7, peer.Sidecar{Name: "fanout-b.offset", Data: []byte(cursor)}), g[8],
			`T{"name":"b","id":"00112233aabbccee","partitions":1,"parent":"a","attach_epoch":"e","attach_offsets":[1]}`, extent(0, 0), "E",
		}))
		if said, _ := json.Marshal(s); err != nil || !strings.Contains(string(said), want) {
			t.Errorf("cursor %s: %s, %v; want %s", cursor, said, err, want)
		}
	}
}

func TestBAK2WhatWasAckedIsNotMissed(t *testing.T) {
	// The worked example of package position: all up to 41 is acked, and 44, 45 and 48.
	slot := make([]byte, 4096)
	copy(slot, unhex("4e504f31 5521ebdd 0000000000000007 0000000000000029 00112233aabbccdd 00000002 00000004 02020201"))
	x := peer.Extent{Oldest: 10, End: 60, Files: []peer.Sidecar{{Name: "consumer.position", Data: slot}}}
	for until, want := range map[int64]int64{10: 0, 42: 0, 43: 1, 45: 2, 50: 5} {
		if got := unacked(x, "00112233aabbccdd", until); got != want {
			t.Errorf("before %d: %d, want %d", until, got, want)
		}
	}
}

// A purge overtook the reader of a partition: a log has no gaps, so it is restored from behind that.
func TestBAK2WhatIsNotRestoredIsNotCountedAsHeld(t *testing.T) {
	g, sim := golden(), emptyVolume()
	g[9] = extent(0, 4)
	g = slices.Insert(g, 12, "F"+string(peer.Frames{Chunk: commitlog.Chunk{Next: 4}, Expired: true}.Encode()))
	s, _, err := Restore(t.Context(), bytes.NewReader(seal(g)), target(sim))
	if _, gone := sim.Dump("/data/topics/t/p00003/00000000000000000000.log"); err != nil || gone == nil {
		t.Fatalf("%v; the first segment: %v", err, gone)
	}
	if s.Messages != 0 || s.Unreadable != 0 || s.Removed["t"] != 5+4 {
		t.Errorf("%d messages, %d unreadable, removed %v", s.Messages, s.Unreadable, s.Removed)
	}
}
