package main

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/testing/testutil"
)

func TestQ14ConsumeSaysThatATopicIsPaused(t *testing.T) {
	node := testutil.NewNode(t, t.TempDir())
	node.Start()
	t.Setenv("NARAD_ADDR", node.URL)
	const notice = `narad: topic "jobs" is paused; .*narad topic resume jobs.*\n`
	must(t, "", "topic", "create", "jobs")
	_, stderr := must(t, "", "consume", "jobs")
	want(t, "an empty topic", stderr, "")
	must(t, "", "topic", "pause", "jobs")
	for _, wait := range []string{"0", "50ms"} {
		out, stderr := must(t, "", "consume", "jobs", "--wait", wait)
		want(t, "the output", out, "")
		want(t, "--wait "+wait, stderr, notice)
	}

	for _, flag := range []string{"--follow", "--stream"} {
		ctx, interrupt := context.WithTimeout(t.Context(), time.Minute)
		defer interrupt()
		notes := &interruptingWriter{interrupt: interrupt}
		run(ctx, []string{"consume", "jobs", flag}, stdio{in: strings.NewReader(""), out: &strings.Builder{}, err: notes})
		want(t, flag, notes.text.String(), notice+`0 message\(s\)\n`)
	}
}

func TestQ14ConsumeStreamNoticesALaterPause(t *testing.T) {
	startNode(t)
	must(t, "", "topic", "create", "jobs")
	f := follow(t, "consume", "jobs", "--stream", "--ack", "--raw")
	put(t, "jobs", 0, "first")
	f.await("first\n")
	must(t, "", "topic", "pause", "jobs")
	f.await(`topic "jobs" is paused`)
	f.stop()
}

func TestConsumeAcksThePreviousMessage(t *testing.T) {
	cl := startNode(t).Client()
	must(t, "", "topic", "create", "jobs", "--visibility", "1h")
	for _, payload := range []string{"a", "b", "c"} {
		put(t, "jobs", 0, payload)
	}
	out, _ := must(t, "", "consume", "jobs")
	fields := strings.Fields(out)
	handle := fields[len(fields)-1]
	out, _ = must(t, "", "consume", "jobs", "--ack-previous", handle, "--ack", "--raw")
	want(t, "the next message", out, "b\n")
	awaitDepth(t, cl, "jobs", 1, 0)

	code, out, stderr := cli(t, "", "consume", "jobs", "--ack-previous", handle, "--raw")
	if code != 1 || out != "c\n" || !strings.Contains(stderr, "ack "+handle) {
		t.Errorf("a stale handle: exit code %d, %q, %q", code, out, stderr)
	}
}

func TestConsumeStreamOutlivesARestart(t *testing.T) {
	node := startNode(t)
	must(t, "", "topic", "create", "jobs", "--visibility", "1h")
	f := follow(t, "consume", "jobs", "--stream", "--window", "1", "--ack", "--raw")
	put(t, "jobs", 0, "first")
	f.await("first\n")
	awaitDepth(t, node.Client(), "jobs", 0, 0)
	node.Stop()
	f.await("retrying")
	node.Start()
	put(t, "jobs", 0, "second")
	f.await("second\n")
	awaitDepth(t, node.Client(), "jobs", 0, 0)
	f.stop()
	want(t, "the output", f.out.String(), "first\nsecond\n")

	if code, _, stderr := cli(t, "", "consume", "absent", "--stream"); code != 1 || !strings.Contains(stderr, "absent") {
		t.Errorf("a missing topic: exit code %d, %q", code, stderr)
	}
}

func TestConsumeRejectsFlagsThatConflict(t *testing.T) {
	for _, flags := range []string{
		"--window 5", "--stream --window 0", "--stream --window 1001", "--stream --max 2", "--stream --wait 1s",
		"--follow --ack-previous h", "--stream --ack-previous h", "--ack-previous " + strings.Repeat("h,", 100) + "h",
	} {
		if code, _, stderr := cli(t, "", append([]string{"consume", "jobs"}, strings.Fields(flags)...)...); code != 64 {
			t.Errorf("%s: exit code %d, %q", flags, code, stderr)
		}
	}
}
