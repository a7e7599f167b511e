package datadir

import (
	"errors"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/testing/disktest"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

func TestDirsStayBelowTopics(t *testing.T) {
	if dir, err := PartitionDir("data", "orders", 3); err != nil || dir != "data/topics/orders/p00003" {
		t.Fatal(dir, err)
	}
	for _, name := range []string{"", ".", "..", "a/b", "/etc", `a\b`, "a\x00b", strings.Repeat("x", 256)} {
		if dir, err := TopicDir("data", name); err == nil {
			t.Errorf("topic %q became %q", name, dir)
		}
		if _, err := PartitionDir("data", name, 0); err == nil {
			t.Errorf("partition of topic %q", name)
		}
	}
	for _, p := range []int{-1, partitionsMax} {
		if _, err := PartitionDir("data", "orders", p); !errors.Is(err, model.ErrInvalid) {
			t.Errorf("partition %d: %v", p, err)
		}
	}
}

var start = time.Date(2026, 2, 1, 12, 0, 0, 0, time.UTC)

const (
	idA = model.Incarnation("00112233aabbccdd")
	idB = model.Incarnation("ffeeddccbbaa9988")
)

func TestMarker(t *testing.T) {
	fsys := disktest.NewSim(1)
	dir, err := TopicDir("data", "t")
	if err != nil {
		t.Fatal(err)
	}
	if id, err := ReadMarker(fsys, dir); id != "" || err != nil {
		t.Fatalf("absent: %q %v", id, err)
	}
	if err := WriteMarker(fsys, dir, "short"); err == nil {
		t.Fatal("a bad id was written")
	}
	if err := WriteMarker(fsys, dir, idA); err != nil {
		t.Fatal(err)
	}
	if b, err := fsys.Dump(path.Join(dir, MarkerName)); err != nil || string(b) != string(idA) {
		t.Fatalf("bytes %q %v", b, err)
	}
	crashed := fsys.Crash(1)
	for content, want := range map[string]model.Incarnation{
		string(idA): idA, " \t" + string(idA) + "\r\n": idA, "": "", "xyz": "", strings.Repeat("0", 100): "",
	} {
		if err := crashed.Corrupt(path.Join(dir, MarkerName), func([]byte) []byte { return []byte(content) }); err != nil {
			t.Fatal(err)
		}
		if id, err := ReadMarker(crashed, dir); id != want || (err == nil) != (want != "") {
			t.Errorf("marker %q reads as %q, %v", content, id, err)
		}
	}
}

func TestSetAside(t *testing.T) {
	fsys := disktest.NewSim(1)
	dir, _ := TopicDir("data", "t")
	for i, want := range []string{dir + ".stale-" + string(idA), dir + ".stale-" + string(idA) + "." + "1769947200000000000"} {
		if err := WriteMarker(fsys, dir, idA); err != nil {
			t.Fatal(err)
		}
		got, err := SetAside(fsys, dir, idA, start)
		if err != nil || got != want {
			t.Fatalf("round %d: %q %v, want %q", i, got, err, want)
		}
		fsys = fsys.Crash(int64(i)) // the rename is durable
		if id, err := ReadMarker(fsys, want); id != idA || err != nil {
			t.Fatalf("%q %v", id, err)
		}
		if id, err := ReadMarker(fsys, dir); id != "" || err != nil {
			t.Fatalf("%q %v", id, err)
		}
	}
	if err := WriteMarker(fsys, dir, idB); err != nil {
		t.Fatal(err)
	}
	if _, err := SetAside(fsys, dir, idA, start); err == nil {
		t.Fatal("both names taken, and something was replaced")
	}
	if _, err := SetAside(fsys, dir, "", start); err == nil {
		t.Fatal("no id")
	}
	if _, err := SetAside(fsys, "data/topics/none", idA, start.Add(1)); err == nil {
		t.Fatal("a missing directory")
	}
}

// Power cuts at every call of setting aside and starting afresh: the old records
// are under one of the two names, never under the new incarnation's marker.
func TestSetAsideCrash(t *testing.T) {
	dir, _ := TopicDir("data", "t")
	testutil.CrashPoints(t, func() *disktest.Sim {
		s := disktest.NewSim(5)
		if err := WriteMarker(s, dir, idA); err != nil {
			t.Fatal(err)
		}
		if err := disk.WriteFileAtomic(s, path.Join(dir, "log"), []byte("old")); err != nil {
			t.Fatal(err)
		}
		return s
	}, func(s *disktest.Sim) error {
		_, err := SetAside(s, dir, idA, start)
		if err != nil {
			return err
		}
		return WriteMarker(s, dir, idB)
	}, func(s *disktest.Sim, _ int) {
		old := dir
		if id, err := ReadMarker(s, dir); err != nil || id != idA {
			old += ".stale-" + string(idA)
		}
		if id, err := ReadMarker(s, old); err != nil || id != idA {
			t.Fatalf("old incarnation: %q %v", id, err)
		}
		if b, err := disk.ReadFile(s, path.Join(old, "log"), 10); err != nil || string(b) != "old" {
			t.Fatalf("%q %v", b, err)
		}
	})
}

func FuzzParseStale(f *testing.F) {
	for _, s := range []string{"a.stale-" + string(idA), "a.stale-" + string(idA) + ".12", ".stale-", "a.stale-x", "a.stale-" + string(idA) + "."} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		topic, id, ok := ParseStale(s)
		if !ok {
			return
		}
		if topic == "" || !strings.HasPrefix(s, topic+staleInfix+string(id)) {
			t.Fatalf("%q parsed as %q, %q", s, topic, id)
		}
		if _, err := model.ParseIncarnation(string(id)); err != nil {
			t.Fatal(err)
		}
	})
}
