package metastore

import (
	"errors"
	"fmt"
	"slices"
	"testing"
)

func TestLeaderReportsUnreachableServers(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, nil)
	await := func(want ...string) {
		t.Helper()
		c.eventually(func() error {
			got, err := c.running(c.waitLeader()).Unreachable()
			if err == nil && !slices.Equal(got, want) {
				err = fmt.Errorf("%v are unreachable", got)
			}
			return err
		}, fmt.Sprint("the leader to report ", want))
	}
	if ids, err := c.running(c.follower()).Unreachable(); !errors.Is(err, ErrNotLeader) {
		t.Errorf("a follower reports %v, %v", ids, err)
	}
	for _, pick := range []func() int{c.follower, c.waitLeader} {
		i := pick()
		id := c.running(i).self.NodeID
		c.kill(i)
		await(id)
		c.start(i)
		await()
	}
}
