package main

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// interruptingWriter plays a user who presses Ctrl-C at the first output.
type interruptingWriter struct {
	text      strings.Builder
	interrupt func()
}

func (w *interruptingWriter) Write(p []byte) (int, error) {
	defer w.interrupt()
	return w.text.Write(p)
}

func TestQ8RedriveAndQ14PauseCommandsAcrossAKill(t *testing.T) {
	node := testutil.NewNode(t, t.TempDir())
	node.Start()
	topic := func(args, pattern string) {
		t.Helper()
		t.Setenv("NARAD_ADDR", node.URL)
		out, _ := must(t, "", strings.Fields("topic "+args)...)
		want(t, args, out, `(?s)`+pattern)
	}
	topic("create from --visibility 1h", `.*`)
	topic("create to", `.*`)
	for range 3 {
		if _, err := node.Client().ProduceCommitted(t.Context(), "from", client.Message{Payload: []byte("1")}); err != nil {
			t.Fatal(err)
		}
	}
	for args, code := range map[string]int{
		"redrive from": exitFailure, "redrive from --cancel": exitFailure, "redrive from --status --limit 1": exitUsage,
		"pause from --reason x": exitUsage, "resume from --accept-target": exitUsage,
	} {
		if got, _, stderr := cli(t, "", strings.Fields("topic "+args)...); got != code {
			t.Errorf("%s: exit code %d, want %d: %s", args, got, code, stderr)
		}
	}
	topic("redrive from --to to --limit 1", `redrive \w{32} completed: 1 moved, 0 left, 0 failed\n`)
	must(t, "", "consume", "from", "--wait", "10s") // the lease keeps the next tasks running
	topic("pause from", `.*Paused: +true\n.*`)
	topic("redrive from --to to --no-wait", `redrive \w{32} running: 0 moved, 2 left, 0 failed\n`)
	topic("redrive from --cancel", `redrive \w{32} cancel.*`)
	testutil.Eventually(t, time.Minute, func() bool {
		tasks, err := node.Client().Redrives(t.Context(), "from")
		return err == nil && !tasks[0].Active()
	}, "the task to end")

	ctx, interrupt := context.WithCancel(t.Context())
	stderr := &interruptingWriter{interrupt: interrupt}
	code := run(ctx, strings.Fields("topic redrive from --to to"), stdio{in: strings.NewReader(""), out: &strings.Builder{}, err: stderr})
	if want(t, "Ctrl-C", stderr.text.String(), `(?s)0 moved, \d left, 0 failed\nThe redrive keeps running.*`); code != exitFailure {
		t.Errorf("exit code %d after Ctrl-C", code)
	}
	node.Kill() // ends the lease
	node.Start()
	testutil.Eventually(t, time.Minute, func() bool {
		tasks, err := node.Client().Redrives(t.Context(), "from")
		return err == nil && !tasks[0].Active()
	}, "the task to continue")
	topic("redrive from --status", `ID .*completed.*cancelled.*completed.*\(source\) +completed +0 +0 +3\n`)
	topic("describe from", `.*Paused: +true\n.*0 ready, 0 leased.*`)
	topic("describe to", `.*3 ready, 0 leased.*`)
	if out, _ := must(t, "", "topic", "resume", "from"); strings.Contains(out, "Paused") {
		t.Errorf("after a resume: %s", out)
	}
}

func TestRedriveProgress(t *testing.T) {
	for terminal, text := range map[bool]string{
		false: "0 moved, 3 left, 0 failed\n2 moved, 0 left, 1 failed\n",
		true: "\r[                              ] 0 moved, 3 left, 0 failed\x1b[K\r[==========                    ] 1 moved, 2 left, 0 failed\x1b[K" +
			"\r[==============================] 2 moved, 0 left, 1 failed\x1b[K\r\x1b[K",
	} {
		var out strings.Builder
		p, now := redriveProgress{to: &out, terminal: terminal}, time.Now()
		for i, task := range []client.RedriveTask{{Left: 3}, {Moved: 1, Left: 2}, {Moved: 2, Failed: 1}, {Moved: 2, Failed: 1}} {
			p.update(task, now.Add(time.Duration(i)*redriveLineGap/2))
		}
		if p.end(); out.String() != text {
			t.Errorf("terminal %t: %q", terminal, out.String())
		}
	}
}
