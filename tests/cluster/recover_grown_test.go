package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// The initial members lose what they have, and a member that joined later is what is left of the cluster. It is
// recovered, and the others have it in their lists: they come back to it, and begin no cluster beside it.
func TestInitialMembersComeBackToARecoveredLaterOne(t *testing.T) {
	for _, lost := range []string{".", "metastore"} {
		t.Run(lost, func(t *testing.T) {
			c := form(t, 3)
			late := c.join()
			if _, err := late.client().CreateTopic(t.Context(), client.CreateTopic{Name: "kept", Partitions: 8}); err != nil {
				t.Fatal(err)
			}
			for range 40 { // some on every node
				if err := late.client().Produce(t.Context(), "kept", client.Message{Payload: []byte("1")}); err != nil {
					t.Fatal(err)
				}
			}
			c.kill(c.nodes...)
			var peers []string
			for _, n := range c.nodes {
				peers = append(peers, fmt.Sprintf("%s@%s:%s/%s", n.ID, n.addr, raftPort, apiPort))
			}
			for _, n := range c.initial {
				n.own = []string{"NARAD_CLUSTER_PEERS=" + strings.Join(peers, ",")}
				if err := os.RemoveAll(filepath.Join(n.Dir, lost)); err != nil {
					t.Fatal(err)
				}
			}
			if out, err := recovery(t, late, late.ID+"\n"); err != nil {
				t.Fatalf("recover: %v: %s", err, out)
			}
			c.start(late)
			c.start(c.initial...)
			for _, n := range c.nodes {
				if got := c.topicNames(n); got != "kept" {
					t.Errorf("%s has %q", n.ID, got)
				}
			}
			testutil.Eventually(t, patience, func() bool { return c.voters() == 4 }, "all four to vote")
		})
	}
}
