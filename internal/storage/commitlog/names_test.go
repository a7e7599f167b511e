package commitlog

import (
	"errors"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	promtest "github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

func TestSegmentNames(t *testing.T) {
	for name, want := range map[string]int64{
		segmentName(0): 0, segmentName(42): 42, segmentName(offsetMax): offsetMax,
		"42.log": -1, "0000000000000000000x.log": -1, "00000000000000000042.log.tmp": -1,
		"99999999999999999999.log": -1, "-0000000000000000001.log": -1, "hwm": -1,
	} {
		if base, ok := parseSegmentName(name); ok != (want >= 0) || ok && base != want {
			t.Errorf("%q parses as %d, %v", name, base, ok)
		}
	}
}

// A series is made at its first observation, and a deleted topic's series come back
// through no log that is still open (MET-4).
func TestSeriesLifecycle(t *testing.T) {
	reg := prometheus.NewRegistry()
	m := NewMetrics(reg)
	count := func() int {
		n, err := promtest.GatherAndCount(reg)
		if err != nil {
			t.Fatal(err)
		}
		return n - 3 // the node's own: times of syncs, writes and retention
	}
	fsys := disktest.NewSim(1)
	l := openTest(t, fsys, func(o *Options) { o.Metrics = m })
	idle := openTest(t, fsys, func(o *Options) { o.Metrics = m; o.Dir = "data/topics/t/p00001"; o.Partition = 1 })
	if n := count(); n != 0 {
		t.Fatalf("%d series of idle logs", n)
	}
	commit(t, l, 1, 10)
	if n := count(); n != 1 { // flush bytes
		t.Fatalf("%d series after a commit", n)
	}
	m.Forget("t")
	commit(t, l, 1, 10)
	commit(t, idle, 1, 10)
	if n := count(); n != 0 {
		t.Fatalf("%d series after the topic was forgotten", n)
	}
	closeLog(t, l)
	closeLog(t, idle)
	l = openTest(t, fsys, func(o *Options) { o.Metrics = m })
	commit(t, l, 1, 10)
	if n := count(); n != 2 { // and the hwm release
		t.Fatalf("%d series of a log opened later", n)
	}
	closeLog(t, l)
	if other := NewMetrics(prometheus.NewRegistry()); other.errors == m.errors {
		t.Fatal("registries share a series")
	}
}

func TestCodecNames(t *testing.T) {
	for _, tc := range [][2]string{{"", ""}, {"none", "best"}, {"zstd", "fastest"}, {"zstd", "default"}, {"zstd", "better"}, {"zstd", "best"}} {
		if _, err := NewCodec(tc[0], tc[1]); err != nil {
			t.Errorf("%v: %v", tc, err)
		}
	}
	for _, tc := range [][2]string{{"gzip", ""}, {"zstd", "11"}, {"none", "x"}} {
		if _, err := NewCodec(tc[0], tc[1]); !errors.Is(err, model.ErrInvalid) {
			t.Errorf("%v: %v", tc, err)
		}
	}
}
