package router

import (
	"context"
	"errors"
	"log/slog"
	"reflect"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// newRouter is the router of n0, with a topic t of these owners and a message in each
// partition that n0 has.
func newRouter(t *testing.T, owners ...string) (*Router, *cluster) {
	c := newCluster(t, 1, simulated)
	t.Cleanup(c.close)
	c.create("t", owners...)
	for p, owner := range owners {
		if owner == "n0" {
			c.commit(0, "t", p, "a")
		}
	}
	return c.nodes[0].router, c
}

// TestConsumeRouting: what reaches the local broker, and what is refused.
func TestConsumeRouting(t *testing.T) {
	for _, tc := range []struct {
		name   string
		owners []string
		topic  string
		part   int
		want   error
		local  bool
	}{
		{"any, all mine", []string{"n0", "n0", "n0"}, "t", -1, nil, true},
		{"any, one mine", []string{"you", "", "n0"}, "t", -1, nil, true},
		{"pinned, mine", []string{"you", "n0", ""}, "t", 1, nil, true},
		{"C-13 pinned, of a node without a record", []string{"you", "n0", ""}, "t", 0, model.ErrOwnerDown, false},
		{"pinned, unassigned, no wait", []string{"you", "n0", ""}, "t", 2, nil, false},
		{"any, nobody's, no wait", []string{"", ""}, "t", -1, nil, false},
		{"any, another's, no wait", []string{"you", "you"}, "t", -1, nil, false},
		{"out of range", []string{"n0", "n0", "n0"}, "t", 3, model.ErrInvalid, false},
		{"below range", []string{"n0", "n0", "n0"}, "t", -2, model.ErrInvalid, false},
		{"C-9", []string{"n0"}, "u", -1, model.ErrTopicNotFound, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			r, _ := newRouter(t, tc.owners...)
			got, err := r.Consume(t.Context(), model.ConsumeRequest{Topic: tc.topic, Partition: tc.part, Max: 1})
			if !errors.Is(err, tc.want) || (len(got) == 1) != tc.local {
				t.Fatalf("%v, %v", got, err)
			}
		})
	}
}

// TestC19_Hold: a consume of a topic nobody owns is held for its whole wait; a look at the
// placement every 50 ms, one for all that wait, has it served with what is left once an
// owner appears.
func TestC19_Hold(t *testing.T) {
	const wait = time.Second
	for name, tc := range map[string]struct {
		part int
		then func(c *cluster, leave func()) // after 10 ms
		want string
		err  error
		took time.Duration
	}{
		"whole wait":       {part: -1, took: wait},
		"owner appears":    {part: 1, then: func(c *cluster, _ func()) { c.create("t", "", "n0"); c.commit(0, "t", 1, "a") }, want: "a", took: placementPoll},
		"elsewhere":        {part: 0, then: func(c *cluster, _ func()) { c.create("t", "n1"); c.commit(1, "t", 0, "a") }, want: "a", took: placementPoll + 2*time.Millisecond},
		"with what's left": {part: 1, then: func(c *cluster, _ func()) { c.create("t", "", "n0") }, took: wait},
		"C-20 deleted":     {part: -1, then: func(c *cluster, _ func()) { c.create("t") }, err: model.ErrTopicNotFound, took: placementPoll},
		"client leaves":    {part: -1, then: func(_ *cluster, leave func()) { leave() }, err: context.Canceled, took: 10 * time.Millisecond},
		"stop releases":    {part: -1, then: func(c *cluster, _ func()) { c.nodes[0].router.ReleaseWaiters() }, took: 10 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, 2, func(t *testing.T, c *cluster) {
				c.create("t", "", "")
				ctx, leave := context.WithCancel(t.Context())
				defer leave()
				ch := c.poll(ctx, 0, model.ConsumeRequest{Topic: "t", Partition: tc.part, Wait: wait})
				pause(10 * time.Millisecond)
				if tc.then != nil {
					tc.then(c, leave)
				}
				a := <-ch
				if !errors.Is(a.err, tc.err) || len(a.got) != min(len(tc.want), 1) || a.took != tc.took {
					t.Fatalf("%v, want %q, %v after %s", a, tc.want, tc.err, tc.took)
				}
				if name == "stop releases" {
					if a := c.any(0, wait); a.err != nil || a.got != nil || a.took != 0 {
						t.Fatalf("after the release: %v", a)
					}
				}
			})
		})
	}
}

// However many consumes are held, one goroutine looks at the placement for them, and none once
// they are gone.
func TestOneLookAtThePlacementForAll(t *testing.T) {
	inCluster(t, 1, func(t *testing.T, c *cluster) {
		c.create("t", "")
		synctest.Wait()
		c.wire.timers.Store(0)
		var all []<-chan answer
		for range 100 {
			all = append(all, c.pollAny(0, time.Second))
		}
		for _, ch := range all {
			<-ch
		}
		pause(2 * placementPoll)
		if n := c.wire.timers.Load(); n != 101 {
			t.Errorf("%d timers for 100 consumes", n)
		}
		pause(20 * time.Second)
		if n := c.wire.timers.Load(); n != 101 {
			t.Errorf("%d timers while nobody waits", n-101)
		}
	})
}

// TestRead: replay goes to the owner of an existing partition only.
func TestRead(t *testing.T) {
	r, _ := newRouter(t, "n0", "you", "")
	for p, want := range map[int]error{-1: model.ErrInvalid, 0: nil, 1: model.ErrOwnerDown, 2: model.ErrNotOwner, 3: model.ErrInvalid} {
		if m, ok, err := r.Read(t.Context(), "t", p, 0); !errors.Is(err, want) || ok != (want == nil) || string(m.Payload) != "a" && ok {
			t.Errorf("partition %d: %v, %v", p, ok, err)
		}
	}
	if _, _, err := r.Read(t.Context(), "u", 0, 0); !errors.Is(err, model.ErrTopicNotFound) {
		t.Errorf("unknown topic: %v", err)
	}
}

// TestSettle: and AB-7's order.
func TestSettle(t *testing.T) {
	r, c := newRouter(t, "n0", "you", "")
	c.commit(0, "t", 0, "b")
	ds := c.take(0, 2)
	h := func(p int) model.Handle { return model.Handle{Partition: p, Offset: 1, Nonce: 1} }
	for p, want := range map[int]error{0: model.ErrNoLease, 1: model.ErrOwnerDown, 2: model.ErrNotOwner, 3: model.ErrNoLease} {
		if err := r.Settle(t.Context(), "t", model.Settlement{Handle: h(p), Op: model.Ack}); !errors.Is(err, want) {
			t.Errorf("partition %d: %v, want %v", p, err, want)
		}
	}
	if err := r.Settle(t.Context(), "t", model.Settlement{Handle: ds[0].Handle, Op: model.Ack}); err != nil {
		t.Error(err)
	}
	gone, leave := context.WithCancel(t.Context())
	leave()
	if errs, err := r.SettleMany(gone, "t", model.Settlements(model.Ack, []model.Handle{ds[1].Handle})); err != nil || !errors.Is(errs[0], context.Canceled) {
		t.Errorf("client gone: %v %v", errs, err)
	}
	errs, err := r.SettleMany(t.Context(), "t", model.Settlements(model.Ack, []model.Handle{h(1), ds[1].Handle, ds[1].Handle, h(7)}))
	if err != nil || len(errs) != 4 {
		t.Fatalf("%v %v", errs, err)
	}
	for i, want := range []error{model.ErrOwnerDown, nil, model.ErrNoLease, model.ErrNoLease} {
		if !errors.Is(errs[i], want) {
			t.Errorf("handle %d: %v, want %v", i, errs[i], want)
		}
	}
	if _, err := r.SettleMany(t.Context(), "u", model.Settlements(model.Ack, nil)); !errors.Is(err, model.ErrTopicNotFound) {
		t.Errorf("unknown topic: %v", err)
	}
}

// TestDescribe: TG-1, TG-2, TG-3 and TG-8.
func TestDescribe(t *testing.T) {
	_, c := newRouter(t, "n0", "", "you", "n0")
	n := c.nodes[0]
	c.stop(n) // so that the files are read
	var logged strings.Builder
	c.log = slog.New(slog.NewTextHandler(&logged, nil))
	c.start(n)
	n.fs.(*disktest.Sim).Fail(disktest.Rule{Op: disktest.OpRead, Path: "/data/topics/t/p00003/*", Err: syscall.EACCES})
	v, _ := c.all.Topic("t")
	v.Owners = append(v.Owners, "n0", "n0") // TG-8: rows past the count
	d, err := n.router.Describe(t.Context(), "t", -1)
	if err != nil || !d.Partial || len(d.Stats) != 4 {
		t.Fatalf("%+v %v", d, err)
	}
	if s := d.Stats[0]; s.HighWatermark != 1 || s.OwnerNode != "n0" || s.Status != "ok" || s.OwnerLiveness != "" {
		t.Errorf("its own: %+v", s)
	}
	for _, want := range []model.PartitionStats{
		{Index: 1, Status: "owner_unavailable", OwnerLiveness: "unassigned"},
		{Index: 2, OwnerNode: "you", Status: "owner_unavailable", OwnerLiveness: "unknown"},
		{Index: 3, OwnerNode: "n0", Status: "owner_unavailable", OwnerLiveness: "unknown"},
	} {
		if got := d.Stats[want.Index]; !reflect.DeepEqual(got, want) {
			t.Errorf("%+v\nwant %+v", got, want)
		}
	}
	if !strings.Contains(logged.String(), "permission denied") {
		t.Errorf("the failure is not logged: %s", logged.String())
	}
	one, err := n.router.Describe(t.Context(), "t", 0)
	for _, s := range append(one.Stats, d.Stats[0]) {
		s.Messages.OldestReadyAgeMS, s.Messages.OldestUnsettledAgeMS = 0, 0 // time has passed between the two
	}
	if err != nil || one.Partial || len(one.Stats) != 1 || !reflect.DeepEqual(one.Stats[0], d.Stats[0]) {
		t.Fatalf("%+v %v", one, err)
	}
	for _, p := range []int{-2, 4} {
		if _, err := n.router.Describe(t.Context(), "t", p); !errors.Is(err, model.ErrInvalid) || !strings.HasSuffix(err.Error(), "invalid argument: partition out of range") {
			t.Errorf("partition %d: %v", p, err)
		}
	}
	if _, err := n.router.Describe(t.Context(), "u", -1); !errors.Is(err, model.ErrTopicNotFound) {
		t.Errorf("unknown topic: %v", err)
	}
}
