package main

import (
	"strings"
	"testing"
)

func TestCLI4UserTextIsEscapedUnlessForPrograms(t *testing.T) {
	startNode(t)
	must(t, "", "topic", "create", "t")
	const forged, disguised = "a\x1b[2J\n[p0 @9] forged", "{\"name\":\"\u009b31m\u202egpj.exe\"}"
	must(t, forged, "produce", "t", "--committed", "--partition", "0", "--key", "k\u202e\n")
	put(t, "t", 0, disguised)
	const lines = `\[p0 @0\] key=k\\u202e\\n [-\d: ]+ a\\u001b\[2J\\n\[p0 @9\] forged\n\[p0 @1\] [-\d: ]+ \{"name":"\\u009b31m\\u202egpj.exe"\}\n`
	out, _ := must(t, "", "replay", "t")
	want(t, "replay", out, lines)
	if out, _ = must(t, "", "replay", "t", "--raw"); out != forged+"\n"+disguised+"\n" {
		t.Errorf("replay --raw: %q", out)
	}
	if out, _ = must(t, "", "replay", "t", "--json"); !strings.Contains(out, disguised) {
		t.Errorf("replay --json: %q", out)
	}
	if out, _ = must(t, "", "topic", "peek", "t"); strings.ContainsAny(out, "\x1b\u009b\u202e") {
		t.Errorf("topic peek: %q", out)
	}
	out, _ = must(t, "", "consume", "t", "--max", "2", "--ack")
	want(t, "consume", out, lines)
}

func TestCLI4TextFromAServerIsEscaped(t *testing.T) {
	server := scripted(t, map[string][]string{
		"/v1/topics":   {`200 {"topics":[{"name":"a\u009b\u001b\u202e"}]}`},
		"/v1/topics/t": {`400 {"error":"a\u009b\u001b\u202e"}`},
	})
	for _, line := range []string{"topic list", "topic describe t"} {
		_, out, errOut := cli(t, "", append(strings.Fields(line), "-s", server)...)
		if !strings.Contains(out+errOut, `a\u009b\u001b\u202e`) {
			t.Errorf("narad %s: %q, %q", line, out, errOut)
		}
	}
}
