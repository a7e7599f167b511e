package broker

import (
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/config"
	"github.com/narad-mq/narad/internal/base/model"
)

func TestQ2ARetryWakesAWaitingConsumer(t *testing.T) {
	r := newRig(t)
	r.create(view("t", 3))
	r.commit("t", 0, "a")
	first := r.one("t")
	waiting := r.poll(t.Context(), model.ConsumeRequest{Topic: "t", Partition: -1, Max: 1, Wait: time.Hour})
	r.awaitParked("t", 1)
	const delay = 100 * time.Millisecond
	wantErr(t, r.b.Settle(t.Context(), "t", model.Settlement{Handle: first.Handle, Op: model.Nack, Timed: true, After: delay}), nil)
	r.none("t")
	r.clk.Advance(delay)
	if got := receive(t, waiting); len(got.ds) != 1 || got.ds[0].Count != 2 || got.ds[0].FirstAt != start.UnixMilli() {
		t.Errorf("%+v", got)
	}
}

func TestQ3ByOffsetAndLeasesOfZero(t *testing.T) {
	r := newRig(t)
	r.create(view("t", 3))
	r.commit("t", 0, "a", "b")
	byOffset := func(offset int64, op model.SettleOp, after time.Duration) error {
		return r.b.Settle(t.Context(), "t", model.Settlement{Handle: model.Handle{Offset: offset}, Op: op, ByOffset: true, Timed: op == model.Extend, After: after})
	}
	for count := 1; count <= 2; count++ {
		ds, err := r.b.Consume(t.Context(), model.ConsumeRequest{Topic: "t", Partition: -1, Max: 10, Terms: model.LeaseTerms{Chosen: true}})
		if err != nil || len(ds) != 2 || ds[0].Count != count {
			t.Fatalf("receive %d: %+v, %v", count, ds, err)
		}
	}
	r.reopen()
	wantErr(t, byOffset(1, model.Extend, time.Hour), nil)
	wantErr(t, byOffset(0, model.Ack, 0), nil)
	r.none("t")
	wantErr(t, byOffset(0, model.Ack, 0), model.ErrNoLease)
	wantErr(t, byOffset(0, model.Extend, 0), model.ErrNoLease)
	wantErr(t, byOffset(2, model.Ack, 0), model.ErrNoLease)
	wantErr(t, byOffset(1, model.Nack, 0), model.ErrInvalid)
	wantErr(t, byOffset(1, model.Extend, 0), nil)
	if d := r.one("t"); d.Offset != 1 {
		t.Errorf("%+v", d)
	}
}

// crowded returns a topic with the default caps.
func crowded(name string) *model.TopicView {
	return view(name, 3, func(v *model.TopicView) {
		d := config.Default().Topic
		v.MaxInFlight, v.MaxAckedAhead, v.VisibilityTimeoutMS = d.DefaultMaxInFlight, d.DefaultMaxAckedAhead, time.Hour.Milliseconds()
	})
}

// cycle commits 1,000 messages to partition 0, consumes them, and settles those for which how returns true.
// It returns the time that consuming and settling took.
func cycle(t testing.TB, b *Broker, topic string, how func(*model.Settlement) bool) time.Duration {
	if _, err := b.Commit(t.Context(), topic, 0, recs(0, 1000)); err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	for range 10 {
		ds, err := b.Consume(t.Context(), model.ConsumeRequest{Topic: topic, Partition: -1, Max: 100})
		if err != nil || len(ds) != 100 {
			t.Fatalf("%d messages, %v", len(ds), err)
		}
		for i := range ds {
			if s := (model.Settlement{Handle: ds[i].Handle}); how(&s) {
				if err := b.Settle(t.Context(), topic, s); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	return time.Since(began)
}

// failing acks every other message, so that each of the rest is a gap. Those stay leased or wait for a retry.
func failing(s *model.Settlement) bool {
	if s.Handle.Offset%4 == 1 {
		s.Op, s.Timed, s.After = model.Nack, true, time.Hour
	}
	return s.Handle.Offset%4 != 3
}

func acking(*model.Settlement) bool { return true }

func TestQ9DefaultsDeliverBehindAHundredThousandFailures(t *testing.T) {
	r := newRig(t)
	r.create(crowded("t"))
	for range 200 {
		cycle(t, r.b, "t", failing)
	}
	cycle(t, r.b, "t", acking)
}

// BenchmarkConsumeAckCrowded reports the rate of consumes and acks in a partition with 120,000 messages
// leased or waiting for a retry, relative to one with none.
func BenchmarkConsumeAckCrowded(b *testing.B) {
	br := benchBroker(b)
	for _, name := range []string{"plain", "crowded"} {
		br.opts.Topics.(*metadata).set(name, crowded(name))
	}
	for range 240 {
		cycle(b, br, "crowded", failing)
	}
	var plain, behind time.Duration
	for b.Loop() {
		plain += cycle(b, br, "plain", acking)
		behind += cycle(b, br, "crowded", acking)
	}
	b.ReportMetric(float64(plain)/float64(behind), "x-plain")
}
