package main

import (
	"strings"
	"testing"

	"github.com/narad-mq/narad/client"
)

func TestCLI20WhatClusterWaitWaitsFor(t *testing.T) {
	up := client.Member{ID: "n1", Status: "alive", Voter: true, NodeStatus: &client.NodeStatus{}}
	copies := func(leader string, inSync ...string) string {
		return copiesLack([]client.Placement{{Topic: "t", Leader: leader, Replicas: []string{"n1", "n2"}, InSync: inSync}})
	}
	for _, tc := range [][2]string{
		{membersLack([]client.Member{up}), ""},
		{membersLack([]client.Member{up, {ID: "n2", Status: "dead"}}), "member n2 is dead"},
		{membersLack([]client.Member{up, {ID: "n2", Status: "alive", StatusError: "timeout"}}), "member n2 does not answer: timeout"},
		{membersLack([]client.Member{up, {ID: "n2", Status: "alive", NodeStatus: up.NodeStatus}}), "member n2 does not vote yet"},
		{membersLack([]client.Member{up, {ID: "n2", Status: "alive", NodeStatus: up.NodeStatus, Draining: true}}), ""},
		{copies("n1", "n2", "n1"), ""},
		{copies("n1", "n1", "n3"), "the copy of t/0 on n2 is not in sync"},
		{copies(""), "t/0 has no leader"},
	} {
		want(t, "the reason", tc[0], tc[1])
	}
	code, _, said := cli(t, "", "cluster", "wait", "--timeout", "0", "-s", "127.0.0.1:1")
	if code != exitFailure || !strings.Contains(said, "127.0.0.1:1 is not ready") {
		t.Errorf("without a node: exit code %d, %s", code, said)
	}
}
