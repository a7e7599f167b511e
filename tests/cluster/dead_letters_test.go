package cluster

import (
	"errors"
	"testing"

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
