// Package memory divides one node-wide memory budget among the parts of a node whose use of
// memory grows with load.
//
// Each part has a fixed share. If they drew from one pool, a part could take the memory that
// another needs to make progress: request bodies wait for the dispatcher, for example, so the
// dispatcher must never wait for request bodies.
package memory

import "github.com/prometheus/client_golang/prometheus"

// Shares of the process's memory limit, in percent. They add up to half of it. The other half
// is for garbage that is not collected yet, goroutine stacks, connections and metadata.
const (
	requestsPercent = 12
	dispatchPercent = 10
	fanoutPercent   = 7
	cachePercent    = 5
	dedupPercent    = 16
)

// Budget is the memory budget of a node. The zero Budget is unlimited.
type Budget struct {
	Requests *Pool // bodies of produce requests, from the first byte read until the response
	Dispatch *Pool // records between the ingress WAL and their partitions
	Fanout   *Pool // batches that fan-out cursors have read and not yet committed
	Cache    *Pool // records kept in memory for consumers and replicas
	Dedup    *Pool // idempotency keys
}

// NewBudget divides the budget of a process that may use limit bytes.
func NewBudget(limit int64) Budget {
	share := func(name string, percent int64) *Pool { return NewPool(name, limit/100*percent) }
	return Budget{
		Requests: share("requests", requestsPercent),
		Dispatch: share("dispatch", dispatchPercent),
		Fanout:   share("fanout", fanoutPercent),
		Cache:    share("cache", cachePercent),
		Dedup:    share("dedup", dedupPercent),
	}
}

// Register exports the size and use of each pool of a Budget made by NewBudget.
func (b Budget) Register(reg prometheus.Registerer) {
	for _, p := range []*Pool{b.Requests, b.Dispatch, b.Fanout, b.Cache, b.Dedup} {
		labels := prometheus.Labels{"pool": p.name}
		reg.MustRegister(
			prometheus.NewGaugeFunc(prometheus.GaugeOpts{
				Name: "narad_memory_budget_bytes", Help: "This pool's share of the node's memory budget.", ConstLabels: labels,
			}, func() float64 { return float64(p.Size()) }),
			prometheus.NewGaugeFunc(prometheus.GaugeOpts{
				Name: "narad_memory_used_bytes", Help: "Bytes of this pool that are in use.", ConstLabels: labels,
			}, func() float64 { return float64(p.Used()) }),
			prometheus.NewCounterFunc(prometheus.CounterOpts{
				Name: "narad_memory_waits_total", Help: "Times that work had to wait for memory of this pool.", ConstLabels: labels,
			}, func() float64 {
				p.mu.Lock()
				defer p.mu.Unlock()
				return float64(p.waits)
			}),
		)
	}
}
