package node

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/testing/testutil"
)

// The procedure of docs/security.md. With the chart, only a secured node has the cluster secret.
func TestAUTH15ASecuredFollowerSaysThatItWaitsForASecuredLeader(t *testing.T) {
	for name, openSecret := range map[string]string{"open with the secret": clusterSecret, "open without": ""} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfgs, ns := clusterSettings(t, 3), make([]*Node, 3)
			stop := func(ids ...int) {
				for _, i := range ids {
					if ns[i] != nil {
						_ = ns[i].Close()
					}
				}
			}
			defer stop(0, 1, 2)
			restart := func(secured bool, ids ...int) {
				stop(ids...)
				var all sync.WaitGroup
				var errs [3]error
				for _, i := range ids {
					cfgs[i].Security.Enabled, cfgs[i].Security.AllowDowngrade = secured, !secured && ns[i] != nil
					all.Go(func() {
						ns[i], errs[i] = startMember(t, cfgs[i], map[bool]string{true: clusterSecret, false: openSecret}[secured])
					})
				}
				all.Wait()
				if err := errors.Join(errs[:]...); err != nil {
					t.Fatal(err)
				}
			}
			ready := func() bool { return !slices.ContainsFunc(ns, func(n *Node) bool { return n.Ready() != nil }) }
			restart(false, 0, 1, 2)
			testutil.Eventually(t, time.Minute, func() bool {
				return ready() && !slices.ContainsFunc(ns, (*Node).unconfirmed)
			}, "an open cluster")

			f := slices.IndexFunc(ns, func(n *Node) bool { return !n.store.IsLeader() })
			restart(true, f)
			testutil.Eventually(t, time.Minute, func() bool {
				err := ns[f].Ready() // none if it came to lead
				return err == nil || strings.Contains(err.Error(), "waits for a leader with security on")
			}, "the reason")
			restart(true, (f+1)%3, (f+2)%3)
			testutil.Eventually(t, time.Minute, ready, "a secured cluster")
			request(t, ns[f], 401, "GET", "/v1/topics", "")

			restart(false, 0, 1, 2)
			testutil.Eventually(t, time.Minute, ready, "the way back")
			request(t, ns[f], 200, "GET", "/v1/topics", "")
		})
	}
}
