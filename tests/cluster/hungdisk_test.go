package cluster

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// The volume of the leader hangs: no write of its Raft log, or of its replica, ends. It can decide
// nothing, and another node has to.
func TestLeaderWhoseDiskHangsIsReplaced(t *testing.T) {
	for _, file := range []string{"raft.db", "fsm.db"} {
		t.Run(file, func(t *testing.T) { leaderHangs(t, file) })
	}
}

func leaderHangs(t *testing.T, file string) {
	testutil.NeedStrace(t)
	c := form(t, 3)
	lead, others := c.leader(), c.followers()
	db := filepath.Join(lead.Dir, "metastore", file)
	hang := lead.Trace("-P", db, "-e", "trace=fdatasync,fsync", "-e", "inject=fdatasync,fsync:delay_enter=60000000")
	defer hang.Detach()
	n := 0
	testutil.Eventually(t, patience, func() bool {
		n++
		_, err := others[0].client().CreateTopic(t.Context(), client.CreateTopic{Name: fmt.Sprint("t", n)})
		return err == nil
	}, "a change through a healthy node")
	for _, o := range others {
		if v, _ := o.metric(`narad_raft_state{state="leader"}`); v == 1 {
			return
		}
	}
	t.Errorf("%s, whose disk hangs, still leads", lead.ID)
}
