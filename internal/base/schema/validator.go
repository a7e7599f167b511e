package schema

import (
	"context"
	"errors"
	"fmt"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
)

// Reasons of narad_schema_rejections_total.
const (
	reasonDepth     = "depth"
	reasonMalformed = "malformed"
	reasonInvalid   = "invalid"
	reasonBusy      = "busy"
	reasonCanceled  = "canceled"
	reasonPaths     = "definition_paths"
	reasonPattern   = "definition_pattern"
)

// Validator checks payloads for a node. It runs at most one check per core at a time for large payloads and costly
// schemas (SV-9); other checks bypass that limit. It has no goroutine.
type Validator struct {
	clk      clock.Clock
	slots    chan struct{}
	seconds  prometheus.Histogram
	inFlight prometheus.Gauge
	refused  map[string]prometheus.Counter // by reason
}

// NewValidator bounds the checks to procs at a time.
func NewValidator(procs int, clk clock.Clock, reg prometheus.Registerer) *Validator {
	v := &Validator{clk: clk, slots: make(chan struct{}, max(procs, 1)), refused: map[string]prometheus.Counter{}}
	v.seconds = telemetry.Register(reg, prometheus.NewHistogram(prometheus.HistogramOpts{
		Name:    "narad_schema_validation_seconds",
		Help:    "Duration of payload checks that count against the node's concurrency limit, including decoding but not the wait for a slot.",
		Buckets: telemetry.BucketsDisk,
	}))
	v.inFlight = telemetry.Gauge(reg, "narad_schema_validations_in_flight",
		"Running payload checks that count against the node's concurrency limit.")
	vec := telemetry.CounterVec(reg, "narad_schema_rejections_total",
		"Payloads rejected on topics with a schema, by reason.", "reason")
	for _, r := range []string{reasonDepth, reasonMalformed, reasonInvalid, reasonBusy, reasonCanceled, reasonPaths, reasonPattern} {
		v.refused[r] = vec.WithLabelValues(r)
	}
	return v
}

// Check is s.Validate within the limit. It waits up to 5 s for a slot if it needs one, and returns
// model.ErrSchemaBusy if none became free, or the error of ctx. A nil schema accepts everything (SV-11).
func (v *Validator) Check(ctx context.Context, s *Schema, payload []byte) error {
	switch {
	case s == nil:
		return nil
	case len(payload) <= freePayloadMax && !s.costly || s.refusal != nil:
		return v.count(s.Validate(payload))
	}
	if err := v.acquire(ctx); err != nil {
		return err
	}
	defer func() {
		v.inFlight.Dec()
		<-v.slots
	}()
	v.inFlight.Inc()
	start := v.clk.Now()
	err := s.Validate(payload)
	v.seconds.Observe(v.clk.Now().Sub(start).Seconds())
	return v.count(err)
}

// acquire takes a slot.
func (v *Validator) acquire(ctx context.Context) error {
	select {
	case v.slots <- struct{}{}:
		return nil
	default:
	}
	timer := v.clk.NewTimer(slotWait)
	defer timer.Stop()
	select {
	case v.slots <- struct{}{}:
		return nil
	case <-timer.C():
		v.refused[reasonBusy].Inc()
		return model.ErrSchemaBusy
	case <-ctx.Done():
		v.refused[reasonCanceled].Inc()
		return fmt.Errorf("wait for a schema validation slot: %w", ctx.Err())
	}
}

// count counts a rejection and returns it.
func (v *Validator) count(err error) error {
	if refused, ok := errors.AsType[*payloadError](err); ok {
		v.refused[refused.reason].Inc()
	}
	return err
}
