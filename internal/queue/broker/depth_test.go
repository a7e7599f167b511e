package broker

import (
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

func TestQ30DepthOfAClosedPartitionIsExactAndOpensNothing(t *testing.T) {
	r, v := newRig(t), view("orders", 1)
	r.create(v)
	r.commit("orders", 0, "a")
	r.clk.Advance(time.Second)
	committed := r.clk.Now()
	r.commit("orders", 0, "b", "c")
	r.clk.Advance(time.Second)
	r.commit("orders", 0, "d")
	ds := r.consume("orders", 3)
	r.ack(ds[0])
	r.ack(ds[2])
	r.reopen()
	st, err := r.b.Describe(v, 0)
	age := r.clk.Now().Sub(committed).Milliseconds()
	if want := (model.Depth{Ready: 2, OldestReadyAgeMS: age, OldestUnsettledAgeMS: age}); err != nil || st.FirstUnsettled != 1 || *st.Messages != want {
		t.Errorf("%+v from offset %d, %v; want %+v from 1", st.Messages, st.FirstUnsettled, err, want)
	}
	r.scrapeUntil("narad_topic_ready_messages{orders}", 2)
	if n := r.b.openLogs.Load(); n != 0 {
		t.Errorf("%d logs were opened", n)
	}
}

// Consumers that keep up must not look as far behind as scrapes are apart.
func TestQ34AgeOfAQueueThatMovesDoesNotGrowBetweenScrapes(t *testing.T) {
	r, v := newRig(t), view("orders", 1)
	r.create(v)
	r.commit("orders", 0, "a")
	if _, err := r.b.Describe(v, 0); err != nil {
		t.Fatal(err)
	}
	r.ack(r.one("orders"))
	r.clk.Advance(30 * time.Second)
	r.commit("orders", 0, "b")
	r.wantSeries(map[string]float64{"narad_topic_oldest_ready_age_seconds{orders}": 0, "narad_topic_ready_messages{orders}": 1})
}
