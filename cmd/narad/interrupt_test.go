package main

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/testing/testutil"
)

// A node that is told to stop while it still looks for its cluster, and has not come up,
// has stopped gracefully: exit code 0, at once.
func TestStopWhileProbing(t *testing.T) {
	base := freeBase(t, 3)
	cmd := exec.Command(testutil.Binary(t), "serve", "--node-id", "n1", "--data-dir", t.TempDir())
	cmd.Env = []string{
		fmt.Sprint("NARAD_HTTP_ADDR=127.0.0.1:", base), fmt.Sprint("NARAD_CLUSTER_ADDR=127.0.0.1:", base+1),
		fmt.Sprintf("NARAD_CLUSTER_PEERS=n1@127.0.0.1:%d/%d,n2@127.0.0.1:%d/%d,n3@127.0.0.1:%d/%d", base+1, base, base+3, base+2, base+5, base+4),
		"NARAD_CLUSTER_SECRET=secret", "NARAD_SECURITY_ENABLED=false", "NARAD_SECURITY_ALLOW_INSECURE_CLUSTER=true",
	}
	var out output
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	testutil.Eventually(t, time.Minute, func() bool {
		return strings.Contains(out.String(), "raft metadata transport is plaintext") // the probe follows
	}, "its start")
	if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	select {
	case err := <-ended:
		if err != nil {
			t.Errorf("it ended with %v\n%s", err, out.String())
		}
	case <-time.After(30 * time.Second):
		_ = cmd.Process.Signal(os.Kill)
		t.Fatalf("it did not end\n%s", out.String())
	}
	if !strings.Contains(out.String(), "narad serve stopped") {
		t.Errorf("it did not say so\n%s", out.String())
	}
}

func TestCLI23CtrlCEndsACommandThatWaitsForInput(t *testing.T) {
	noLogin(t)
	binary := testutil.Binary(t)
	ctx, _ := testContext(t)
	cmd := exec.CommandContext(ctx, binary, "produce", "orders", "--lines", "-s", "127.0.0.1:1")
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	// More than a pipe holds: once that is written, the command reads.
	if _, err := fmt.Fprint(in, strings.Repeat("\n", 2<<20)); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); cmd.ProcessState.ExitCode() != exitFailure {
		t.Errorf("it ended with %v, want exit code %d", err, exitFailure)
	}
}
