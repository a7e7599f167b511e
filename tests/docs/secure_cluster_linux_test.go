package docs

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/testutil"
)

// The way to a secured cluster and through its upgrade, in one shell, word for word: but for the
// addresses, which are a corner of the loopback network that no other test has.
func TestTheWayToASecuredCluster(t *testing.T) {
	testutil.Long(t)
	needs(t, "bash", "curl", "openssl")
	dir := t.TempDir()
	if err := os.Symlink(testutil.Binary(t), filepath.Join(dir, "narad")); err != nil {
		t.Fatal(err)
	}
	elsewhere := strings.NewReplacer("127.0.0.", fmt.Sprintf("127.%d.%d.", 100+rand.N(100), rand.N(256)), ":794", ":894")
	script := elsewhere.Replace(strings.Join(shellBlocks(t, "docs/secure-cluster.md"), ""))
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-c", strictShell+"trap 'tail -n 20 n?/narad.log' ERR\n"+script)
	cmd.Dir, cmd.Env = dir, []string{"PATH=" + os.Getenv("PATH"), "NARAD_CONFIG_DIR=" + dir}
	cmd.SysProcAttr, cmd.WaitDelay = &syscall.SysProcAttr{Setpgid: true}, 10*time.Second
	out, err := cmd.CombinedOutput()
	if err != nil && cmd.Process != nil {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // the nodes that it left
	}
	t.Logf("%s", out)
	if err != nil || strings.Count(string(out), "all copies in sync") != 5 || !strings.Contains(string(out), `{"id":1}`) {
		t.Errorf("%v; want a whole cluster five times, and its message after the upgrade", err)
	}
}
