package telemetry

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"
)

// Overhead of the text formats, besides names and labels. All values count as equally long, so that the detail of a
// scrape does not vary with them.
const (
	lineBytes   = len("{} 1.23456789012e+12\n")
	labelBytes  = len(`="",`)
	bucketBytes = len(`_bucket,le="0.00025"`)
)

// family is the series of one name at one moment, as plain numbers.
type family struct {
	name, help string
	labels     []string
	gauge      bool      // otherwise a counter or histogram
	bounds     []float64 // of a histogram's buckets
	series     []series
	changed    bool // since it was read
}

type series struct {
	labels []string  // their values
	values []float64 // one; of a histogram its count, sum and buckets
}

func (s series) key() string { return strings.Join(s.labels, "\x00") }

// readFamilies copies what g has, in its order. Errors are left to whoever serves g.
func readFamilies(g prometheus.Gatherer) (families []*family) {
	all, _ := g.Gather()
	for _, from := range all {
		first := from.Metric[0]
		f := &family{name: from.GetName(), help: from.GetHelp(), gauge: first.Gauge != nil, series: make([]series, len(from.Metric))}
		for _, l := range first.Label {
			f.labels = append(f.labels, l.GetName())
		}
		for _, b := range first.Histogram.GetBucket() {
			f.bounds = append(f.bounds, b.GetUpperBound())
		}
		for i, m := range from.Metric {
			s := &f.series[i]
			for _, l := range m.Label {
				s.labels = append(s.labels, l.GetValue())
			}
			switch {
			case f.gauge:
				s.values = []float64{m.Gauge.GetValue()}
			case f.bounds == nil:
				s.values = []float64{m.Counter.GetValue()}
			default:
				s.values = []float64{float64(m.Histogram.GetSampleCount()), m.Histogram.GetSampleSum()}
				for _, b := range m.Histogram.Bucket {
					s.values = append(s.values, float64(b.GetCumulativeCount()))
				}
			}
		}
		families = append(families, f)
	}
	return families
}

// Describe implements prometheus.Collector: a family lasts one scrape, and promises nothing.
func (f *family) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector. A histogram has lost its native form.
func (f *family) Collect(ch chan<- prometheus.Metric) {
	desc := prometheus.NewDesc(f.name, f.help, f.labels, nil)
	for _, s := range f.series {
		switch {
		case f.gauge:
			ch <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, s.values[0], s.labels...)
		case f.bounds == nil:
			ch <- prometheus.MustNewConstMetric(desc, prometheus.CounterValue, s.values[0], s.labels...)
		default:
			buckets := map[float64]uint64{}
			for i, bound := range f.bounds {
				buckets[bound] = uint64(s.values[2+i])
			}
			ch <- prometheus.MustNewConstHistogram(desc, uint64(s.values[0]), s.values[1], buckets, s.labels...)
		}
	}
}

func (f *family) headingBytes() int {
	return len("# HELP  \n# TYPE  histogram\n") + 2*len(f.name) + len(f.help)
}

// bytes returns the size of some of its series as text.
func (f *family) bytes(some ...series) (n int) {
	for _, s := range some {
		n += len(f.name) + lineBytes
		for i, value := range s.labels {
			n += len(f.labels[i]) + len(value) + labelBytes
		}
	}
	if f.bounds != nil {
		return (n + len(some)*bucketBytes) * (len(f.bounds) + 3) // with +Inf, sum and count
	}
	return n
}
