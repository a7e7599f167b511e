package broker

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/partition"
)

// collector exports the per-partition gauges at scrape time, using only memory.
// Values that must be read from disk come from the inventory, which a scrape
// triggers but does not wait for.
type collector struct {
	b         *Broker
	inventory *inventory

	topic   topicGauges
	blocked *prometheus.Desc

	lag, age, dropped, inflight, ahead *prometheus.Desc
	size, segments                     *prometheus.Desc
	openLogs, hung, restarts           *prometheus.Desc
}

// topicGauges aggregate the partitions of a topic that this node leads.
type topicGauges struct{ bytes, behind, ready, leased, delayed, readyAge *prometheus.Desc }

func newCollector(b *Broker) *collector {
	per := func(name, help string) *prometheus.Desc {
		return prometheus.NewDesc(name, help, []string{"topic", "partition"}, nil)
	}
	perTopic := func(name, help string) *prometheus.Desc {
		return prometheus.NewDesc(name, help, []string{"topic"}, nil)
	}
	one := func(name, help string) *prometheus.Desc { return prometheus.NewDesc(name, help, nil, nil) }
	return &collector{
		b:         b,
		inventory: newInventory(b),
		lag:       per("narad_consumer_lag_messages", "Messages that are due and not acked yet."),
		age:       per("narad_oldest_unconsumed_message_age_seconds", "Age of the oldest unacked message, 0 when caught up."),
		dropped:   per("narad_consumer_dropped_messages", "Messages deleted by retention before they were acked."),
		inflight:  per("narad_inflight_size", "Leases out."),
		ahead:     per("narad_acked_ahead_size", "Gaps between acked ranges, or returned messages, whichever is larger. At the topic's max_acked_ahead_per_partition, only those messages are delivered."),
		size:      per("narad_partition_size_bytes", "Bytes of the partition's segments."),
		segments:  per("narad_segments", "Segments of the partition."),
		blocked: prometheus.NewDesc("narad_topic_blocked_partitions",
			"Partitions led by this node whose ready messages are held back by the topic setting in cap.", []string{"topic", "cap"}, nil),
		topic: topicGauges{
			bytes:    perTopic("narad_topic_bytes", "Bytes of the topic's segments on this node."),
			behind:   perTopic("narad_replica_lag_records", "Lag in records of the slowest follower, among the topic's partitions led by this node."),
			ready:    perTopic("narad_topic_ready_messages", "Messages that wait for a consumer, in the topic's partitions led by this node."),
			leased:   perTopic("narad_topic_leased_messages", "Messages leased to a consumer, in the topic's partitions led by this node."),
			delayed:  perTopic("narad_topic_delayed_messages", "Messages that are scheduled or wait for a retry, in the topic's partitions led by this node."),
			readyAge: perTopic("narad_topic_oldest_ready_age_seconds", "Age of the oldest ready message in the topic's partitions led by this node, 0 when there is none."),
		},
		openLogs: one("narad_open_partition_logs", "Partition logs open now."),
		hung:     one("narad_hung_partitions", "Partitions whose retention has waited for the disk for over a minute."),
		restarts: one("narad_reaper_restarts", "Deprecated: use narad_hung_partitions."),
	}
}

// Describe implements prometheus.Collector.
func (c *collector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{
		c.lag, c.age, c.dropped, c.inflight, c.ahead, c.size, c.segments, c.openLogs, c.hung, c.restarts, c.blocked,
		c.topic.bytes, c.topic.behind, c.topic.ready, c.topic.leased, c.topic.delayed, c.topic.readyAge,
	} {
		ch <- d
	}
}

// Collect implements prometheus.Collector; it does no I/O.
func (c *collector) Collect(ch chan<- prometheus.Metric) {
	c.inventory.poke()
	now := c.b.opts.Clock.Now()
	for _, e := range c.b.names.Range {
		c.collectTopic(ch, e.(*topic))
	}
	gauge := func(d *prometheus.Desc, v int64) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(v))
	}
	gauge(c.openLogs, c.b.openLogs.Load())
	hung := int64(c.b.maintenance.hung(now))
	gauge(c.hung, hung)
	gauge(c.restarts, hung) // deprecated name; alerts on it detect the same fault
}

// Bytes returns the total segment size of the partitions that are open or whose
// size is already known. It does no I/O.
func (b *Broker) Bytes() (n int64) {
	for _, e := range b.names.Range {
		for _, s := range e.(*topic).all() {
			if pt := s.part.Load(); pt != nil {
				n += pt.Log().Stats().SizeBytes
			} else if known := s.snapshot.Load(); known != nil {
				n += known.SizeBytes
			}
		}
	}
	return n
}

// collectTopic exports the partitions of a topic that this node leads, and their sums.
func (c *collector) collectTopic(ch chan<- prometheus.Metric, t *topic) {
	v, now := t.view.Load(), c.b.opts.Clock.Now()
	if v == nil {
		return
	}
	var (
		bytes, behind int64 = 0, -1
		sum           model.Depth
		some, counted bool
		blocked       = map[string]int{}
	)
	for p, s := range t.all() {
		if v.OwnerOf(p) != c.b.opts.Node {
			continue
		}
		var g partition.Gauges
		if pt := s.part.Load(); pt != nil {
			if g = pt.Gauges(); pt.Leader() != nil {
				behind = max(behind, pt.Leader().Lag())
			}
		} else if known := s.snapshot.Load(); known != nil && known.HighWatermark > 0 {
			g = *known
		} else {
			continue
		}
		d := s.ages.depth(&g, now)
		c.collectPartition(ch, &g, d, t.name, strconv.Itoa(p))
		bytes, some = bytes+g.SizeBytes, true
		if g.Loaded {
			sum.Add(d)
			blocked[d.BlockedBy]++
			counted = true
		}
	}
	gauge := gaugesOf(ch, t.name)
	if behind >= 0 {
		gauge(c.topic.behind, float64(behind))
	}
	if some {
		gauge(c.topic.bytes, float64(bytes))
	}
	if counted {
		for _, setting := range [...]string{model.BlockedByInFlight, model.BlockedByAckedAhead} {
			gaugesOf(ch, t.name, setting)(c.blocked, float64(blocked[setting]))
		}
		gauge(c.topic.ready, float64(sum.Ready))
		gauge(c.topic.leased, float64(sum.Leased))
		gauge(c.topic.delayed, float64(sum.Delayed))
		gauge(c.topic.readyAge, float64(sum.OldestReadyAgeMS)/1000)
	}
}

func (c *collector) collectPartition(ch chan<- prometheus.Metric, g *partition.Gauges, d model.Depth, labels ...string) {
	gauge := gaugesOf(ch, labels...)
	gauge(c.size, float64(g.SizeBytes))
	gauge(c.segments, float64(g.Segments))
	gauge(c.inflight, float64(g.InFlight))
	gauge(c.ahead, float64(g.Gaps))
	if !g.Loaded {
		return // the frontier is not known yet; report no lag rather than a wrong value
	}
	gauge(c.lag, float64(g.Unsettled()))
	gauge(c.dropped, float64(g.Dropped))
	gauge(c.age, float64(d.OldestUnsettledAgeMS)/1000)
}

// gaugesOf returns a function that exports gauges with the given labels.
func gaugesOf(ch chan<- prometheus.Metric, labels ...string) func(*prometheus.Desc, float64) {
	return func(d *prometheus.Desc, v float64) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
}
