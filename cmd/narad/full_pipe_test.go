package main

import (
	"bytes"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/narad-mq/narad/internal/testing/testutil"
)

// Standard output and standard error share a pipe that nobody reads, as after 2>&1 | less.
func TestCLI23SignalsEndACommandWhoseOutputIsFull(t *testing.T) {
	cl := startNode(t).Client()
	must(t, "", "topic", "create", "t", "--visibility", "1h")
	large := strings.Repeat("x", 1<<20-1) + "\n" // more than a pipe holds
	must(t, large+large, "produce", "t", "--lines", "--committed", "--partition", "0")
	for line, signal := range map[string]os.Signal{
		"sub t":                               syscall.SIGTERM,
		"consume t --follow --ack --max 2":    os.Interrupt,
		"consume t --ack":                     syscall.SIGTERM,
		"sub t --peek --partition 0 --from 0": os.Interrupt,
		"replay t":                            syscall.SIGTERM,
		"topic peek t --preview-bytes 900000": os.Interrupt,
	} {
		r, w, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close()
		ctx, _ := testContext(t)
		cmd := exec.CommandContext(ctx, testutil.Binary(t), strings.Fields(line)...)
		cmd.Stdout, cmd.Stderr = w, w
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		w.Close()
		for got := make([]byte, 256); !bytes.Contains(got, []byte("xxxx")); {
			if _, err := io.ReadFull(r, got); err != nil {
				t.Fatalf("narad %s: %v, %q", line, err, got)
			}
		}
		if err := cmd.Process.Signal(signal); err != nil {
			t.Fatal(err)
		}
		if err := cmd.Wait(); !cmd.ProcessState.Exited() {
			t.Fatalf("narad %s after %v: %v", line, signal, err)
		}
		awaitDepth(t, cl, "t", 2, 0) // nothing is acked, and what was leased is given back
	}
}
