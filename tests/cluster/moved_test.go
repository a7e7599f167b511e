package cluster

import (
	"testing"

	"github.com/narad-mq/narad/internal/testing/testutil"
)

// move gives a node that is down another address.
func (n *node) move(addr string, wrap []string) {
	n.addr, n.Addr, n.Wrap = addr, addr+":"+apiPort, wrap
	n.url = "http://" + n.Addr
}

// Two members move, one after the other, and the second gets the address that the first one had. The lists of
// the leader have both where they were. Each of them is found all the same, also after its next restart.
func TestMemberIsFoundWhenAnotherHasItsFormerAddress(t *testing.T) {
	c := form(t, 3)
	followers := c.followers()
	x, y := followers[0], followers[1]
	former, wrap := x.addr, x.Wrap
	spare := c.add() // an address; this node never runs
	c.stop(x)
	x.move(spare.addr, spare.Wrap)
	c.start(x)
	c.stop(y)
	y.move(former, wrap)
	c.start(y)
	c.stop(x)
	c.start(x)
}

// Two nodes joined later, so nobody's list has them. The machine of one is gone for good, and the other comes back
// at its address. Whoever was gone may come back elsewhere all the same.
func TestMemberGetsTheAddressOfOneThatIsGone(t *testing.T) {
	testutil.Long(t)
	c := form(t, 3)
	gone, moved, spare := c.join(), c.join(), c.add()
	c.kill(gone)
	c.stop(moved)
	moved.move(gone.addr, gone.Wrap)
	c.start(moved)
	gone.move(spare.addr, spare.Wrap)
	c.start(gone)
	testutil.Eventually(t, patience, func() bool { return c.voters() == 5 }, "all five to vote")
}
