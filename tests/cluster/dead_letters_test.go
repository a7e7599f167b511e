package cluster

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// A setting of data format 3 goes through create and alter on every node: first beside the release before it, under
// a Raft leader of each release, and then after the upgrade.
func TestQ5SettingsWaitForEveryMemberAndThenWorkThroughAnyNode(t *testing.T) {
	c, ctx := newCluster(t, 3), t.Context()
	released, current := testutil.ReleaseBinary(t, testutil.ReleaseFormat2), testutil.Binary(t)
	for _, n := range c.nodes {
		n.Binary = released
	}
	c.start(c.nodes...)
	testutil.Eventually(t, patience, func() bool {
		_, err := c.nodes[0].client().EnsureTopic(ctx, client.CreateTopic{Name: "old", Replicas: 3})
		return err == nil
	}, "the topic")
	upgraded := c.followers()
	for _, n := range upgraded {
		n.switchTo(current)
	}
	isRejected := func() {
		t.Helper()
		for _, n := range upgraded {
			n.rejectsMaxDeliveries()
		}
	}
	isRejected()
	var last *node
	for _, n := range c.nodes {
		if n.Binary == released {
			last = n
		}
	}
	last.switchTo(released) // another node becomes the Raft leader
	isRejected()

	last.switchTo(current)
	for _, n := range c.nodes {
		n.isMarked(model.DataFormat2)
		n.seesMemberRead(last, model.DataFormat3)
	}
	follower := c.followers()[0].client()
	testutil.Eventually(t, patience, func() bool {
		_, err := follower.EnsureTopic(ctx, client.CreateTopic{Name: "new", MaxDeliveries: 3})
		if err == nil {
			_, err = follower.AlterTopic(ctx, "old", client.AlterTopic{MaxDeliveries: new(1)})
		}
		return err == nil
	}, "the settings to be accepted")
	c.kill(c.nodes...)()
	c.start(c.nodes...)
	for name, want := range map[string]client.Topic{
		"new": {MaxDeliveries: 3, DeadLetterTopic: "new.dead"}, "new.dead": {},
		"old": {MaxDeliveries: 1, DeadLetterTopic: "old.dead", Replicas: 3}, "old.dead": {Replicas: 3},
	} {
		testutil.Eventually(t, patience, func() bool {
			d, err := last.client().DescribeTopic(ctx, name)
			return err == nil && d.MaxDeliveries == want.MaxDeliveries && d.DeadLetterTopic == want.DeadLetterTopic && d.Replicas == want.Replicas
		}, "the settings of "+name)
	}
	last.isMarked(model.DataFormat3)
}

// rejectsMaxDeliveries checks that a create and an alter with the setting are 412 old_release, and leave nothing.
func (n *node) rejectsMaxDeliveries() {
	t, cl := n.c.t, n.client()
	t.Helper()
	var created, altered error
	defer func() { t.Logf("%s: create: %v; alter: %v", n.ID, created, altered) }()
	isHeldBack := func(err error) bool {
		e, ok := errors.AsType[*client.Error](err)
		return ok && e.Status == 412 && e.Code == "old_release"
	}
	testutil.Eventually(t, patience, func() bool {
		_, created = cl.CreateTopic(t.Context(), client.CreateTopic{Name: "new", MaxDeliveries: 3})
		_, altered = cl.AlterTopic(t.Context(), "old", client.AlterTopic{MaxDeliveries: new(1)})
		if created == nil || altered == nil {
			t.Fatal("a member of the older release did not hold the setting back")
		}
		return isHeldBack(created) && isHeldBack(altered)
	}, "412 old_release")
	for _, name := range []string{"new", "new.dead", "old.dead"} {
		if _, err := cl.DescribeTopic(t.Context(), name); !errors.Is(err, client.ErrNotFound) {
			t.Errorf("%s after the rejection: %v", name, err)
		}
	}
}

// Every message fails. A node is killed while they die, and the result is then backed up and restored.
func TestQ5EachMessageIsOneDeadLetterAfterAFailoverAndARestore(t *testing.T) {
	c, ctx := formCopied(t, 3), t.Context()
	const topic, dead, messages = "jobs", "jobs.dead", 120
	victim, survivor := c.nodes[0], c.nodes[1]
	cl := survivor.client()
	testutil.Eventually(t, patience, func() bool {
		_, err := cl.EnsureTopic(ctx, client.CreateTopic{Name: topic, MaxDeliveries: 2, VisibilityTimeout: time.Second})
		return err == nil
	}, "the topic")
	for i := range messages {
		testutil.Eventually(t, patience, func() bool {
			return cl.Produce(ctx, topic, client.Message{Payload: fmt.Append(nil, i), IdempotencyKey: fmt.Sprint(i)}) == nil
		}, "a produce")
	}
	isDone := func(cl *client.Client) bool {
		d, err := cl.DescribeTopic(ctx, topic)
		return err == nil && !d.Partial && !slices.ContainsFunc(d.PartitionStats, func(p client.PartitionStats) bool { return p.FirstUnsettled < p.HighWatermark })
	}
	failUntil := func(what string, done func() bool) {
		testutil.Eventually(t, patience, func() bool {
			ds, _ := cl.Receive(ctx, topic, client.ReceiveOptions{Max: 20})
			for _, d := range ds {
				_ = cl.Nack(ctx, topic, d.Handle) // else its lease expires
			}
			return done()
		}, what)
	}
	failUntil("the first dead letters", func() bool {
		d, err := cl.DescribeTopic(ctx, dead)
		return err == nil && d.Messages.Ready > 0
	})
	over := c.kill(victim)
	failUntil("all messages to die", func() bool { return isDone(cl) })
	c.revive(over, victim)
	c.whole(topic)
	c.whole(dead)
	archive := survivor.backUpWith(testutil.Binary(t))
	c.kill(c.nodes...)

	restored := c.beside(3)
	for _, n := range restored.initial {
		if out, err := n.runOffline(testutil.Binary(t), "restore", archive, "--token", "dead"); err != nil {
			t.Fatalf("restore: %v\n%s", err, out)
		}
	}
	restored.start(restored.initial...)
	cl = restored.nodes[0].client()
	testutil.Eventually(t, patience, func() bool { return isDone(cl) }, "the restored source to be empty")
	var letters []client.Peeked
	testutil.Eventually(t, patience, func() bool {
		letters = nil
		for l, err := range cl.Peek(ctx, dead, client.PeekOptions{}) {
			if err != nil {
				return false
			}
			letters = append(letters, l)
		}
		return len(letters) >= messages
	}, "the dead letters")
	seen := map[string]bool{}
	for _, l := range letters {
		if seen[string(l.Payload)] || l.Headers["narad-source-topic"] != topic || l.Headers["narad-deliveries"] != "2" {
			t.Errorf("a duplicate or a wrong dead letter: %s with %v", l.Payload, l.Headers)
		}
		seen[string(l.Payload)] = true
	}
	if err := cl.DeleteTopic(ctx, dead); !errors.Is(err, client.ErrConflict) {
		t.Errorf("deleting the restored dead-letter topic: %v", err)
	}
}
