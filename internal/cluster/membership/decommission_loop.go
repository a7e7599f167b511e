package membership

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/narad-mq/narad/internal/base/telemetry"
)

// departures holds the blockers that the leader last found for draining members. Only one goroutine uses it.
type departures struct {
	blocked map[departure]string // the value is the blocker's message
	metric  *prometheus.GaugeVec
}

type departure struct{ node, reason string }

func newDepartures(reg prometheus.Registerer) *departures {
	return &departures{
		blocked: map[departure]string{},
		metric: telemetry.GaugeVec(reg, "narad_decommission_blocked",
			"On the Raft leader, 1 for each reason that blocks a member's decommission.", "node", "reason"),
	}
}

// advanceDecommissions advances the decommission of every draining member, if this node is the leader. It returns the
// time until the next call.
func (m *Membership) advanceDecommissions() time.Duration {
	if m.store.Writable() != nil || m.store.LedFor() < m.pace.led {
		clear(m.leaving.blocked) // the next leader reports them
		m.leaving.metric.Reset()
		return m.pace.leave
	}
	now := map[departure]string{}
	for _, r := range m.store.Members() {
		if !r.Draining {
			continue
		}
		ctx, cancel := context.WithTimeout(m.ctx, leaveTimeout) // one timeout per member, as earlier members may be unreachable
		for _, b := range m.advanceDecommission(ctx, &r) {
			now[departure{r.ID, b.Code}] = b.Message
		}
		cancel()
	}
	m.leaving.report(m, now)
	return m.pace.leave
}

// report logs each blocker once when it appears and once when it clears.
func (d *departures) report(m *Membership, now map[departure]string) {
	for at, why := range now {
		if _, ok := d.blocked[at]; ok {
			continue
		}
		d.metric.WithLabelValues(at.node, at.reason).Set(1)
		if (Blocker{Code: at.reason}).transient() {
			m.log.Warn("controller: decommission waiting", "node", at.node, "reason", at.reason, "detail", why)
		} else {
			m.log.Error("controller: decommission blocked", "node", at.node, "reason", at.reason, "detail", why)
		}
	}
	for at := range d.blocked {
		if _, ok := now[at]; !ok {
			d.metric.DeleteLabelValues(at.node, at.reason)
			m.log.Info("controller: decommission no longer blocked", "node", at.node, "reason", at.reason)
		}
	}
	d.blocked = now
}
