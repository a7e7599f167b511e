package httpapi

import (
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/narad-mq/narad/internal/base/telemetry"
)

// knownMethods are the values of the method label; any other method is OTHER.
var knownMethods = [...]string{"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "CONNECT", "OPTIONS", "TRACE", "OTHER"}

func methodIndex(method string) int {
	if i := slices.Index(knownMethods[:], method); i >= 0 {
		return i
	}
	return len(knownMethods) - 1
}

// knownStatuses are those whose series are cached: all that this package returns.
var knownStatuses = [...]int{202, 200, 204, 201, 400, 401, 403, 404, 405, 409, 410, 413, 415, 421, 429, 499, 500, 503}

func statusIndex(status int) int { return slices.Index(knownStatuses[:], status) }

// series are the request metrics of one (route, method, status), resolved once.
type series struct {
	requests prometheus.Counter
	duration prometheus.Observer
}

// metrics are the series that HTTP feeds. None names a topic.
type metrics struct {
	requests     *prometheus.CounterVec
	duration     *prometheus.HistogramVec
	inFlight     prometheus.Gauge
	serverErrors prometheus.Counter
	routes       map[*route]*routeMetrics // never written after newMetrics
}

// routeMetrics are the series of one route.
type routeMetrics struct {
	bytesIn, bytesOut prometheus.Counter
	cells             [len(knownMethods)][len(knownStatuses)]atomic.Pointer[series]
}

func newMetrics(reg prometheus.Registerer) *metrics {
	m := &metrics{
		requests: telemetry.CounterVec(reg, "narad_http_requests_total", "HTTP requests answered.", "route", "method", "status"),
		duration: telemetry.Register(reg, prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "narad_http_request_duration_seconds", Help: "Time from the headers of a request to its answer.",
			Buckets: telemetry.BucketsHTTP, NativeHistogramBucketFactor: 1.1, NativeHistogramMaxBucketNumber: 100,
		}, []string{"route", "method", "status"})),
		inFlight:     telemetry.Gauge(reg, "narad_http_requests_in_flight", "HTTP requests being served."),
		serverErrors: telemetry.Errors(reg).WithLabelValues("http", "5xx"),
		routes:       map[*route]*routeMetrics{},
	}
	in := telemetry.CounterVec(reg, "narad_http_request_bytes_in_total", "Declared bytes of request bodies.", "route")
	out := telemetry.CounterVec(reg, "narad_http_response_bytes_out_total", "Bytes of response bodies.", "route")
	add := func(r *route) {
		m.routes[r] = &routeMetrics{bytesIn: in.WithLabelValues(r.label()), bytesOut: out.WithLabelValues(r.label())}
	}
	for i := range routes {
		add(&routes[i])
	}
	add(&unmatched)
	return m
}

// observe records a finished request.
func (m *metrics) observe(c *call, took time.Duration) {
	defer m.inFlight.Dec()
	of := m.routes[c.route]
	s := m.seriesOf(c.route, of, c.req.Method, c.status)
	s.requests.Inc()
	s.duration.Observe(took.Seconds())
	if c.req.ContentLength > 0 {
		of.bytesIn.Add(float64(c.req.ContentLength))
	}
	if c.sent > 0 {
		of.bytesOut.Add(float64(c.sent))
	}
}

func (m *metrics) seriesOf(r *route, of *routeMetrics, method string, status int) *series {
	mi, si := methodIndex(method), statusIndex(status)
	if si >= 0 {
		if s := of.cells[mi][si].Load(); s != nil {
			return s
		}
	}
	labels := []string{r.label(), knownMethods[mi], strconv.Itoa(status)}
	s := &series{requests: m.requests.WithLabelValues(labels...), duration: m.duration.WithLabelValues(labels...)}
	if si >= 0 {
		of.cells[mi][si].Store(s)
	}
	return s
}
