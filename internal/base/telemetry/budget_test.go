package telemetry

import (
	"fmt"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
)

// queues is a registry with one family of each kind, in which every partition has counted 1.
type queues struct {
	budget             *Budget
	produced           *prometheus.CounterVec
	lag, age, headroom *prometheus.GaugeVec
	waited             *prometheus.HistogramVec
}

func newQueues(topics, partitions, maxBytes int) *queues {
	reg, by := prometheus.NewRegistry(), []string{"topic", "partition"}
	gauge := func(name string) *prometheus.GaugeVec {
		return Register(reg, prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: name}, by))
	}
	q := &queues{
		budget: NewBudget(reg, maxBytes), lag: gauge("lag"), age: gauge("age_seconds"), headroom: gauge("a_headroom_seconds"),
		produced: Register(reg, prometheus.NewCounterVec(prometheus.CounterOpts{Name: "produced_total"}, by)),
		waited:   Register(reg, prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "wait_seconds", Buckets: BucketsWait}, by[:1])),
	}
	for i := range topics * partitions {
		topic, p := fmt.Sprintf("t%03d", i/partitions), strconv.Itoa(i%partitions)
		q.produced.WithLabelValues(topic, p).Inc()
		q.waited.WithLabelValues(topic).Observe(1)
		for _, g := range []*prometheus.GaugeVec{q.lag, q.age, q.headroom} {
			g.WithLabelValues(topic, p).Set(1)
		}
	}
	return q
}

func (q *queues) scrape() string {
	w := httptest.NewRecorder()
	q.budget.ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	return w.Body.String()
}

// sum adds up the lines that begin so.
func sum(text, prefix string) (total float64) {
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, prefix) {
			v, _ := strconv.ParseFloat(strings.Fields(line)[1], 64)
			total += v
		}
	}
	return total
}

func TestMET7_DetailGoesAndSumsStay(t *testing.T) {
	for maxBytes, want := range map[int][]string{
		0:       {`lag{partition="3",topic="t099"} 8`, "narad_metrics_merged_series 0"},
		600_000: {`lag{partition="3",topic="t099"} 8`, "narad_metrics_merged_series 0"},
		200_000: {`lag{topic="t099"} 17`, `age_seconds{topic="t099"} 9`, `produced_total{topic="t099"} 10`, "narad_metrics_merged_series 3600"},
		10_000: {
			`lag{topic="t099"} 17`, `age_seconds{topic="t099"} 9`, `a_headroom_seconds{topic="t099"} 0.5`,
			`age_seconds{topic="(other)"} 1`, `produced_total{topic="t000"} 10`, `wait_seconds_bucket{topic="(other)",le="1"} 990`,
		},
	} {
		q := newQueues(100, 10, maxBytes)
		q.lag.WithLabelValues("t099", "3").Set(8)
		q.age.WithLabelValues("t099", "3").Set(9)
		q.headroom.WithLabelValues("t099", "3").Set(0.5)
		q.scrape()
		text := q.scrape()
		if maxBytes > 0 && len(text) > maxBytes {
			t.Errorf("%d bytes, want at most %d", len(text), maxBytes)
		}
		for _, line := range want {
			if !strings.Contains(text, "\n"+line+"\n") {
				t.Errorf("within %d bytes: no line %s", maxBytes, line)
			}
		}
		for prefix, want := range map[string]float64{"lag{": 1007, "produced_total{": 1000, "wait_seconds_count{": 1000, "wait_seconds_sum{": 1000} {
			if got := sum(text, prefix); got != want {
				t.Errorf("within %d bytes: %s…} add up to %v, want %v", maxBytes, prefix, got, want)
			}
		}
	}
}

func TestMET7_OtherTopicsGrowByWhatWasCounted(t *testing.T) {
	const other = `produced_total{topic="(other)"}`
	q := newQueues(100, 10, 10_000)
	drop := func(topic string) { q.produced.DeletePartialMatch(prometheus.Labels{"topic": topic}) }
	count := func(topic string) { q.produced.WithLabelValues(topic, "0").Inc() }
	for _, step := range []struct {
		what string
		do   func()
		want float64
	}{
		{"one of them counts", func() { count("t099") }, 1},
		{"one of them is deleted", func() { drop("t098") }, 0},
		{"one of them is made again", func() { drop("t097"); count("t097") }, 1},
		{"one of them gets its name back", func() { drop("t000") }, 0},
		{"one more is put among them", func() { count("a000") }, 0},
	} {
		before := sum(q.scrape(), other)
		step.do()
		if got := sum(q.scrape(), other) - before; got != step.want {
			t.Errorf("%s: it grows by %v, want %v", step.what, got, step.want)
		}
	}
}
