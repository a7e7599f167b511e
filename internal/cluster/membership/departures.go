package membership

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/narad-mq/narad/internal/base/telemetry"
)

// departures is what the leader last found in the way of members that leave. Its owner is one
// goroutine.
type departures struct {
	blocked map[departure]string // with what to say of it
	metric  *prometheus.GaugeVec
}

type departure struct{ node, reason string }

func newDepartures(reg prometheus.Registerer) *departures {
	return &departures{
		blocked: map[departure]string{},
		metric: telemetry.Register(reg, prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "narad_decommission_blocked",
			Help: "1 on the leader for what keeps a member from leaving the cluster.",
		}, []string{"node", "reason"})),
	}
}

// seeOffAll sees to the members that are being decommissioned, while this node leads.
func (m *Membership) seeOffAll() time.Duration {
	if m.store.Writable() != nil || m.store.LedFor() < m.pace.led {
		clear(m.leaving.blocked) // another leader says the rest
		m.leaving.metric.Reset()
		return m.pace.leave
	}
	now := map[departure]string{}
	for _, r := range m.store.Members() {
		if !r.Draining {
			continue
		}
		ctx, cancel := context.WithTimeout(m.ctx, leaveTimeout) // of its own: those before it may be silent
		for _, b := range m.seeOff(ctx, &r) {
			now[departure{r.ID, b.Code}] = b.Message
		}
		cancel()
	}
	m.leaving.report(m, now)
	return m.pace.leave
}

// report says once when something gets in the way, and once when it is gone.
func (d *departures) report(m *Membership, now map[departure]string) {
	for at, why := range now {
		if _, ok := d.blocked[at]; ok {
			continue
		}
		d.metric.WithLabelValues(at.node, at.reason).Set(1)
		if (Blocker{Code: at.reason}).waits() {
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
