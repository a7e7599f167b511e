package broker

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

// commitTimes commits n times the same record to partition 0.
func (r *rig) commitTimes(topic string, n int, payload string, attrs model.Attributes) {
	r.t.Helper()
	for ; n > 0; n -= 10_000 {
		batch := slices.Repeat([]model.Record{{Content: model.Content{Payload: []byte(payload), Attrs: attrs}}}, min(n, 10_000))
		if _, err := r.b.Commit(context.Background(), topic, 0, batch); err != nil {
			r.t.Fatal(err)
		}
	}
}

func (r *rig) ttl(d time.Duration) model.Attributes {
	return model.Attributes(nil).WithTTL(d.Milliseconds()).StartTTL(r.clk.Now().UnixMilli())
}

func TestQ13AMessageIsNotDeliveredAfterItsTTL(t *testing.T) {
	r := newRig(t)
	r.create(view("t", 1))
	r.commitTimes("t", 3, "short", r.ttl(time.Second))
	r.commit("t", 0, "plain")
	r.commitTimes("t", 1, "short", r.ttl(time.Second))
	r.commitTimes("t", 1, "long", r.ttl(time.Hour))
	r.clk.Advance(time.Second - time.Millisecond)
	acked, nacked := r.one("t"), r.one("t")
	r.clk.Advance(time.Millisecond)
	r.ack(acked) // a lease outlives the TTL
	if err := r.settle(nacked, model.Nack); err != nil {
		t.Fatal(err)
	}
	if got := payloads(r.consume("t", 10)); !slices.Equal(got, []string{"plain", "long"}) {
		t.Errorf("got %q", got)
	}
	r.wantSeries(map[string]float64{"narad_messages_expired_total{ttl,t}": 3, "narad_messages_consumed_total{0,t}": 4})
}

func TestQ13MaxAgeDropsWhatWaitsAndIsNotCounted(t *testing.T) {
	r := newRig(t)
	v := *r.create(view("t", 1))
	r.commit("t", 0, "old", "old")
	r.clk.Advance(time.Minute)
	r.commit("t", 0, "new")
	r.commitTimes("t", 1, "sent long before its commit", model.Attributes(nil).WithSentAt(r.clk.Now().UnixMilli()-60_000))
	v.MaxAgeMS = 60_000
	r.create(&v)
	if _, _, err := r.b.lookup("t"); err != nil {
		t.Fatal(err)
	}
	g, err := r.b.gauges(&v, 0)
	if d := r.b.depth(&v, 0, &g); err != nil || d.Ready != 2 || d.OldestReadyAgeMS != 0 {
		t.Errorf("depth %+v, %v", d, err)
	}
	if got := payloads(r.consume("t", 10)); !slices.Equal(got, []string{"new"}) {
		t.Errorf("got %q", got)
	}
	r.wantSeries(map[string]float64{"narad_messages_expired_total{max_age,t}": 3})
}

func TestQ13ALongRunOfExpiredMessagesStallsNoConsume(t *testing.T) {
	const perCall = 10_000
	r := newRig(t)
	r.create(view("t", 1))
	r.commitTimes("t", perCall-1, "expired", r.ttl(time.Second))
	r.commit("t", 0, "first")
	r.commitTimes("t", 3*perCall, "expired", r.ttl(time.Second))
	r.commit("t", 0, "second")
	r.clk.Advance(time.Second)
	if d := r.one("t"); string(d.Payload) != "first" {
		t.Fatalf("got %q", d.Payload)
	}
	r.none("t") // it returns at the bound, and the rest goes on without a consumer
	r.scrapeUntil("narad_messages_expired_total{ttl,t}", 4*perCall-1)
	got := receive(t, r.poll(t.Context(), model.ConsumeRequest{Topic: "t", Partition: -1, Max: 1, Wait: time.Hour}))
	if got.err != nil || len(got.ds) != 1 || string(got.ds[0].Payload) == "expired" {
		t.Errorf("got %q, %v", payloads(got.ds), got.err)
	}
}

func TestQ13AnExpiredMessageFreesItsKey(t *testing.T) {
	r := newRig(t)
	r.create(view("t", 1, func(v *model.TopicView) { v.Ordering = model.OrderingKey }))
	batch := slices.Repeat([]model.Record{{Content: model.Content{Key: []byte("k"), Payload: []byte("expired"), Attrs: r.ttl(time.Second)}}}, 303)
	for i, payload := range []string{"a", "b", "c"} {
		batch[100*(i+1)+i].Content = model.Content{Key: []byte("k"), Payload: []byte(payload)}
	}
	if _, err := r.b.Commit(t.Context(), "t", 0, batch); err != nil {
		t.Fatal(err)
	}
	r.clk.Advance(time.Second)
	for _, want := range []string{"a", "b", "c"} {
		got := receive(t, r.poll(t.Context(), model.ConsumeRequest{Topic: "t", Partition: -1, Max: 1, Wait: time.Hour}))
		if got.err != nil || !slices.Equal(payloads(got.ds), []string{want}) || got.ds[0].Count != 1 {
			t.Fatalf("got %+v, %v, want the first delivery of %s", got.ds, got.err, want)
		}
		r.none("t")
		r.ack(got.ds[0])
	}
}

// BenchmarkExpiredRun reports how long a consume without a wait takes in front of a million expired
// messages, and how long it takes until the message behind them is delivered.
func BenchmarkExpiredRun(b *testing.B) {
	var first, all time.Duration
	for b.Loop() {
		r := newRig(b)
		r.create(view("t", 1))
		r.commitTimes("t", 1_000_000, "expired", r.ttl(time.Second))
		r.commit("t", 0, "good")
		r.clk.Advance(time.Second)
		began := time.Now()
		r.none("t")
		first += time.Since(began)
		<-r.poll(b.Context(), model.ConsumeRequest{Topic: "t", Partition: -1, Max: 1, Wait: time.Hour})
		all += time.Since(began)
	}
	b.ReportMetric(first.Seconds()*1000/float64(b.N), "ms/consume")
	b.ReportMetric(all.Seconds()*1000/float64(b.N), "ms/million")
}
