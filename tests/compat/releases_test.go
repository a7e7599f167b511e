package compat

import (
	"bytes"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/narad-mq/narad/internal/testing/testutil"
)

// release is a commit whose programs must keep working.
type release struct {
	commit string
	// conflicts are the findings that cannot be fixed without breaking a later release, by check.
	// docs/migrating.md gives the fix for each. The latest release has none.
	conflicts map[string][]string
}

var releases = []release{
	{commit: testutil.ReleaseFormat1, conflicts: map[string][]string{
		"client": {
			"ChildStatus: old is comparable, new is not",
			"Member.HeartbeatAge: changed from float64 to time.Duration",
			"Member: old is comparable, new is not",
			"PartitionStats: old is comparable, new is not",
			"TopicDetails.Partial: removed",
		},
		"metrics": {
			"label partition of narad_storage_flush_duration_seconds is gone",
			"label topic of narad_storage_flush_duration_seconds is gone",
			"label partition of narad_storage_fsync_duration_seconds is gone",
			"label topic of narad_storage_fsync_duration_seconds is gone",
			"label partition of narad_storage_high_watermark_persist_duration_seconds is gone",
			"label topic of narad_storage_high_watermark_persist_duration_seconds is gone",
			"label partition of narad_storage_retention_run_duration_seconds is gone",
			"label topic of narad_storage_retention_run_duration_seconds is gone",
		},
		"openapi": {
			"GET /v1/cluster/moves status 200 application/json .moves[].from_status always present is gone",
			"GET /v1/cluster/moves status 200 application/json .moves[].to_status always present is gone",
		},
	}},
	{commit: testutil.ReleaseFormat2},
}

func TestCPT1TheLatestReleaseHasNoExceptions(t *testing.T) {
	if r := releases[len(releases)-1]; len(r.conflicts) > 0 {
		t.Errorf("%s lists conflicts: restore what it offers instead", r.commit)
	}
}

// build is one version of the product: a release, or the working tree.
type build struct{ source, binary string }

func today(t *testing.T) build {
	t.Helper()
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	return build{root, testutil.Binary(t)}
}

func released(t *testing.T, commit string) build {
	t.Helper()
	return build{testutil.ReleaseSource(t, commit), testutil.ReleaseBinary(t, commit)}
}

func (b build) read(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(b.source, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func (b build) start(t *testing.T, env ...string) *testutil.Node {
	t.Helper()
	node := testutil.NewNode(t, t.TempDir())
	node.Binary, node.Env = b.binary, env
	node.Start()
	return node
}

// eachRelease fails for every finding of broken that is not a listed conflict of the check, and for
// every listed conflict that is no longer found.
func eachRelease(t *testing.T, check string, broken func(t *testing.T, old build) []string) {
	for _, r := range releases {
		t.Run(r.commit, func(t *testing.T) {
			found := broken(t, released(t, r.commit))
			for _, f := range found {
				if !slices.Contains(r.conflicts[check], f) {
					t.Errorf("breaks programs written against %s: %s", r.commit, f)
				}
			}
			for _, c := range r.conflicts[check] {
				if !slices.Contains(found, c) {
					t.Errorf("no longer a conflict, remove it from releases: %s", c)
				}
			}
		})
	}
}

// surface is a set of facts that a program may rely on, one line of text each.
type surface map[string]bool

// gone returns the facts of old that now lacks. old must have at least atLeast of them: a reader
// that no longer understands its input would otherwise pass.
func gone(t *testing.T, old, now surface, atLeast int) (lost []string) {
	t.Helper()
	if len(old) < atLeast {
		t.Fatalf("read only %d facts from the release, want at least %d", len(old), atLeast)
	}
	for _, fact := range slices.Sorted(maps.Keys(old)) {
		if !now[fact] {
			lost = append(lost, fact+" is gone")
		}
	}
	return lost
}

// run returns the standard output of a command, which must succeed.
func run(t *testing.T, dir string, argv ...string) string {
	t.Helper()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(t.Context(), argv[0], argv[1:]...)
	cmd.Dir, cmd.Stderr, cmd.Env = dir, &stderr, append(os.Environ(), "GOWORK=off")
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", strings.Join(argv, " "), err, out, &stderr)
	}
	return string(out)
}
