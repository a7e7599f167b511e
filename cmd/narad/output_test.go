package main

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/narad-mq/narad/internal/testing/testutil"
)

func TestCLI6TablesForPeopleAndJSONForPrograms(t *testing.T) {
	noLogin(t)
	node := testutil.NewNode(t, t.TempDir())
	node.Start()
	must(t, "", "ctx", "add", "here", "-s", node.URL, "-u", "ann", "-p", "s3cret")
	must(t, "", "topic", "create", "t", "--schema", `{"type":"object"}`)
	for _, line := range []string{
		"version", "ctx ls", "ctx select here", "server report", "user ls",
		"topic list", "topic describe t", "topic alter t --retention 7d", "topic schema t", "topic children t",
		"cluster members", "cluster wait", "cluster partitions", "cluster moves", "cluster rebalance", "cluster decommission n1 --abort",
	} {
		text, _ := must(t, "", strings.Fields(line)...)
		data, _ := must(t, "", strings.Fields(line+" --json")...)
		if text == "" || json.Valid([]byte(text)) || !json.Valid([]byte(data)) || strings.Contains(text+data, "s3cret") {
			t.Errorf("narad %s:\n%s\nwith --json:\n%s", line, text, data)
		}
	}
}

func TestCLI6NoCommandHidesTheJSONFlagWithItsOwn(t *testing.T) {
	for todo := []*cobra.Command{newRoot(stdio{})}; len(todo) > 0; todo = append(todo[1:], todo[0].Commands()...) {
		if todo[0].LocalNonPersistentFlags().Lookup("json") != nil {
			t.Errorf("%s does", todo[0].CommandPath())
		}
	}
}

func TestDurationsArePrintedAsTheyAreTyped(t *testing.T) {
	for _, text := range []string{"7d", "36h", "1h30m", "10m", "1m30s", "30s", "500ms", foreverWord} {
		if d, err := parseRetention(text); err != nil || durationText(d) != text {
			t.Errorf("%s is printed as %s: %v", text, durationText(d), err)
		}
	}
}
