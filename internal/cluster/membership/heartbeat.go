package membership

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
	"github.com/narad-mq/narad/internal/cluster/peer"
)

// heartbeats tracks the results of this node's heartbeats. Only one goroutine updates it.
type heartbeats struct {
	member      string
	clock       clock.Clock
	log         *slog.Logger
	failures    prometheus.Gauge
	lastSuccess prometheus.Gauge

	failed  int         // consecutive failures
	since   time.Time   // time of the first of those failures
	lineAt  time.Time   // when the failures were last logged; zero if not in this streak
	refused bool        // the leader's rejection of this node has been logged
	beats   atomic.Bool // a heartbeat has succeeded; read by any goroutine
}

func newHeartbeats(member string, c clock.Clock, log *slog.Logger, reg prometheus.Registerer) *heartbeats {
	return &heartbeats{
		member: member, clock: c, log: log,
		failures: telemetry.Gauge(reg, "narad_member_heartbeat_failures",
			"Consecutive failed heartbeats of this node; 0 after a success."),
		lastSuccess: telemetry.Gauge(reg, "narad_member_heartbeat_last_success_timestamp_seconds",
			"When this node's last heartbeat was stored; 0 until the first."),
	}
}

// note records the result of a heartbeat.
func (p *heartbeats) note(err error) {
	now := p.clock.Now()
	if err == nil {
		if !p.lineAt.IsZero() {
			p.log.Info("member heartbeat recovered", "member", p.member, "failures", p.failed, "failing_for", now.Sub(p.since))
		}
		p.failed, p.lineAt, p.refused = 0, time.Time{}, false
		p.beats.Store(true)
		p.failures.Set(0)
		p.lastSuccess.Set(float64(now.UnixMilli()) / 1000)
		return
	}
	if p.failed++; p.failed == 1 {
		p.since = now
	}
	p.failures.Set(float64(p.failed))
	p.log.Debug("member heartbeat failed", "member", p.member, "failures", p.failed, "err", err)
	lasted := now.Sub(p.since)
	switch {
	case errors.Is(err, model.ErrMemberRemoved):
		if !p.refused {
			p.refused = true
			p.log.Error("member heartbeat refused", "member", p.member, "err", err)
		}
	case errors.Is(err, noderpc.ErrProof): // persists until an operator fixes the secrets
		if !p.refused {
			p.refused = true
			p.log.Error("the leader rejects this node's cluster secret: NARAD_CLUSTER_SECRET must be the same on every node", "member", p.member, "err", err)
		}
	case p.failed >= failingBeats && lasted >= failingFor && (p.lineAt.IsZero() || now.Sub(p.lineAt) >= failingEvery):
		p.lineAt = now
		p.log.Warn("member heartbeat failing", "member", p.member, "failures", p.failed, "since", p.since, "failing_for", lasted, "err", err)
	}
}

// Registered reports whether the leader has accepted a heartbeat from this process.
func (m *Membership) Registered() bool { return m.heartbeats.beats.Load() }

// beat sends heartbeats until the node stops.
func (m *Membership) beat() {
	m.every(func() time.Duration {
		ctx, cancel := context.WithTimeout(m.ctx, beatTimeout)
		defer cancel()
		removed := m.Removed() // a heartbeat sent before the removal notice must not clear it
		if err := m.heartbeat(ctx); m.ctx.Err() == nil {
			if err == nil && removed {
				m.clearRemoval()
			}
			m.handleRejection(err)
			m.heartbeats.note(err)
		}
		if !m.heartbeats.beats.Load() {
			return m.pace.beatFirst
		}
		return m.pace.beat
	})
}

// heartbeat asks the leader to write this node's member record.
func (m *Membership) heartbeat(ctx context.Context) error {
	r := m.store.Report()
	r.Secured = m.users != nil
	if m.store.IsLeader() {
		if err := m.store.CheckOwnVolume(); err != nil {
			return err
		}
		return m.store.Propose(ctx, r)
	}
	addr, err := m.LeaderAddr()
	if err != nil {
		return err
	}
	return m.nodes.Register(ctx, addr, peer.MemberReport{
		ID: r.ID, APIAddr: r.Addr, RaftAddr: r.RaftAddr, Build: r.Build, EntryTypes: r.EntryTypes,
		Identity: peer.Identity{Cluster: r.Cluster, Instance: r.Instance, Process: m.self.Identity.Process},
		Zone:     r.Zone, Secured: r.Secured,
	})
}
