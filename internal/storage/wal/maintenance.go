package wal

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/base/workers"
)

// rotateBytes is the size above which a fully dispatched active segment is replaced.
const rotateBytes = 1 << 20

// maintain is the maintenance goroutine. A timer is armed only while the checkpoint is not synced,
// the free space is low, or something that failed is to be tried again.
func (l *Log) maintain() {
	timer := clock.Stopped(l.opt.Clock)
	defer timer.Stop()
	for {
		now := l.opt.Clock.Now()
		again := earliest(l.storeCheckpoint(now), l.retire(now), l.watchSpace(now))
		if !again.IsZero() {
			timer.ResetAt(again)
		}
		select {
		case <-l.signals.maintenance:
		case <-timer.C():
		case <-l.signals.stop:
			return
		}
		timer.Stop()
	}
}

// earliest returns the earliest non-zero time.
func earliest(times ...time.Time) (first time.Time) {
	for _, t := range times {
		if !t.IsZero() && (first.IsZero() || t.Before(first)) {
			first = t
		}
	}
	return first
}

// retire removes the segments below the synced checkpoint. It requests a rotation if the active segment is
// fully dispatched and larger than rotateBytes.
func (l *Log) retire(now time.Time) (again time.Time) {
	if err := l.compact(); err != nil {
		l.opt.Logger.Warn("ingress WAL: a dispatched segment could not be removed", "dir", l.opt.Dir, "err", err)
		return now.Add(retryEvery)
	}
	if l.check.synced == l.next.Load() && l.catalog.activeEnd() > rotateBytes && l.stage.askRotation() {
		workers.Wake(l.signals.committer)
	}
	return time.Time{}
}

// metrics makes the log's gauges.
func (l *Log) metrics() []prometheus.Collector {
	return []prometheus.Collector{
		telemetry.GaugeFunc("narad_ingress_wal_failed", "1 once a write or sync of the ingress WAL failed; produce is refused until restart.",
			func() float64 { return telemetry.Flag(l.Failed() != nil) }),
		telemetry.GaugeFunc("narad_ingress_wal_bytes", "Bytes of the ingress WAL's files, spares included.",
			func() float64 { return float64(l.catalog.bytes() + l.spares.bytes.Load()) }),
	}
}
