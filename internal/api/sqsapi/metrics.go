package sqsapi

import (
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/narad-mq/narad/internal/base/telemetry"
)

// The values of the code label that are not the code of an error.
const (
	outcomeOK         = "OK"
	outcomeClientGone = "ClientClosedRequest"
)

// metrics are the series that the SQS API feeds. None names a queue.
type metrics struct {
	requests     *prometheus.CounterVec
	duration     *prometheus.HistogramVec
	inFlight     prometheus.Gauge
	serverErrors prometheus.Counter

	mu       sync.RWMutex          // guards resolved
	resolved map[seriesKey]*series // at most one for each action and code
}

type seriesKey struct{ action, code string }

type series struct {
	requests prometheus.Counter
	duration prometheus.Observer
}

func newMetrics(reg prometheus.Registerer) *metrics {
	return &metrics{
		requests: telemetry.CounterVec(reg, "narad_sqs_requests_total", "SQS requests answered.", "action", "code"),
		duration: telemetry.Register(reg, prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "narad_sqs_request_duration_seconds", Help: "Time from the headers of an SQS request to its response.",
			Buckets: telemetry.BucketsHTTP, NativeHistogramBucketFactor: 1.1, NativeHistogramMaxBucketNumber: 100,
		}, []string{"action"})),
		inFlight:     telemetry.Gauge(reg, "narad_sqs_requests_in_flight", "SQS requests being served."),
		serverErrors: telemetry.Errors(reg).WithLabelValues("http", "5xx"),
		resolved:     map[seriesKey]*series{},
	}
}

// observe records a finished request.
func (m *metrics) observe(action, code string, took time.Duration) {
	key := seriesKey{action, code}
	m.mu.RLock()
	s := m.resolved[key]
	m.mu.RUnlock()
	if s == nil {
		s = &series{m.requests.WithLabelValues(action, code), m.duration.WithLabelValues(action)}
		m.mu.Lock()
		m.resolved[key] = s
		m.mu.Unlock()
	}
	s.requests.Inc()
	s.duration.Observe(took.Seconds())
	m.inFlight.Dec()
}
