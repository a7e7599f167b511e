package telemetry

import (
	"cmp"
	"net/http"
	"slices"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// One part in spareShare of a budget is kept for long values, and for the series of otherTopics.
const spareShare = 10

// Budget serves a registry as text that stays under a size limit, however many topics and partitions there are
// (MET-7). It gives up detail but never a count: it merges first the partitions of a topic, then the least important
// topics. The packages that record metrics do not know about it.
type Budget struct {
	from   prometheus.Gatherer
	bytes  int
	merged prometheus.Gauge

	mu      sync.Mutex       // one gathering at a time: a tally must see counts in their order
	tallies map[string]tally // by family
}

// NewBudget serves reg within maxBytes; 0 is no bound.
func NewBudget(reg *prometheus.Registry, maxBytes int) *Budget {
	return &Budget{from: reg, bytes: maxBytes - maxBytes/spareShare, merged: Gauge(reg, "narad_metrics_merged_series",
		"Series that the previous scrape merged into others to stay under metrics.max_bytes.")}
}

// ServeHTTP responds to a scrape in the requested format.
func (b *Budget) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	promhttp.HandlerFor(b.gather(), promhttp.HandlerOpts{EnableOpenMetrics: true}).ServeHTTP(w, r)
}

// gather returns what one scrape gets. Families that fit are passed on untouched.
func (b *Budget) gather() prometheus.Gatherer {
	if b.bytes == 0 {
		return b.from
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	all, err := b.from.Gather()
	families := readFamilies(prometheus.GathererFunc(returning(all, err)))
	b.fit(families)
	untouched, changed := all[:0], prometheus.NewRegistry()
	for i, f := range families {
		if f.changed {
			changed.MustRegister(f)
		} else {
			untouched = append(untouched, all[i])
		}
	}
	return prometheus.Gatherers{prometheus.GathererFunc(returning(untouched, err)), changed}
}

func returning[T any](v T, err error) func() (T, error) {
	return func() (T, error) { return v, err }
}

// fit merges series until the families are within the budget.
func (b *Budget) fit(families []*family) {
	room, wanted, merged := b.bytes, 0, 0
	var ofTopics []*family
	for _, f := range families {
		room -= f.headingBytes()
		if slices.ContainsFunc(f.labels, namesTopic) {
			ofTopics, wanted, merged = append(ofTopics, f), wanted+f.bytes(f.series...), merged+len(f.series)
		} else {
			room -= f.bytes(f.series...)
		}
	}
	sizes := map[*family]int{}
	for _, f := range ofTopics {
		if wanted > room {
			f.mergePartitions()
		}
		sizes[f] = f.bytes(f.series...)
	}
	// Each family gets an equal share of the space, and the large ones also get what the small ones leave.
	slices.SortStableFunc(ofTopics, func(x, y *family) int { return cmp.Compare(sizes[x], sizes[y]) })
	tallies := map[string]tally{}
	for i, f := range ofTopics {
		part := min(sizes[f], room/(len(ofTopics)-i))
		if part < sizes[f] {
			tallies[f.name] = f.mergeTopics(part, b.tallies[f.name])
		}
		room, merged = room-part, merged-len(f.series)
	}
	b.tallies = tallies
	b.merged.Set(float64(merged))
}
