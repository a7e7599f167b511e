package main

import (
	"strings"
	"testing"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

func TestCLI20WhatClusterWaitWaitsFor(t *testing.T) {
	up := client.Member{ID: "n1", Status: "alive", Voter: true, NodeStatus: &client.NodeStatus{}}
	copies := func(leader string, inSync ...string) string {
		return replicaProblem([]client.Placement{{Topic: "t", Leader: leader, Replicas: []string{"n1", "n2"}, InSync: inSync}}, nil)
	}
	raised := []client.Placement{{Topic: "t", Leader: "n1", Replicas: []string{"n1"}, InSync: []string{"n1"}, Wanted: 3}}
	for _, tc := range [][2]string{
		{memberProblem([]client.Member{up}), ""},
		{memberProblem([]client.Member{up, {ID: "n2", Status: "dead"}}), "member n2 is dead"},
		{memberProblem([]client.Member{up, {ID: "n2", Status: "alive", StatusError: "timeout"}}), "member n2 does not respond: timeout"},
		{memberProblem([]client.Member{up, {ID: "n2", Status: "alive", NodeStatus: up.NodeStatus}}), "member n2 is not a voter yet"},
		{memberProblem([]client.Member{up, {ID: "n2", Status: "alive", NodeStatus: up.NodeStatus, Draining: true}}), ""},
		{copies("n1", "n2", "n1"), ""},
		{copies("n1", "n1", "n3"), "the replica of t/0 on n2 is not in sync"},
		{copies(""), "t/0 has no leader"},
		{replicaProblem(raised, []client.Member{up, {ID: "n2"}}), "t/0 has 1 of its 3 replicas"},
		{replicaProblem(raised, []client.Member{up, {ID: "n2", Draining: true}}), ""},
	} {
		want(t, "the reason", tc[0], tc[1])
	}
	code, _, said := cli(t, "", "cluster", "wait", "--timeout", "0", "-s", "127.0.0.1:1")
	if code != exitFailure || !strings.Contains(said, "127.0.0.1:1 is not ready") {
		t.Errorf("without a node: exit code %d, %s", code, said)
	}
}

func TestCLI20AnAddressOfNoMemberIsWaitedForOnlyInTheFlag(t *testing.T) {
	noLogin(t)
	node := testutil.NewNode(t, t.TempDir())
	node.Start()
	must(t, "", "cluster", "wait", "--timeout", "1m", "-s", node.URL)
	servers := "127.0.0.1:1," + node.URL
	must(t, "", "ctx", "add", "old", "-s", servers)
	_, said := must(t, "", "cluster", "wait", "--timeout", "1m")
	want(t, "from a context", said, `(?s).*warning: no member is at http://127.0.0.1:1: .*`)
	code, _, said := cli(t, "", "cluster", "wait", "--timeout", "0", "-s", servers)
	if code != exitFailure || !strings.Contains(said, "127.0.0.1:1 is not a member") {
		t.Errorf("from --server: exit code %d, %s", code, said)
	}
}
