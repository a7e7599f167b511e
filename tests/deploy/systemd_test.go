package deploy

import (
	"bytes"
	"os/exec"
	"testing"
)

func TestDEP9_Unit(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("systemd-analyze"); err != nil {
		t.Skip("systemd is not installed")
	}
	text := read(t, repository, "deploy/systemd/narad.service")
	unit := write(t, bytes.ReplaceAll(text, []byte("/usr/local/bin/narad"), []byte("/bin/true")), t.TempDir(), "narad.service")
	// What systemd does not understand it only warns of.
	if out, err := tool("systemd-analyze", "verify", unit).CombinedOutput(); err != nil || bytes.Contains(out, []byte("narad.service")) {
		t.Errorf("%v\n%s", err, out)
	}
	succeeds(t, tool("systemd-analyze", "security", "--offline=true", "--threshold=20", unit))
}
