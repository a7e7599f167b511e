package node

import (
	"math"
	"path/filepath"
	"runtime"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/storage/datadir"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// registerProcess registers the standard Go and process metrics and the build info.
func registerProcess(reg *prometheus.Registry, b Build) {
	build := telemetry.GaugeVec(reg, "narad_build_info", "Constant 1, labelled by the build.", "version", "commit", "goversion")
	build.WithLabelValues(b.Version, b.Commit, runtime.Version()).Set(1)
	reg.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
}

// registerBoot adds the series that exist once the node has come up.
func registerBoot(reg prometheus.Registerer, took interface{ Seconds() float64 }, ready func() error) {
	telemetry.Gauge(reg, "narad_boot_duration_seconds", "Time from process start to the \"http listening\" log line; set once.").Set(took.Seconds())
	reg.MustRegister(telemetry.GaugeFunc("narad_ready", "1 while /readyz returns 200.", func() float64 {
		if ready() != nil {
			return 0
		}
		return 1
	}))
}

// registerRenamed exports a gauge under its name and, for existing dashboards, its deprecated name.
func registerRenamed(reg prometheus.Registerer, name, deprecated, help string, value func() float64) {
	reg.MustRegister(
		telemetry.GaugeFunc(name, help, value),
		telemetry.GaugeFunc(deprecated, "Deprecated: use "+name+". "+help, value),
	)
}

// startPoller reads in the background whatever may hang on a failing disk, so that a scrape never hangs.
func (n *Node) startPoller() *telemetry.Poller {
	gauge := func(name, help string) prometheus.Gauge {
		g := telemetry.Gauge(n.reg, name, help)
		g.Set(math.NaN())
		return g
	}
	registerRenamed(n.reg, "narad_topics", "narad_topics_total", "Topics in the cluster.", func() float64 {
		count := 0
		n.store.Range(func(*model.TopicView) bool { count++; return true })
		return float64(count)
	})
	registerRenamed(n.reg, "narad_partitions_led", "narad_partitions_total", "Partitions led by this node.", func() float64 {
		return float64(n.store.OwnedPartitions(n.cfg.Cluster.NodeID))
	})
	dir := n.cfg.Storage.DataDir
	return telemetry.NewPoller("vitals", n.clk, n.log, n.reg, telemetry.Source{
		Name: "data_dir", Into: gauge("narad_data_dir_available_bytes", "Free bytes on the data directory's file system."),
		Read: func() (float64, error) {
			s, err := disk.OS{}.Space(dir)
			return float64(s.Available), err
		},
	}, telemetry.Source{
		Name: "data_dir_size", Into: gauge("narad_data_dir_size_bytes", "Bytes of data: topics, quarantined replicas, ingress WAL and metastore."),
		Read: func() (float64, error) {
			files, err := treeBytes(filepath.Join(dir, datadir.WAL), filepath.Join(dir, datadir.Metastore))
			return float64(files + n.broker.Bytes() + n.reclaimer.Bytes()), err
		},
	})
}

// treeBytes sums the file sizes under directories that hold only a few files.
func treeBytes(dirs ...string) (n int64, err error) {
	for len(dirs) > 0 {
		entries, err := disk.OS{}.List(dirs[0])
		if err != nil {
			return 0, err
		}
		for _, e := range entries {
			if e.IsDir {
				dirs = append(dirs, filepath.Join(dirs[0], e.Name))
			} else {
				n += e.Size
			}
		}
		dirs = dirs[1:]
	}
	return n, nil
}
