package sender

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
)

// metrics are the sender's counters. Package fanout reports states and lags.
type metrics struct {
	failedChecks, skipped, resent *prometheus.CounterVec
}

// linkCounts are those of one link.
type linkCounts struct {
	failedChecks, skipped, resent prometheus.Counter
}

func newMetrics(reg prometheus.Registerer) *metrics {
	return &metrics{
		failedChecks: telemetry.CounterVec(reg, "narad_fanout_remote_check_failures_total", "Failed checks of a remote child's target.", "parent", "child"),
		skipped:      telemetry.CounterVec(reg, "narad_fanout_remote_skipped_records_total", "Records that the target rejected and an admin skipped. They never reach the target.", "parent", "child"),
		resent:       telemetry.CounterVec(reg, "narad_remote_resent_records_total", "Records that are resent because it is unknown whether they arrived.", "remote"),
	}
}

func (m *metrics) countsOf(stub *model.Topic) linkCounts {
	return linkCounts{
		failedChecks: m.failedChecks.WithLabelValues(stub.Parent, stub.Name),
		skipped:      m.skipped.WithLabelValues(stub.Parent, stub.Name),
		resent:       m.resent.WithLabelValues(stub.Remote.Name),
	}
}

func (m *metrics) forget(stub *model.Topic) {
	m.failedChecks.DeleteLabelValues(stub.Parent, stub.Name)
	m.skipped.DeleteLabelValues(stub.Parent, stub.Name)
}
