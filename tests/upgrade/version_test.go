package upgrade

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/narad-mq/narad/internal/testing/testutil"
)

func TestUPG4ABuildInACloneReportsItsCommit(t *testing.T) {
	testutil.Long(t)
	if info, err := os.Stat("../../.git"); err != nil || !info.IsDir() {
		t.Skip("the go command records the commit only in a git clone, not in a linked worktree")
	}
	t.Parallel()
	run := func(name string, args ...string) string {
		t.Helper()
		out, err := exec.Command(name, args...).CombinedOutput()
		if err != nil {
			t.Fatalf("%s %v: %v: %s", name, args, err, out)
		}
		return string(out)
	}
	n := testutil.NewNode(t, t.TempDir())
	n.Binary = filepath.Join(t.TempDir(), "narad")
	commit := run("git", "rev-parse", "HEAD")[:12]
	run("go", "build", "-buildvcs=true", "-o", n.Binary, "../../cmd/narad")

	line := strings.Fields(run(n.Binary, "--version"))
	if len(line) != 3 || !strings.HasPrefix(line[1], "v") || line[2] != "("+commit+")" {
		t.Fatalf("--version prints %q at commit %s", line, commit)
	}
	version := line[1]
	n.Start()
	if !n.Logged(`"version":"`+version+`"`, `"commit":"`+commit+`"`) {
		t.Errorf("the log does not name %s and %s", version, commit)
	}
	series := fmt.Sprintf("narad_build_info{commit=%q,goversion=%q,version=%q}", commit, runtime.Version(), version)
	if _, ok := n.Metric(series); !ok {
		t.Errorf("there is no %s", series)
	}
	testutil.Eventually(t, patience, func() bool {
		return strings.Contains(run(n.Binary, "cluster", "members", "--server", n.URL), version)
	}, "cluster members to show "+version)
}
