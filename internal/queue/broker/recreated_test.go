package broker

import (
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/testing/disktest"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// recreated is topic t in its second life, with a log of the first still open.
func (r *rig) recreated() (first model.Incarnation) {
	old := r.create(view("t", 4))
	r.commit("t", 3, "old")
	r.remove("t")
	r.create(view("t", 4))
	return old.ID
}

// Neither the end of the first life nor its purge makes the partitions of the second wait for each other.
func TestDEL1HungOpenOfTheNextLifeHoldsUpOnlyItself(t *testing.T) {
	fs := &slowOpenFS{hang: make(chan struct{})}
	r := newRig(t, func(o *Options) { fs.Sim = o.FS.(*disktest.Sim); o.FS = fs })
	defer close(fs.hang)
	old := r.recreated()
	fs.slow.Store(true)
	ended := make(chan error, 4)
	commit := func(p int) {
		_, err := r.b.Commit(t.Context(), "t", p, []model.Record{rec("x")})
		ended <- err
	}
	await := func(what string) {
		t.Helper()
		testutil.Eventually(t, 10*time.Second, func() bool { return len(ended) > 0 }, what)
		if err := <-ended; err != nil {
			t.Errorf("%s: %v", what, err)
		}
	}
	go commit(0)
	go commit(1)
	testutil.Eventually(t, 10*time.Second, func() bool { return fs.asked.Load() > 0 }, "the open to hang")
	await("a commit that came at the same time")
	go func() { _, err := r.b.Retire("t", old); ended <- err }()
	await("the purge")
	go commit(2)
	await("a later commit")
}

func TestDEL1PurgeKeepsTheSeriesOfTheNextLife(t *testing.T) {
	r := newRig(t)
	old := r.recreated()
	r.commit("t", 0, "a")
	if _, err := r.b.Retire("t", old); err != nil {
		t.Fatal(err)
	}
	r.commit("t", 0, "b")
	all, err := r.reg.Gather()
	produced := 0.0
	for _, f := range all {
		for _, m := range f.Metric {
			if f.GetName() == "narad_messages_produced_total" {
				produced += m.Counter.GetValue()
			}
		}
	}
	if err != nil || produced != 2 {
		t.Errorf("%v produced, %v", produced, err)
	}
}

// To open a partition is to wait for the logs of the earlier life, and one of them may hang.
func TestRET5ColdWalkLeavesTheSegmentsOfAnEarlierLifeAlone(t *testing.T) {
	r := newRig(t)
	r.create(view("t", 1))
	r.commit("t", 0, "old")
	r.remove("t")
	v := r.create(view("t", 1, func(v *model.TopicView) { v.RetentionMS = 3_600_000 }))
	now, _, _ := r.b.lookup("t")
	if err := r.b.maintenance.sweepClosed(v, 0, r.clk.Now().Add(2*time.Hour)); err != nil {
		t.Fatal(err)
	}
	if now.earlier.Load() == nil {
		t.Error("the walk has waited for the earlier life")
	}
}
