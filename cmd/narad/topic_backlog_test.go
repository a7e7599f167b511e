package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// What each command has answered is still so after a kill.
func TestQ39BacklogCommandsAcrossKills(t *testing.T) {
	node := testutil.NewNode(t, t.TempDir())
	node.Start()
	topic := func(args, pattern string) {
		t.Helper()
		t.Setenv("NARAD_ADDR", node.URL)
		out, _ := must(t, "", strings.Fields("topic "+args)...)
		want(t, args, out, `(?s)`+pattern)
	}
	topic("create orders --schema true", `.*`)
	topic("alter orders --schema null --visibility 5m", `.*Visibility timeout: +5m\n.*Schema: +none \(removed by version 2\)\n`)
	topic("describe orders", `.*Schema: +none \(removed by version 2\)\n.*`)
	must(t, "one\ntwo words\n", "produce", "orders", "--lines", "--partition", "1")
	testutil.Eventually(t, time.Minute, func() bool {
		out, _ := must(t, "", "topic", "describe", "orders")
		return strings.Contains(out, "2 ready, 0 leased")
	}, "the messages to be counted")
	topic("peek orders --preview-bytes 3", `PARTITION .*\n1 +0 .* one\n1 +1 .* 9B +- +two\.\.\.\n`)
	for _, args := range []string{"topic purge orders", "topic seek orders --to newest", "topic seek orders -f"} {
		if code, _, _ := cli(t, "", strings.Fields(args)...); code == 0 {
			t.Errorf("%s was done", args)
		}
	}
	cl, err := client.New(node.URL)
	if err != nil {
		t.Fatal(err)
	}
	if done, err := cl.Purge(t.Context(), "orders", client.PurgeOptions{Pin: client.Partition(-2)}); err == nil {
		t.Errorf("a purge of partition -2 was done: %+v", done)
	}
	for _, step := range []struct{ args, says, ready string }{
		{"purge orders -f", `2 message\(s\) purged, 0B freed\n`, "0"},
		{"seek orders -f --to 1h --partition 1", `PARTITION +GOES ON AT\n1 +0\n`, "2"},
	} {
		topic(step.args, step.says)
		node.Kill()
		node.Start()
		topic("list", `.*\norders +3 +7d +- +`+step.ready+` +0 .*`)
	}
	topic("purge orders -f --storage", `2 message\(s\) purged, [1-9]\d+B freed\n`)
}

func TestQ32PurgeSaysWhyMessagesStay(t *testing.T) {
	noLogin(t)
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"purged":0,"freed_bytes":0,"kept":367}`)
	}))
	defer node.Close()
	out, _ := must(t, "", "-s", node.URL, "topic", "purge", "orders", "-f", "--acked-only")
	want(t, "purge", out, `(?s).*\n367 message\(s\) stay on disk.*only whole.*Ack .*purge again.*`)
}

// A node whose metadata is not current refuses a purge later than other requests are given up.
func TestQ32PurgeWaitsForTheRefusal(t *testing.T) {
	testutil.Long(t)
	noLogin(t)
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case <-time.After(client.DefaultTimeout + time.Second):
			http.Error(w, `{"error":"repeat it for partitions [0]","code":"incomplete"}`, http.StatusServiceUnavailable)
		case <-r.Context().Done():
		}
	}))
	defer node.Close()
	if _, _, said := cli(t, "", "-s", node.URL, "topic", "purge", "orders", "-f", "--acked-only"); !strings.Contains(said, "repeat it for partitions") {
		t.Errorf("it says %s", said)
	}
}

func TestQ33PeekShowsHeadersAndDeadLetterReasonsAsText(t *testing.T) {
	table := func(headers ...map[string]string) string {
		var seen []client.Peeked
		for _, h := range headers {
			seen = append(seen, client.Peeked{Delivery: client.Delivery{Payload: []byte("job"), Headers: h}, Size: 3})
		}
		var out strings.Builder
		printPeeked(&out, seen, false)
		return out.String()
	}
	want(t, "no headers", table(nil), `.*\tLEASE ENDS IN\tSIZE\tKEY\tPAYLOAD\n.*\tjob\n`)
	want(t, "headers", table(map[string]string{"a": "x\ty\n\x1b[2J", "b": "\xff"}, nil),
		`.*\tPAYLOAD\tHEADERS\n.*\tjob\t\[a=x y\\n\\u001b\[2J, b=ff\(binary\)\]\n.*\tjob\t-\n`)
	want(t, "a dead letter", table(map[string]string{"narad-reason": "550\r\nno such user"}), `.*\tLAST REASON\tSIZE.*\n.*\t550 no such user\t3B\t.*\n`)
	want(t, "long headers", table(map[string]string{"a": strings.Repeat("é", peekHeadersMax)}), `.*\n.*\t\[a=é{510}\.\.\.\n`)
}

func TestQ14AListSaysThatATopicIsPaused(t *testing.T) {
	var out strings.Builder
	printTopics(&out, []client.Topic{{Name: "held", Paused: true, Messages: &client.Depth{}}, {Name: "open", Messages: &client.Depth{}}})
	want(t, "the list", out.String(), `NAME.*\nheld.*\t- \(paused\)\nopen.*\t-\n`)
}

func TestQ30AListCallsNoTopicEmptyThatLacksPartitions(t *testing.T) {
	var out strings.Builder
	printTopics(&out, []client.Topic{{Name: "orders", Partial: true, Messages: &client.Depth{Leased: 2}}})
	want(t, "the list", out.String(), `NAME.*\norders.*\t\?\t2\+\t\?\t\? .*topic describe orders.*\n`)
}

func TestCLI22ASlipIsNotTakenForEverything(t *testing.T) {
	noLogin(t)
	for _, line := range []string{
		"topic purge t -f --partition -2", "topic seek t -f --to 1h --partition -2", "topic peek t --partition -2",
		"produce t m --partition -2", "consume t --partition -2", "replay t --partition -2", "sub t --peek --partition -2",
		"topic seek t -f --to -2h", "topic seek t -f --to 0", "replay t --since -1d", "topic delete t -f --server=",
		"restore monday.narad", "restore . --verify-only", "server health --addr 127.0.0.1:1", "server check --config missing.json",
		"topic purge t -f --partition 0 --partition 1", "topic seek t -f --to 1h --partition 0 --partition 1",
	} {
		if code, _, said := cli(t, "", strings.Fields("-s 127.0.0.1:1 "+line)...); code != exitUsage || !strings.Contains(said, ": want ") {
			t.Errorf("narad %s: exit code %d, %s", line, code, said)
		}
	}
	if code, _, said := cli(t, "", "backup", "", "-s", "127.0.0.1:1"); code != exitUsage {
		t.Errorf("a backup to no name: exit code %d, %s", code, said)
	}
}
