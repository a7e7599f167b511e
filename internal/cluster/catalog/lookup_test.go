package catalog

import (
	"bytes"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil"
)

// What the produce path asks of the metastore per message allocates nothing and
// touches no database: it is answered with the database closed.
func TestLookupsAllocateNothing(t *testing.T) {
	m := newMachine(t, t.TempDir())
	m.ok(linked("t", idA, schema(1), nil))
	must(t, m.db.Close())
	s := m.Catalog
	for name, ask := range map[string]func() bool{
		"topic":          func() bool { v, ok := s.Topic("t"); return ok && v.OwnerOf(0) == "a" && v.SchemaCounter > 0 },
		"absent topic":   func() bool { _, ok := s.Topic("nope"); return !ok },
		"topics version": func() bool { return s.TopicsVersion() > 0 },
		"domain version": func() bool { return s.Version(DomainSchemas) > 0 },
	} {
		if n := testing.AllocsPerRun(100, func() {
			if !ask() {
				t.Errorf("%s: wrong answer", name)
			}
		}); n != 0 {
			t.Errorf("%s: %v allocations", name, n)
		}
	}
}

// A copy that cannot be made fails the snapshot alone: it is said, counted, leaves
// nothing behind, and the next attempt succeeds; applying goes on meanwhile.
func TestFailedCopyIsCountedAndTriedAgain(t *testing.T) {
	m := newMachine(t, t.TempDir())
	var log bytes.Buffer
	m.opts.Logger = slog.New(slog.NewTextHandler(&log, nil))
	m.ok(create("a"))
	dir := m.opts.Dir
	m.opts.Dir = filepath.Join(dir, "full")
	if _, err := m.Snapshot(); err == nil {
		t.Fatal("a snapshot without a place for its copy")
	}
	if n := testutil.ToFloat64(m.metrics.snapshotFailures); n != 1 {
		t.Errorf("counted %v", n)
	}
	if !strings.Contains(log.String(), `level=ERROR msg="metastore: could not copy the database for a raft snapshot"`) {
		t.Errorf("said %s", log.String())
	}
	m.ok(create("b"))
	m.opts.Dir = dir
	snap, err := m.Snapshot()
	must(t, err)
	snap.Release()
}
