package main

import (
	"strings"
	"testing"

	"github.com/narad-mq/narad/client"
)

func TestMembersTableShowsWhoIsUnreachable(t *testing.T) {
	for want, m := range map[string]client.Member{
		"alive":                {Status: "alive"},
		"unreachable":          {Status: "alive", Unreachable: true},
		"unreachable, leaving": {Status: "alive", Unreachable: true, Draining: true},
		"dead":                 {Status: "dead", Unreachable: true},
	} {
		var table strings.Builder
		if printMembers(&table, []client.Member{m}, false); !strings.Contains(table.String(), "\t"+want+"\t") {
			t.Errorf("want the status %q in:\n%s", want, table.String())
		}
	}
}
