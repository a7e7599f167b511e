package telemetry

import (
	"errors"

	"github.com/prometheus/client_golang/prometheus"
)

// Register registers c, or returns the collector of the same description that is
// registered already, so that several packages can feed one series. A nil registry
// leaves c unregistered and usable.
func Register[C prometheus.Collector](reg prometheus.Registerer, c C) C {
	if reg == nil {
		return c
	}
	err := reg.Register(c)
	if dup, ok := errors.AsType[prometheus.AlreadyRegisteredError](err); ok {
		if old, ok := dup.ExistingCollector.(C); ok {
			return old
		}
	}
	if err != nil {
		panic(err) // two packages describe one name differently: a mistake in the code
	}
	return c
}

// Gauge registers a gauge as Register does.
func Gauge(reg prometheus.Registerer, name, help string) prometheus.Gauge {
	return Register(reg, prometheus.NewGauge(prometheus.GaugeOpts{Name: name, Help: help}))
}

// Counter registers a counter as Register does.
func Counter(reg prometheus.Registerer, name, help string) prometheus.Counter {
	return Register(reg, prometheus.NewCounter(prometheus.CounterOpts{Name: name, Help: help}))
}

// GaugeVec registers a gauge with labels as Register does.
func GaugeVec(reg prometheus.Registerer, name, help string, labels ...string) *prometheus.GaugeVec {
	return Register(reg, prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: name, Help: help}, labels))
}

// CounterVec registers a counter with labels as Register does.
func CounterVec(reg prometheus.Registerer, name, help string, labels ...string) *prometheus.CounterVec {
	return Register(reg, prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, labels))
}

// GaugeFunc returns an unregistered gauge that calls read at each scrape.
func GaugeFunc(name, help string, read func() float64) prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, read)
}

// Flag is the value of a gauge for a condition: 1 or 0.
func Flag(on bool) float64 {
	if on {
		return 1
	}
	return 0
}

// RegisterAll registers the collectors of a part that may be reopened in this process. It registers all of them,
// until unregister is called, or none. A nil registry registers none.
func RegisterAll(reg prometheus.Registerer, all ...prometheus.Collector) (unregister func(), err error) {
	if reg == nil {
		return func() {}, nil
	}
	for i, c := range all {
		if err = reg.Register(c); err != nil {
			all = all[:i]
			break
		}
	}
	unregister = func() {
		for _, c := range all {
			reg.Unregister(c)
		}
	}
	if err != nil {
		unregister()
	}
	return unregister, err
}

// Errors is narad_errors_total, shared by every component. Labels are a closed list
// in code: component and kind.
func Errors(reg prometheus.Registerer) *prometheus.CounterVec {
	return CounterVec(reg, "narad_errors_total", "Errors by component and kind.", "component", "kind")
}
