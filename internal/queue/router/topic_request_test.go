package router

import (
	"fmt"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

// n2 has two messages. To n0 it is a copy of what n1 leads, until the takeover.
func TestQ38PeekAndPurgeWaitForATakeover(t *testing.T) {
	const takeover = 4 * time.Second
	for _, gone := range []fault{0, refuses, swallows} { // without a fault, n1 says that it does not lead
		inCluster(t, 3, func(t *testing.T, c *cluster) {
			c.create("t", "n2", "n2")
			c.commit(2, "t", 0, "a", "b")
			c.fault("n0>n1", gone)
			n := c.nodes[0]
			view, _ := c.all.Topic("t")
			before, set := *view, &model.ReplicaSet{Leader: "n1", InSync: []model.Volume{{Node: "n1"}, {Node: "n2"}}}
			before.Owners, before.Sets = []string{"n1", "n1"}, []*model.ReplicaSet{set, set}
			peek := func() string {
				page, err := n.router.Peek(t.Context(), view, -1, PageCursor{}, model.PeekRequest{Limit: 9})
				return fmt.Sprint(len(page.Messages), page.Missing, err)
			}
			purge := func() string {
				done, err := n.router.Purge(t.Context(), view, -1, model.PurgeRequest{Settle: true})
				return fmt.Sprint(done.Messages, err)
			}
			for _, step := range []struct {
				do    func() string
				after time.Duration
				want  string
			}{{peek, time.Hour, "0 [0 1] <nil>"}, {peek, takeover, "2 [] <nil>"}, {purge, takeover, "2 <nil>"}} {
				n.replica.older.Store("t", &before)
				time.AfterFunc(step.after, func() { n.replica.older.Delete("t") })
				began := time.Now()
				if got := step.do(); got != step.want || time.Since(began).Truncate(time.Second) != min(step.after, failoverWait) {
					t.Errorf("fault %d, takeover after %s: %s after %s, want %s", gone, step.after, got, time.Since(began), step.want)
				}
			}
		})
	}
}
