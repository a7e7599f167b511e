package broker

import (
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

const ledgerPatience = time.Minute

// counted waits until a full report gives a topic these counts and has nothing left to read, and returns its entry.
func (r *rig) counted(name string, want model.Counts) (got model.TopicStats) {
	r.t.Helper()
	testutil.Eventually(r.t, ledgerPatience, func() bool {
		got = model.TopicStats{}
		for _, s := range r.b.Stats(model.StatsRequest{}).Topics {
			if s.Topic == name {
				got = s
			}
		}
		return got.Counts == want && !got.Partial
	}, fmt.Sprintf("%s to have %+v", name, want))
	return got
}

// samples returns a topic's samples without sampling it.
func (r *rig) samples(name string) []model.Sample {
	r.b.ledger.mu.Lock()
	defer r.b.ledger.mu.Unlock()
	if h := r.b.entry(name).history; h != nil {
		return slices.Clone(h.samples)
	}
	return nil
}

func (r *rig) restart() {
	r.t.Helper()
	r.reopen()
	if err := r.b.Recover(r.t.Context(), r.topic.all()); err != nil {
		r.t.Fatal(err)
	}
}

func TestQ50ReportsCountTrafficAndSendOnlyChanges(t *testing.T) {
	r := newRig(t)
	for _, name := range []string{"t", "quiet", "unused"} {
		r.create(view(name, 2))
	}
	r.commit("quiet", 0, "q")
	r.commit("t", 0, "a", "b", "c")
	r.ack(r.one("t"))
	leased := r.one("t")
	r.none("unused")
	r.clk.Advance(time.Second)
	got := r.counted("t", model.Counts{Ready: 1, Leased: 1})
	want := model.Sample{Beat: uint32(model.BeatAt(start.UnixMilli())), Produced: 3, Delivered: 2, Acked: 1, Ready: 1, Leased: 1}
	if !slices.Equal(got.Samples, []model.Sample{want}) || got.OldestReadyAt != start.UnixMilli() {
		t.Errorf("%+v, want the sample %+v and a message of %d", got, want, start.UnixMilli())
	}
	first := r.b.Stats(model.StatsRequest{})
	if len(first.Topics) != 2 || r.b.entry("unused").history != nil {
		t.Errorf("%+v, want nothing of the unused topic", first.Topics)
	}
	if again := r.b.Stats(model.StatsRequest{Since: first.Next}); len(again.Topics) != 0 {
		t.Errorf("without a change: %+v", again.Topics)
	}
	r.ack(leased)
	if next := r.b.Stats(model.StatsRequest{Since: first.Next}); len(next.Topics) != 1 || next.Topics[0].Leased != 0 {
		t.Errorf("after an ack: %+v", next.Topics)
	}
	first.Next.Process++
	if all := r.b.Stats(model.StatsRequest{Since: first.Next}); len(all.Topics) != 2 {
		t.Errorf("for the cursor of another process: %+v", all.Topics)
	}
	r.create(view("t", 2))
	r.counted("t", model.Counts{})
	r.counted("quiet", model.Counts{Ready: 1})
	if n := len(r.b.ledger.entries); n != 1 {
		t.Errorf("%d entries, want the deleted topic to be forgotten", n)
	}
}

func TestQ50ScheduledMessagesAreProducedOnce(t *testing.T) {
	r := newRig(t, func(o *Options) { o.Format = func() model.DataFormat { return model.DataFormat3 } })
	r.create(view("t", 1))
	r.commitTimes("t", 2, "later", model.Attributes(nil).WithDueAt(start.Add(time.Second).UnixMilli()))
	r.counted("t", model.Counts{Delayed: 2})
	r.clk.Advance(time.Second)
	if got := r.counted("t", model.Counts{Ready: 2}); len(got.Samples) != 1 || got.Samples[0].Produced != 2 {
		t.Errorf("%+v, want 2 produced", got.Samples)
	}
}

func TestQ50HistoryIsRecordedUnaskedAndThenRests(t *testing.T) {
	r := newRig(t, func(o *Options) { o.History = true })
	r.create(view("t", 1))
	r.commit("t", 0, "a")
	until := func(what string, cond func() bool) {
		testutil.Eventually(t, ledgerPatience, func() bool { r.clk.Advance(model.StatsStep); return cond() }, what)
	}
	until("a sample", func() bool { return len(r.samples("t")) > 0 })
	until("only the maintenance to have a timer", func() bool { return r.clk.Timers() == 1 })
	until("the samples to be freed", func() bool { return r.samples("t") == nil })
	if got := r.b.Stats(model.StatsRequest{Topic: "t"}).Topics; len(got) != 1 || got[0].Before.Ready != 1 {
		t.Errorf("%+v, want the message to be ready all along", got)
	}
}

func TestQ50ClosedPartitionsAreCountedFromTheirFiles(t *testing.T) {
	r := newRig(t, func(o *Options) { o.Format = func() model.DataFormat { return model.DataFormat3 } })
	r.create(view("t", 2, func(v *model.TopicView) { v.RetryBackoffMS = []int64{time.Hour.Milliseconds()} }))
	r.commit("t", 0, "acked", "retried", "ready")
	r.ack(r.one("t"))
	if err := r.settle(r.one("t"), model.Nack); err != nil {
		t.Fatal(err)
	}
	r.restart()
	want := model.Counts{Ready: 1, Delayed: 1}
	r.counted("t", want)
	if got := r.b.Stats(model.StatsRequest{Topic: "t"}).Topics[0]; got.Before != want || len(got.Samples) != 0 {
		t.Errorf("%+v, want a flat history", got)
	}
	r.clk.Advance(time.Hour + time.Second) // the stored time is rounded up
	r.counted("t", model.Counts{Ready: 2})
	if n := r.b.openLogs.Load(); n != 0 {
		t.Errorf("%d partitions were opened", n)
	}
}

func TestQ50APartitionThatMovedAwayIsNotCounted(t *testing.T) {
	r := newRig(t)
	v := *r.create(view("t", 2))
	r.commit("t", 0, "a")
	r.commit("t", 1, "b")
	r.counted("t", model.Counts{Ready: 2})
	v.Owners = []string{node, "n2"}
	r.create(&v)
	r.counted("t", model.Counts{Ready: 1})
}

func TestAReportIsBounded(t *testing.T) {
	r := newRig(t)
	add := func(i int) {
		tp, _, _ := r.b.lookup(r.create(view(fmt.Sprint("t", i), 1)).Name)
		r.b.ledger.mu.Lock()
		defer r.b.ledger.mu.Unlock()
		r.b.ledger.sample(tp, r.b.ledger.beat(), 1, 0, 0)
	}
	for i := range model.StatsReportTopicsMax {
		add(i)
	}
	if got := r.b.Stats(model.StatsRequest{}); got.More || len(got.Topics) != model.StatsReportTopicsMax {
		t.Errorf("at the bound: %d topics, more %v", len(got.Topics), got.More)
	}
	add(-1)
	first := r.b.Stats(model.StatsRequest{})
	rest := r.b.Stats(model.StatsRequest{Since: first.Next})
	if !first.More || len(first.Topics) != model.StatsReportTopicsMax || rest.More || len(rest.Topics) != 1 || rest.Topics[0].Topic != "t-1" {
		t.Errorf("past the bound: %d topics, then %+v", len(first.Topics), rest)
	}
}

func TestAdvancingQueuesAreReadInTurn(t *testing.T) {
	r := newRig(t)
	var names []string
	for i := range rereadsMax + 1 {
		names = append(names, r.create(view(fmt.Sprint("t", i), 1)).Name)
		r.commit(names[i], 0, "a", "b")
	}
	r.b.Stats(model.StatsRequest{})
	for _, name := range names {
		r.ack(r.one(name))
	}
	if n := len(r.b.ledger.refresh()); n != rereadsMax {
		t.Errorf("%d topics to read, want %d", n, rereadsMax)
	}
	r.b.Stats(model.StatsRequest{})
	if n := len(r.b.ledger.refresh()); n != 1 {
		t.Errorf("%d topics left to read, want 1", n)
	}
}

func TestAHistoryIsBounded(t *testing.T) {
	var h topicHistory
	for beat := int64(1); beat <= model.HistoryPoints+1; beat++ {
		h.Ready = beat
		h.add(beat, 1, 0, 0)
		if want := min(beat, model.HistoryPoints); int64(len(h.samples)) != want || h.before.Ready != beat-want {
			t.Fatalf("beat %d: %d samples after %+v", beat, len(h.samples), h.before)
		}
	}
	h.Ready = math.MaxUint32 + 1
	if h.add(5, math.MaxUint32+1, 0, 0); !slices.Equal(h.samples, []model.Sample{{Beat: 5, Produced: math.MaxUint32, Ready: math.MaxUint32}}) {
		t.Errorf("with large numbers, after the clock was set back: %+v", h.samples)
	}
}
