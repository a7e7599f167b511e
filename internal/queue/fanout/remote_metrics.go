package fanout

import (
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// remoteGauges are the gauges of remote children.
type remoteGauges struct{ state, lag, headroom, success *prometheus.Desc }

func newRemoteGauges() remoteGauges {
	return remoteGauges{
		state: prometheus.NewDesc("narad_fanout_remote_state",
			"1 for the state that a partition of a remote child is in.", []string{"parent", "child", "partition", "state"}, nil),
		lag: prometheus.NewDesc("narad_fanout_remote_lag_seconds",
			"Recovery point: the age of the oldest record that the target lacks.", []string{"parent", "child", "partition"}, nil),
		headroom: prometheus.NewDesc("narad_fanout_remote_retention_headroom_seconds",
			"Time until the parent's retention may take a record that the target lacks.", []string{"parent", "child", "partition"}, nil),
		success: prometheus.NewDesc("narad_fanout_remote_last_success_timestamp_seconds",
			"When the target last accepted records from this node.", []string{"parent", "child"}, nil),
	}
}

func (m *metrics) collectRemote(ch chan<- prometheus.Metric, running []*cursor) {
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	accepted := map[linkName]time.Time{}
	for at, r := range m.e.remoteReports(running) {
		name, p := linkName{at.parent, at.child}, strconv.Itoa(at.partition)
		gauge(m.remote.state, 1, name.parent, name.child, p, r.State)
		gauge(m.remote.lag, r.LagSeconds, name.parent, name.child, p)
		if parent, ok := m.e.opts.Replica.Topic(name.parent); ok {
			if left := headroom(parent, r.LagSeconds); left != nil {
				gauge(m.remote.headroom, *left, name.parent, name.child, p)
			}
		}
		if r.LastSuccessAt.After(accepted[name]) {
			accepted[name] = r.LastSuccessAt
		}
	}
	for name, at := range accepted {
		gauge(m.remote.success, float64(at.Unix()), name.parent, name.child)
	}
}
