package cluster

import (
	"errors"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

func TestQ8fRedriveWaitsForFormat3AndContinuesAfterARestore(t *testing.T) {
	c, ctx := newCluster(t, 3), t.Context()
	current, old := testutil.Binary(t), c.nodes[2]
	old.Binary = testutil.ReleaseBinary(t, testutil.ReleaseFormat2)
	c.start(c.nodes...)
	cl, options := c.nodes[0].client(), client.RedriveOptions{To: "to"}
	repeat := func(what string, do func() (any, error)) {
		t.Helper()
		testutil.Eventually(t, patience, func() bool { _, err := do(); return err == nil }, what)
	}
	for _, name := range []string{"from", "to"} {
		repeat("a topic", func() (any, error) {
			return cl.EnsureTopic(ctx, client.CreateTopic{Name: name, VisibilityTimeout: time.Hour})
		})
	}
	repeat("a message", func() (any, error) {
		return cl.ProduceCommitted(ctx, "from", client.Message{Payload: []byte("1"), IdempotencyKey: "1"})
	})
	_, redrive := cl.Redrive(ctx, "from", options)
	_, pause := cl.PauseTopic(ctx, "from")
	for _, err := range []error{redrive, pause} {
		if e, ok := errors.AsType[*client.Error](err); !ok || e.Code != "old_release" {
			t.Fatalf("with a member of the last release: %v", err)
		}
	}

	old.switchTo(current)
	testutil.Eventually(t, patience, func() bool { // the lease keeps the task running, and is not in a backup
		got, _ := cl.Receive(ctx, "from", client.ReceiveOptions{})
		return len(got) == 1
	}, "a lease")
	repeat("a pause", func() (any, error) { return cl.PauseTopic(ctx, "from") })
	repeat("a redrive", func() (any, error) {
		_, _ = cl.Redrive(ctx, "from", options)
		return cl.Redrives(ctx, "from")
	})
	archive := c.nodes[0].backUpWith(current)
	c.kill(c.nodes...)

	alone := c.beside(1).nodes[0]
	alone.own = []string{"NARAD_CLUSTER_PEERS="}
	if out, err := alone.runOffline(current, "restore", archive); err != nil {
		t.Fatalf("restore: %v\n%s", err, out)
	}
	alone.c.start(alone)
	cl = alone.client()
	testutil.Eventually(t, patience, func() bool {
		tasks, err := cl.Redrives(ctx, "from")
		return err == nil && tasks[0].State == "completed" && tasks[0].Moved == 1
	}, "the restored task to complete")
	alone.delivers("to", map[string]bool{"1": true})
	if d, err := cl.DescribeTopic(ctx, "from"); err != nil || !d.Paused || d.Messages.Ready != 0 {
		t.Errorf("the restored source: %+v, %v", d.Topic, err)
	}
}
