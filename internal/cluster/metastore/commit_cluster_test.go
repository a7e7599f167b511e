package metastore

import (
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// Followers show a change as soon as it is committed, not when Raft would next tell them of
// the commit: here that would be after a minute.
func TestFollowersLearnOfACommitAtOnce(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, func(_ int, o *Options) {
		tune := o.Tune
		o.Tune = func(conf *raft.Config) { tune(conf); conf.CommitTimeout = time.Minute }
	})
	leader := c.nodes[c.waitLeader()].store
	for i := range 20 {
		done := mustPropose(t, leader, create(fmt.Sprintf("t%d", i)))
		for _, n := range c.nodes {
			if !n.store.Reach(t.Context(), done) {
				t.Fatalf("change %d: %s does not show it after %v", i, n.id, reachMax)
			}
			if _, ok := n.store.Topic(fmt.Sprintf("t%d", i)); !ok {
				t.Fatalf("change %d: %s says it does, and does not", i, n.id)
			}
		}
	}
}
