package main

import (
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/narad-mq/narad/internal/testing/testutil"
)

// manual returns a section of docs/cli.md.
func manual(t *testing.T, heading string) string {
	t.Helper()
	doc, err := os.ReadFile("../../docs/cli.md")
	_, section, found := strings.Cut(string(doc), "\n## "+heading+"\n")
	if err != nil || !found {
		t.Fatalf("docs/cli.md has no section %q: %v", heading, err)
	}
	section, _, _ = strings.Cut(section, "\n## ")
	return section
}

// firstColumn returns the code spans in the first column of a section's tables, sorted.
func firstColumn(text string) (spans []string) {
	for _, cell := range regexp.MustCompile(`(?m)^\|[^|]*`).FindAllString(text, -1) {
		for _, m := range regexp.MustCompile("`([^`]+)`").FindAllStringSubmatch(cell, -1) {
			spans = append(spans, m[1])
		}
	}
	slices.Sort(spans)
	return spans
}

func TestTheManualListsEveryCommand(t *testing.T) {
	var commands []string
	eachCommand(newRoot(stdio{}), func(c *cobra.Command) {
		path, ok := strings.CutPrefix(c.CommandPath(), "narad ")
		isGroup := slices.Contains([]string{"bench", "cluster", "ctx", "remote", "server", "topic", "user", "user key"}, path)
		if ok && !c.Hidden && !isGroup && !strings.HasPrefix(path, "completion ") {
			commands = append(commands, path)
		}
	})
	slices.Sort(commands)
	if listed := firstColumn(manual(t, "Commands")); !slices.Equal(listed, commands) {
		t.Errorf("docs/cli.md lists\n%q\nthe commands are\n%q", listed, commands)
	}
}

func TestTheManualNamesEveryGlobalFlagAndVariable(t *testing.T) {
	text := manual(t, "Contexts and environment") + manual(t, "Output") + manual(t, "Shell completion")
	names := append(environment[:], configDirEnv, completionTimeoutEnv)
	newRoot(stdio{}).PersistentFlags().VisitAll(func(f *pflag.Flag) { names = append(names, "--"+f.Name) })
	for _, name := range append(names, defaultServer) {
		if !strings.Contains(text, "`"+name+"`") {
			t.Errorf("docs/cli.md does not name %s", name)
		}
	}
}

func TestTheManualsExitCodes(t *testing.T) {
	noLogin(t)
	node := testutil.NewNode(t, t.TempDir())
	node.Env = []string{"NARAD_HTTP_SHUTDOWN_DELAY=1h"}
	node.Start()
	t.Setenv("NARAD_ADDR", node.URL)
	pausedChild, _ := topicServer(t)
	seen := map[string]bool{}
	check := func(what string, got, want int) {
		seen[strconv.Itoa(want)] = true
		if got != want {
			t.Errorf("%s: exit code %d, want %d", what, got, want)
		}
	}
	for _, c := range []struct {
		line string
		code int
	}{
		{"topic create orders", 0},
		{"consume orders", 0},
		{"topic create orders", 1},
		{"consume missing", 1},
		{"ack orders 0:0:1", 1},
		{"topic wait orders audit --lag-zero --timeout 1ms -s " + pausedChild, 1},
		{"topic wait orders west --lag-zero -s " + pausedChild, 2},
		{"frobnicate", 64},
		{"consume", 64},
		{"consume orders --frobnicate", 64},
		{"consume orders --wait soon", 64},
		{"completion tcsh", 64},
	} {
		code, out, errOut := cli(t, "", strings.Fields(c.line)...)
		check(c.line, code, c.code)
		if c.code != 0 && (out != "" || !strings.HasPrefix(errOut, "narad: ")) {
			t.Errorf("%s printed %q, and on standard error %q", c.line, out, errOut)
		}
	}
	for i, c := range []struct {
		signal syscall.Signal
		code   int
	}{{syscall.SIGINT, 130}, {syscall.SIGTERM, 143}} {
		if i > 0 {
			node.Start()
		}
		// Two signals in quick succession can arrive as one, so repeat it.
		testutil.Eventually(t, time.Minute, func() bool { return node.Signal(c.signal) != nil }, "the node to exit")
		check("a node after a second "+c.signal.String(), node.Wait(time.Minute), c.code)
	}
	if listed, tested := firstColumn(manual(t, "Exit codes")), slices.Sorted(maps.Keys(seen)); !slices.Equal(listed, tested) {
		t.Errorf("docs/cli.md lists the exit codes %q, and this test covers %q", listed, tested)
	}
}
