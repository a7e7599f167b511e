package router

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
)

// settleMost is how long an owner that does not answer may hold up a settlement, or a
// description.
const settleMost = 2 * time.Second

// take consumes n records of topic t through a node.
func (c *cluster) take(node, n int) []model.Delivery {
	c.t.Helper()
	var out []model.Delivery
	for len(out) < n {
		a := c.consume(c.t.Context(), node, model.ConsumeRequest{Topic: "t", Partition: -1, Max: n - len(out)})
		if a.err != nil || len(a.got) == 0 {
			c.t.Fatalf("%d of %d records: %v", len(out), n, a)
		}
		out = append(out, a.got...)
	}
	slices.SortFunc(out, func(a, b model.Delivery) int {
		return a.Partition*100 + int(a.Offset) - b.Partition*100 - int(b.Offset)
	})
	return out
}

// TestA7_A8_A9_A10_Settle: the classes of a settlement that has to go elsewhere, and how
// long each may take.
func TestA7_A8_A9_A10_Settle(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		c.create("t", "n1")
		c.commit(1, "t", 0, "a", "b", "c", "d")
		ds := c.take(0, 4)
		r := c.nodes[0].router
		settle := func(i int, op model.SettleOp, want error, took time.Duration) {
			t.Helper()
			began := time.Now()
			if err := r.Settle(t.Context(), "t", model.Settlement{Handle: ds[i].Handle, Op: op}); !errors.Is(err, want) || time.Since(began) != took {
				t.Fatalf("%s of %d: %v after %s, want %v after %s", op, i, err, time.Since(began), want, took)
			}
		}
		const trip = 2 * time.Millisecond
		settle(0, model.Extend, nil, trip)
		settle(0, model.Ack, nil, trip)
		settle(0, model.Ack, model.ErrNoLease, trip)
		settle(1, model.Nack, nil, trip)
		c.fault("n0>n1", swallows)
		settle(2, model.Ack, model.ErrAckUnanswered, settleMost)
		c.fault("n0>n1", forgets)
		settle(2, model.Ack, model.ErrAckUnanswered, settleMost)
		c.fault("n0>n1", 0)
		settle(2, model.Ack, model.ErrNoLease, trip) // it had been applied
		c.fault("n0>n1", refuses)
		settle(3, model.Ack, model.ErrAckNotDelivered, trip/2)
		c.fault("n0>n1", 0)
		c.mark("n1", model.MemberDead)
		c.reset()
		settle(3, model.Ack, model.ErrOwnerDown, 0)
		if c.calls("ack") != 0 {
			t.Fatal("a dead owner was asked")
		}
		c.mark("n1", model.MemberAlive)
		settle(3, model.Ack, nil, trip)
		c.nodes[1].replica.behind.Store(true)
		ctx, leave := context.WithTimeout(t.Context(), trip/2)
		defer leave()
		if err := r.Settle(ctx, "t", model.Settlement{Handle: ds[3].Handle, Op: model.Ack}); !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, model.ErrAckUnanswered) {
			t.Fatalf("A-15: the client left: %v", err)
		}
	})
}

// A leader that has just restarted is unreachable until this node's dial backoff ends.
func TestA8SettlementOutlastsTheDialBackoff(t *testing.T) {
	for _, count := range []int{1, 3} {
		inCluster(t, 2, func(t *testing.T, c *cluster) {
			c.create("t", "n1")
			c.commit(1, "t", 0, "a", "b", "c")
			var list []model.Settlement
			for _, d := range c.take(0, count) {
				list = append(list, model.Settlement{Handle: d.Handle})
			}
			view, _ := c.all.Topic("t")
			shown := *view
			shown.Sets = []*model.ReplicaSet{{InSync: make([]model.Volume, 2)}}
			c.nodes[0].replica.older.Store("t", &shown)
			settle := func(want error, most time.Duration) {
				t.Helper()
				r, began := c.nodes[0].router, time.Now()
				var errs []error
				if count == 1 {
					errs = append(errs, r.Settle(t.Context(), "t", list[0]))
				} else {
					errs, _ = r.SettleMany(t.Context(), "t", list)
				}
				took := time.Since(began)
				if len(errs) != count || slices.ContainsFunc(errs, func(err error) bool { return !errors.Is(err, want) }) || took > most+2*placementPoll {
					t.Fatalf("%v after %s, want %d times %v after %s", errs, took, count, want, most)
				}
			}
			c.fault("n0>n1", refuses)
			settle(model.ErrAckNotDelivered, redialMax)
			time.AfterFunc(noderpc.DialBackoffMax, func() { c.fault("n0>n1", 0) })
			settle(nil, noderpc.DialBackoffMax)
			if count > 1 && c.calls("ack") > 0 {
				t.Errorf("%d handles of the batch were retried singly", c.calls("ack"))
			}
			families, _ := c.nodes[0].metrics.Gather()
			rejected := 0.0
			for _, f := range families {
				for _, m := range f.Metric {
					if f.GetName() == "narad_ack_rejected_total" {
						rejected += m.GetCounter().GetValue()
					}
				}
			}
			if int(rejected) != count {
				t.Errorf("%v rejections counted for %d settlements", rejected, count)
			}
		})
	}
}

// moved is a member whose replica shows another placement.
type moved struct {
	Directory
	view *model.TopicView
}

func (m moved) Topic(string) (*model.TopicView, bool) { return m.view, true }

// TestA10_MovedMeanwhile: the owner this node knows of is the owner no more.
func TestA10_MovedMeanwhile(t *testing.T) {
	inCluster(t, 2, func(t *testing.T, c *cluster) {
		c.create("t", "n0")
		v, _ := c.all.Topic("t")
		stale := *v
		stale.Owners = []string{"n1"}
		m := c.nodes[0]
		o := m.router.Options
		o.Table = NewTable(m.id, moved{m.replica, &stale})
		r := New(o)
		defer r.Close()
		if err := r.Settle(t.Context(), "t", model.Settlement{Handle: model.Handle{Nonce: 1}, Op: model.Ack}); !errors.Is(err, model.ErrNotOwner) {
			t.Fatalf("A-10: %v", err)
		}
		if _, err := r.Consume(t.Context(), model.ConsumeRequest{Topic: "t", Partition: 0, Max: 1, Wait: time.Second}); !errors.Is(err, model.ErrNotOwner) {
			t.Fatalf("C-15: %v", err)
		}
		if _, _, err := r.Read(t.Context(), "t", 0, 0); !errors.Is(err, model.ErrNotOwner) {
			t.Fatalf("R-7: %v", err)
		}
	})
}

// TestAB8_Batch: owners in parallel, each with its own outcome, in the order of the
// request; a handle listed twice is settled once.
func TestAB8_Batch(t *testing.T) {
	inCluster(t, 5, func(t *testing.T, c *cluster) {
		c.create("t", "n0", "n1", "n2", "n3", "n4")
		for p := range 5 {
			c.commit(p, "t", p, "x", "y")
		}
		ds := c.take(0, 10)
		c.fault("n0>n2", swallows)
		c.fault("n0>n3", refuses)
		c.mark("n4", model.MemberDead)
		var hs []model.Handle
		for _, p := range []int{4, 1, 3, 0, 2} {
			hs = append(hs, ds[2*p].Handle, ds[2*p+1].Handle)
		}
		hs = append(hs, ds[2].Handle, ds[0].Handle) // n1's and n0's first again
		want := []error{
			model.ErrOwnerDown, model.ErrOwnerDown, nil, nil, model.ErrAckNotDelivered, model.ErrAckNotDelivered, nil, nil,
			model.ErrAckUnanswered, model.ErrAckUnanswered, model.ErrNoLease, model.ErrNoLease,
		}
		c.reset()
		began := time.Now()
		errs, err := c.nodes[0].router.SettleMany(t.Context(), "t", model.Settlements(model.Ack, hs))
		if err != nil || len(errs) != len(want) || time.Since(began) != settleMost {
			t.Fatalf("%v, %v after %s", errs, err, time.Since(began))
		}
		for i := range want {
			if !errors.Is(errs[i], want[i]) {
				t.Errorf("handle %d: %v, want %v", i, errs[i], want[i])
			}
		}
		if c.calls("batch n1") != 1 || c.calls("batch n4") != 0 {
			t.Errorf("%d requests to n1, %d to the dead n4", c.calls("batch n1"), c.calls("batch n4"))
		}
		c.reset()
		if errs, _ := c.nodes[1].router.SettleMany(t.Context(), "t", model.Settlements(model.Ack, []model.Handle{ds[6].Handle})); errs[0] != nil || c.calls("ack n3") != 1 {
			t.Errorf("a group of one: %v, %d acks", errs[0], c.calls("ack n3"))
		}
	})
}

// What a client never got goes back to its owner at once, through another node as at the owner:
// in its old place, and without a try counted. What cannot be given back comes back when its
// lease is over, and holds nobody up for long.
func TestReleaseIsTheSameThroughAnotherNode(t *testing.T) {
	for _, at := range []int{0, 1} {
		inCluster(t, 2, func(t *testing.T, c *cluster) {
			c.create("t", "n1")
			c.commit(1, "t", 0, "a", "b", "c", "d")
			r := c.nodes[at].router
			r.Release(t.Context(), "t", c.take(at, 3))
			got := c.consume(t.Context(), at, model.ConsumeRequest{Topic: "t", Partition: -1, Max: 4}).got
			for i, want := range []string{"a", "b", "c", "d"} {
				if len(got) != 4 || string(got[i].Payload) != want || got[i].Count != 1 {
					t.Fatalf("at n%d, message %d: %+v", at, i, got)
				}
			}
			ctx, leave := context.WithCancel(t.Context())
			leave() // as when its client left
			r.Release(ctx, "t", got[1:2])
			one(t, c.any(at, 0), "b", 4*time.Millisecond)
			if at == 1 {
				return
			}
			c.fault("n0>n1", swallows)
			began := time.Now()
			r.Release(t.Context(), "t", got[:1])
			if took := time.Since(began); took > time.Second {
				t.Errorf("an owner that does not answer held it up for %s", took)
			}
			c.mark("n1", model.MemberDead)
			r.Release(t.Context(), "t", got[:1])
			r.Release(t.Context(), "u", got[:1])
		})
	}
}

// TestTG2_Describe: the numbers of other owners are merged; who does not answer in 2 s, is
// dead, unknown or missing is a placeholder.
func TestTG2_Describe(t *testing.T) {
	inCluster(t, 5, func(t *testing.T, c *cluster) {
		c.create("t", "n0", "n1", "n1", "n2", "n3", "n4", "stranger", "")
		for i, p := range []int{0, 1, 3, 4, 5} {
			c.commit(i, "t", p, "a", "b")
		}
		c.fault("n0>n2", swallows)
		c.fault("n0>n3", refuses)
		c.mark("n4", model.MemberDead)
		began := time.Now()
		d, err := c.nodes[0].router.Describe(t.Context(), "t", -1)
		if err != nil || !d.Partial || time.Since(began) != settleMost {
			t.Fatalf("%+v %v after %s", d, err, time.Since(began))
		}
		for p, want := range []struct {
			owner, liveness string
			high            int64
		}{{"n0", "", 2}, {"n1", "", 2}, {"n1", "", 0}, {"n2", "unreachable", 0}, {"n3", "unreachable", 0}, {"n4", "dead", 0}, {"stranger", "unknown", 0}, {"", "unassigned", 0}} {
			s := d.Stats[p]
			if s.Index != p || s.OwnerNode != want.owner || s.OwnerLiveness != want.liveness || s.HighWatermark != want.high || (s.Status == statusOK) != (want.liveness == "") {
				t.Errorf("partition %d: %+v", p, s)
			}
			if s.Status != statusOK && !reflect.DeepEqual(s, model.PartitionStats{Index: p, OwnerNode: want.owner, Status: statusUnavailable, OwnerLiveness: want.liveness}) {
				t.Errorf("placeholder of partition %d has numbers: %+v", p, s)
			}
		}
		v, _ := c.all.Topic("t")
		v.Replicas = 2
		for p, want := range []string{statusOK, statusUnder, statusUnder, statusUnavailable, statusUnavailable, statusWaiting, statusWaiting, statusUnavailable} {
			var set *model.ReplicaSet // of the second and the last there is none
			if p != 1 && p != 7 {
				set = &model.ReplicaSet{Epoch: 3, Leader: v.Owners[p], Replicas: []string{v.Owners[p], "n1"}, InSync: []model.Volume{{Node: v.Owners[p]}}}
			}
			if p == 0 {
				set.InSync = append(set.InSync, model.Volume{Node: "n1"})
			}
			v.Sets = append(v.Sets, set)
			d, err := c.nodes[0].router.Describe(t.Context(), "t", p)
			if err != nil || d.Stats[0].Status != want || d.Partial != (want != statusOK && want != statusUnder) || (set == nil) != (d.Stats[0].Epoch == 0) {
				t.Errorf("TG-9, partition %d: %+v, %v, want %s", p, d, err, want)
			}
		}
		v.Replicas, v.Sets = 0, nil
		c.reset()
		d, err = c.nodes[0].router.Describe(t.Context(), "t", 2)
		if err != nil || d.Partial || len(d.Stats) != 1 || d.Stats[0].Index != 2 || c.calls("stats") != 1 {
			t.Fatalf("one partition: %+v %v", d, err)
		}
		c.nodes[0].replica.behind.Store(true)
		if _, err := c.nodes[0].router.Describe(t.Context(), "t", -1); !errors.Is(err, model.ErrUnavailable) {
			t.Fatalf("TG-6: %v", err)
		}
		if _, err := c.nodes[1].router.Inbound().PartitionStats(t.Context(), "t", 0); !errors.Is(err, model.ErrNotOwner) {
			t.Fatalf("stats of another's partition: %v", err)
		}
	})
}

// TestC21_LeavesAsTheAnswerComes: what was probed for a client that left meanwhile is given
// back at once.
func TestC21_LeavesAsTheAnswerComes(t *testing.T) {
	inCluster(t, 2, func(t *testing.T, c *cluster) {
		c.create("t", "n1")
		c.commit(1, "t", 0, "a")
		ctx, leave := context.WithCancel(t.Context())
		c.nodes[0].arrived = leave
		if a := c.consume(ctx, 0, model.ConsumeRequest{Topic: "t", Partition: -1, Wait: time.Minute}); !errors.Is(a.err, context.Canceled) || a.got != nil {
			t.Fatal(a)
		}
		one(t, c.any(1, 0), "a", 0)
	})
}

// leaving is a client that leaves at the n-th look at its context.
type leaving struct {
	context.Context
	looks atomic.Int64
	at    int64
}

func (l *leaving) Err() error {
	if l.looks.Add(1) > l.at {
		return context.Canceled
	}
	return nil
}

// What another owner gave to a client that leaves just then is free again at once (INV-10): a
// result that comes with an error is for nobody to give back.
func TestNoLeaseComesWithAnError(t *testing.T) {
	for at := range int64(30) {
		inCluster(t, 2, func(t *testing.T, c *cluster) {
			c.create("t", "n1")
			c.commit(1, "t", 0, "a")
			ctx := &leaving{Context: t.Context(), at: at}
			a := c.consume(ctx, 0, model.ConsumeRequest{Topic: "t", Partition: -1})
			if a.err == nil {
				return
			}
			pause(time.Second)
			if b := c.any(1, 0); len(b.got) != 1 {
				t.Errorf("left at look %d, which answered %v: nobody gets the message: %v", at, a, b)
			}
		})
	}
}
