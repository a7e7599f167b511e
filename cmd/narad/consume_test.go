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

	ctx, interrupt := context.WithTimeout(t.Context(), time.Minute)
	defer interrupt()
	notes := &interruptingWriter{interrupt: interrupt}
	run(ctx, []string{"consume", "jobs", "--follow"}, stdio{in: strings.NewReader(""), out: &strings.Builder{}, err: notes})
	want(t, "--follow", notes.text.String(), notice+`0 message\(s\)\n`)
}
