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

// jobState uses every job-queue feature in one partition, and checks what the cluster keeps of it.
// A message's payload is its idempotency key too.
type jobState struct {
	*node                   // that the requests go to
	ids   map[string]string // of the messages, by payload
}

const stateTopic = "state"

func stateMessage(name string) client.Message {
	m := client.Message{Payload: []byte(name), IdempotencyKey: name, Pin: client.Partition(0)}
	if name != "old" {
		m.Headers = map[string]string{"Of": name}
	}
	if name == "scheduled" || name == "cancelled" {
		m.Delay = 48 * time.Hour
	}
	return m
}

// until repeats try until it succeeds.
func (s *jobState) until(what string, try func(cl *client.Client) error) {
	t, cl := s.c.t, s.client()
	t.Helper()
	var err error
	defer func() {
		if err != nil {
			t.Logf("%s: the last attempt: %v", what, err)
		}
	}()
	testutil.Eventually(t, patience, func() bool { err = try(cl); return err == nil }, what)
}

// isRefused waits until try fails with an error code. It must never succeed.
func (s *jobState) isRefused(what, code string, try func(cl *client.Client) error) {
	s.c.t.Helper()
	s.until(what+" to be "+code, func(cl *client.Client) error {
		err := try(cl)
		if err == nil {
			s.c.t.Fatalf("%s succeeded, want %s", what, code)
		}
		if e, ok := errors.AsType[*client.Error](err); ok && e.Code == code {
			return nil
		}
		return err
	})
}

// produce sends a message, which must have the same id each time.
func (s *jobState) produce(name string) {
	var id string
	s.until("produce "+name, func(cl *client.Client) (err error) {
		id, err = cl.ProduceID(s.c.t.Context(), stateTopic, stateMessage(name))
		return err
	})
	if first := s.ids[name]; first != "" && id != first {
		s.c.t.Errorf("the duplicate of %s has the id %q, want %q", name, id, first)
	}
	s.ids[name] = id
}

// fail leases the only ready message and nacks it.
func (s *jobState) fail(o client.NackOptions) {
	ctx := s.c.t.Context()
	var ds []client.Delivery
	s.until("a delivery", func(cl *client.Client) (err error) {
		if ds, err = cl.Receive(ctx, stateTopic, client.ReceiveOptions{Pin: client.Partition(0), Wait: time.Second}); len(ds) == 0 {
			return fmt.Errorf("no message: %w", err)
		}
		return nil
	})
	s.until("a nack", func(cl *client.Client) error {
		if err := cl.NackWith(ctx, stateTopic, ds[0].Handle, o); !errors.Is(err, client.ErrLeaseLost) { // an earlier attempt was applied
			return err
		}
		return nil
	})
}

// holds waits until the ready and delayed messages of the topic and its dead letters are exactly these.
func (s *jobState) holds(stage string, want ...string) {
	s.c.t.Helper()
	slices.Sort(want)
	s.until(stage+": the messages", func(cl *client.Client) error {
		var got []string
		for _, from := range []struct {
			topic   string
			delayed bool
		}{{stateTopic, false}, {stateTopic, true}, {stateTopic + ".dead", false}} {
			for m, err := range cl.Peek(s.c.t.Context(), from.topic, client.PeekOptions{Delayed: from.delayed}) {
				if errors.Is(err, client.ErrNotFound) && from.topic != stateTopic {
					break
				}
				if name := string(m.Payload); err != nil || m.Headers["Of"] != stateMessage(name).Headers["Of"] || s.ids[name] != "" && m.ID != s.ids[name] {
					return fmt.Errorf("%+v, %w", m, err)
				}
				got = append(got, fmt.Sprintf("%s/%s count=%d reason=%s due=%.0fh",
					from.topic, m.Payload, m.DeliveryCount, m.LastReason+m.Headers["narad-reason"], m.DueIn.Round(6*time.Hour).Hours()))
			}
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			return fmt.Errorf("got %q, want %q", got, want)
		}
		return nil
	})
}

// isComplete checks all that the test has stored.
func (s *jobState) isComplete(stage string) {
	s.c.t.Helper()
	ctx := s.c.t.Context()
	for _, name := range []string{"old", "dead", "scheduled", "ready"} {
		s.produce(name)
	}
	for _, name := range []string{"cancelled", "cancelled when due"} {
		s.isRefused(stage+": a produce of "+name, "cancelled", func(cl *client.Client) error { return cl.Produce(ctx, stateTopic, stateMessage(name)) })
	}
	s.holds(stage, "state/old count=2 reason=second due=12h", "state/scheduled count=0 reason= due=48h",
		"state/ready count=0 reason= due=0h", "state.dead/dead count=0 reason=hopeless due=0h")
	s.until(stage+": the settings", func(cl *client.Client) error {
		d, err := cl.DescribeTopic(ctx, stateTopic)
		if err != nil || !d.Paused || d.MaxDeliveries != 9 || d.DedupWindow != 24*time.Hour || !slices.Equal(d.RetryBackoff, []time.Duration{12 * time.Hour}) {
			return fmt.Errorf("%+v, %w", d.Topic, err)
		}
		ds, err := cl.Receive(ctx, stateTopic, client.ReceiveOptions{})
		if len(ds) > 0 {
			s.c.t.Fatalf("%s: the paused topic delivered %s", stage, ds[0].Payload)
		}
		return err
	})
}

// leaderOfState returns the node that leads the partition once its replicas are in sync.
func (s *jobState) leaderOfState() (leader *node) {
	s.c.whole(stateTopic)
	s.until("the leader", func(cl *client.Client) error {
		d, err := cl.DescribeTopic(s.c.t.Context(), stateTopic)
		if err != nil {
			return err
		}
		for _, n := range s.c.nodes {
			if n.ID == d.PartitionStats[0].OwnerNode {
				leader = n
				return nil
			}
		}
		return errors.New("it has none")
	})
	return leader
}

func TestQ1Q10Q12JobStateSurvivesUpgradeFailoverAndRestore(t *testing.T) {
	c, ctx := newCluster(t, 3), t.Context()
	released, current := testutil.ReleaseBinary(t, testutil.ReleaseFormat2), testutil.Binary(t)
	for _, n := range c.nodes {
		n.Binary = released
	}
	c.start(c.nodes...)
	s := &jobState{node: c.nodes[0], ids: map[string]string{}}
	s.until("the topic", func(cl *client.Client) error {
		_, err := cl.EnsureTopic(ctx, client.CreateTopic{Name: stateTopic, Replicas: 3, VisibilityTimeout: time.Hour})
		return err
	})
	s.produce("old")
	upgrade := func(n *node) {
		c.whole(stateTopic)
		n.switchTo(current)
		c.whole(stateTopic)
	}

	// The partition's leader goes first, so that it counts a delivery while its followers run the older release.
	s.node = s.leaderOfState()
	upgrade(s.node)
	rest := slices.DeleteFunc(slices.Clone(c.nodes), func(n *node) bool { return n == s.node })
	s.seesMemberRead(rest[0], model.DataFormat2)
	later := client.Message{Payload: []byte("too early"), Delay: time.Hour}
	s.isRefused("a delay", "old_release", func(cl *client.Client) error { return cl.Produce(ctx, stateTopic, later) })
	s.isRefused("a batch with a due time", "old_release", func(cl *client.Client) error {
		return cl.ProduceBatch(ctx, stateTopic, []client.Message{{Payload: []byte("beside it")}, {Payload: later.Payload, DeliverAt: time.Now().Add(time.Hour)}})
	})
	s.isRefused("a cancel", "old_release", func(cl *client.Client) error { return cl.Cancel(ctx, stateTopic, "old", nil) })
	s.fail(client.NackOptions{Reason: "first"})
	for _, n := range rest {
		upgrade(n)
	}
	s.produce("old")
	s.holds("after the upgrade", "state/old count=1 reason=first due=0h")
	s.isRefused("a cancel of nothing", "message_not_found", func(cl *client.Client) error { return cl.Cancel(ctx, stateTopic, "unknown", nil) })
	s.isMarked(model.DataFormat2)

	alter := func(change client.AlterTopic) {
		s.until("an alter", func(cl *client.Client) error { _, err := cl.AlterTopic(ctx, stateTopic, change); return err })
	}
	alter(client.AlterTopic{MaxDeliveries: new(9), DedupWindow: 24 * time.Hour, RetryBackoff: &[]time.Duration{12 * time.Hour}})
	s.fail(client.NackOptions{Reason: "second"})
	s.produce("dead")
	s.fail(client.NackOptions{Reason: "hopeless", Dead: true})
	alter(client.AlterTopic{Paused: new(true)})
	for _, name := range []string{"scheduled", "ready", "cancelled", "cancelled when due"} {
		s.produce(name)
	}
	for _, name := range []string{"cancelled", "cancelled when due"} {
		s.until("a cancel", func(cl *client.Client) error { return cl.Cancel(ctx, stateTopic, name, nil) })
	}
	s.isComplete("at first")

	victim := s.leaderOfState()
	over := c.kill(victim)
	s.node = c.living()[0]
	s.isComplete("after a failover")
	c.revive(over, victim)
	c.whole(stateTopic)
	c.whole(stateTopic + ".dead")
	archive := s.backUp()
	c.kill(c.nodes...)

	restored := c.beside(3)
	for _, n := range restored.initial {
		n.says(true, "", "restore", archive, "--token", "state")
	}
	restored.start(restored.initial...)
	s.node = restored.nodes[0]
	s.isComplete("after a restore")
	alter(client.AlterTopic{Paused: new(false)})
	s.delivers(stateTopic, map[string]bool{"ready": true})
}
