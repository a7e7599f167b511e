package docs

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/testing/testutil"
)

// The rehearsals mostly wait, so they run side by side even where -parallel is 1.
func TestTheWayToASecuredCluster(t *testing.T) {
	testutil.Long(t)
	var wg sync.WaitGroup
	wg.Go(func() { t.Run("upgrade", rehearseUpgrade) })
	wg.Go(func() { t.Run("grow, shrink, replace", rehearseChangesOfMembers) })
	wg.Go(func() { t.Run("lose a volume and a machine", rehearseLosses) })
	wg.Wait()
}

func rehearseUpgrade(t *testing.T) {
	out := rehearse(t, shellBlocks(t, "docs/secure-cluster.md"))
	if strings.Count(out, "all replicas are in sync") != 6 || !strings.Contains(out, `{"id":1}`) || !strings.Contains(out, `{"id":2}`) {
		t.Error("want a whole cluster six times, and its messages after the upgrade and the restore")
	}
}

func rehearseChangesOfMembers(t *testing.T) {
	all := shellBlocks(t, "docs/secure-cluster.md")
	out := rehearse(t, slices.Concat(
		shellBlocks(t, "docs/secure-cluster.md#A secured cluster#Renew"),
		shellBlocks(t, "docs/scaling.md"),
		[]string{"narad consume orders --wait 1m\n"},
		all[len(all)-1:], // the end of the rehearsal
	))
	for _, want := range []string{"n4 is no longer a member", "n3 is no longer a member", `{"id":1}`} {
		if !strings.Contains(out, want) {
			t.Errorf("%s was not printed", want)
		}
	}
}

func rehearseLosses(t *testing.T) {
	all := shellBlocks(t, "docs/secure-cluster.md")
	add, _, _ := strings.Cut(shellBlocks(t, "docs/scaling.md")[0], "n4=") // only the shell function
	out := rehearse(t, slices.Concat(
		shellBlocks(t, "docs/secure-cluster.md#A secured cluster#Renew"),
		[]string{add},
		shellBlocks(t, "docs/recovery.md"),
		[]string{"echo after the losses\nuntil narad replay orders; do sleep 1; done\n"},
		all[len(all)-1:], // the end of the rehearsal
	))
	_, after, _ := strings.Cut(out, "after the losses")
	for _, want := range []string{`{"id":1}`, `{"id":2}`} {
		if !strings.Contains(after, want) {
			t.Errorf("%s was not replayed after the losses", want)
		}
	}
}

// rehearse runs blocks in one shell, word for word: but for the addresses, which are a corner of
// the loopback network that no other test has.
func rehearse(t *testing.T, blocks []string) (printed string) {
	needs(t, "bash", "curl", "openssl")
	dir := t.TempDir()
	elsewhere := strings.NewReplacer("127.0.0.", fmt.Sprintf("127.%d.%d.", 100+rand.N(100), rand.N(256)), ":794", ":894")
	script := elsewhere.Replace(strings.Join(blocks, ""))
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-c", strictShell+"trap 'tail -n 20 n?/narad.log' ERR\n"+script)
	cmd.Dir, cmd.Env = dir, []string{pathWithNarad(t), "NARAD_CONFIG_DIR=" + dir}
	cmd.SysProcAttr, cmd.WaitDelay = &syscall.SysProcAttr{Setpgid: true}, 10*time.Second
	out, err := cmd.CombinedOutput()
	if err != nil && cmd.Process != nil {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // the nodes that it left
	}
	t.Logf("%s", out)
	if err != nil {
		t.Fatal(err)
	}
	return string(out)
}
