package deploy

import (
	"bytes"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
)

// awaitMembers waits until there are so many, each of which votes, stays and leads something.
func awaitMembers(t *testing.T, cl *client.Client, want int) {
	t.Helper()
	eventually(t, func() error {
		members, err := cl.Members(t.Context(), false)
		unsettled := slices.ContainsFunc(members, func(m client.Member) bool { return !m.Voter || m.Draining || m.OwnedPartitions == 0 })
		return expect(len(members) == want && !unsettled, "want %d members at work: %+v, %v", want, members, err)
	})
}

// Three pods become five and three again. The topic has one copy, so a pod that went too early
// would take messages with it.
func TestDEP5_DEP6_OutAndInAgain(t *testing.T) {
	t.Parallel()
	const messages = 30
	c := newCluster(t, 5)
	c.start(c.pods[:3]...)
	c.awaitReady(c.pods[:3]...)
	cl := c.admin()
	_, err := cl.CreateTopic(t.Context(), client.CreateTopic{Name: "orders", Partitions: 10, Replicas: 1})
	check(t, err)
	for i := range messages {
		check(t, cl.Produce(t.Context(), "orders", client.Message{Payload: []byte(strconv.Itoa(i)), Pin: client.Partition(i % 10)}))
	}
	refuses(t, c.guard("replicaCount=1,initialClusterSize=1,allowScaleInTo=1"), "2 voters would remain")
	succeeds(t, c.guard("replicaCount=5"))
	c.start(c.pods[3:]...)
	c.awaitReady(c.pods[3:]...)
	awaitMembers(t, cl, 5)

	delete(c.dns, podName(4)+"."+domain) // as a pod that waits for a machine
	refuses(t, c.guard("replicaCount=4"), "would delete narad-4,")
	refuses(t, c.guard("replicaCount=3,allowScaleInTo=4"), "would delete narad-3, narad-4,")
	refuses(t, c.guard("replicaCount=3,allowScaleInTo=3,scaleInGuard.decommission=false"), "would delete")
	refuses(t, c.guard("replicaCount=3,allowScaleInTo=3,security.adminPasswordKey=missing"), "narad-3 would be deleted")
	succeeds(t, c.guard("replicaCount=3,allowScaleInTo=3"))
	for _, p := range c.pods[3:] {
		check(t, p.process.Process.Kill())
	}
	awaitMembers(t, cl, 3)
	got := map[string]bool{}
	eventually(t, func() error {
		batch, err := cl.Receive(t.Context(), "orders", client.ReceiveOptions{Max: messages, Wait: time.Second})
		for _, d := range batch {
			got[string(d.Payload)] = true
		}
		return expect(len(got) == messages, "%d of %d messages are left: %v", len(got), messages, err)
	})
}

func TestDEP2_DEP7_ClusterThatDoesNotAnswer(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 5)
	succeeds(t, c.guard("replicaCount=5"))
	delete(c.dns, podName(3)+"."+domain)
	refuses(t, c.guard("replicaCount=3,allowScaleInTo=3"), "narad-4 would be deleted")
	clear(c.dns)
	refuses(t, c.guard("replicaCount=3"), "DNS lookups fail; cannot tell which pods exist")
	c.dns["kubernetes.default.svc.cluster.local"] = loopback() // a first GitOps sync
	succeeds(t, c.guard("replicaCount=3"))

	alone := c.pods[0]
	c.start(alone)
	succeeds(t, alone.narad("server health --wait 2m"))
	eventually(t, func() error {
		out, err := alone.narad("server health --ready").CombinedOutput()
		return expect(err != nil && bytes.Contains(out, []byte("/readyz returned 503")), "without its peers: %v, %s", err, out)
	})
}
