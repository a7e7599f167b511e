package docs

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/testing/testutil"
)

// The tour of remote replication and both ways to switch over are one session of a shell.
func TestTourOfTwoClusters(t *testing.T) {
	testutil.Long(t)
	if runtime.GOOS != "linux" {
		t.Skip("gives the tour an address of its own: Linux only")
	}
	t.Parallel()
	script := "set -euxo pipefail\ntrap 'kill $(jobs -p); wait; tail -n 5 *.log' EXIT\n"
	for _, page := range []string{"docs/remote.md", "docs/remote-failover.md"} {
		script += strings.Join(shellBlocks(t, page), "")
	}
	host := fmt.Sprintf("127.1.%d.%d:", os.Getpid()/250%250, 1+os.Getpid()%250)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-c", strings.ReplaceAll(script, "127.0.0.1:", host))
	cmd.Dir, cmd.Env = t.TempDir(), append(os.Environ(), pathWithNarad(t), "NARAD_CONFIG_DIR="+t.TempDir())
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(syscall.SIGTERM) }, time.Minute // so that the trap runs
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	if err != nil || !strings.Contains(string(out), "target_has_remote_children") || // RC-6
		!strings.Contains(string(out), "orders-west  -      0    west/orders  running, up to date") {
		t.Errorf("the tour ended with %v, or did not print what it says", err)
	}
}
