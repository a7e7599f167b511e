package metastore

import (
	"strconv"
	"strings"

	"github.com/hashicorp/raft"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/prometheus/client_golang/prometheus"
)

// collector reads Raft's own counters and the state machine's at scrape time; it
// never waits on Raft.
type collector struct {
	store  *Store
	state  *prometheus.Desc
	expiry *prometheus.Desc // of Raft's certificates, with TLS only
	format *prometheus.Desc
	others []prometheus.Collector
}

func newCollector(s *Store) *collector {
	c := &collector{
		store:  s,
		state:  prometheus.NewDesc("narad_raft_state", "1 for the state Raft is in, 0 for the others.", []string{"state"}, nil),
		expiry: prometheus.NewDesc("narad_raft_tls_cert_not_after_seconds", "Unix time at which the leaf and the earliest CA expire.", []string{"kind"}, nil),
		format: prometheus.NewDesc("narad_member_data_format", "Newest data format that a member is known to read, up to the newest of this release.", []string{"member"}, nil),
		others: []prometheus.Collector{s.machine},
	}
	add := func(name, help string, read func() float64) {
		c.others = append(c.others, telemetry.GaugeFunc(name, help, read))
	}
	add("narad_raft_term", "Current Raft term.", func() float64 { return float64(s.raft.CurrentTerm()) })
	add("narad_raft_last_log_index", "Last index in the Raft log or snapshot.", func() float64 { return float64(s.raft.LastIndex()) })
	add("narad_raft_commit_index", "Highest committed Raft index.", func() float64 { return float64(s.raft.CommitIndex()) })
	add("narad_raft_applied_index", "Highest index handed to the state machine.", func() float64 { return float64(s.raft.AppliedIndex()) })
	add("narad_raft_fsm_pending", "Batches waiting for the state machine.", s.fsmPending)
	add("narad_raft_has_leader", "1 while a leader is known.", func() float64 {
		_, addr := s.Leader()
		return telemetry.Flag(addr != "")
	})
	add("narad_raft_last_contact_seconds", "Time since contact with the leader; 0 on the leader.", s.contactSeconds)
	add("narad_raft_voters", "Voters in the latest configuration.", func() float64 { return s.servers(true) })
	add("narad_raft_nonvoters", "Non-voters in the latest configuration.", func() float64 { return s.servers(false) })
	add("narad_raft_may_vote", "1 once this node has caught up with its cluster; until then it does not vote.", func() float64 { return telemetry.Flag(s.Votes()) })
	return c
}

// Describe implements prometheus.Collector.
func (c *collector) Describe(ch chan<- *prometheus.Desc) {
	ch <- c.state
	ch <- c.expiry
	ch <- c.format
	for _, o := range c.others {
		o.Describe(ch)
	}
}

// Collect implements prometheus.Collector.
func (c *collector) Collect(ch chan<- prometheus.Metric) {
	now := c.store.raft.State()
	for _, state := range []raft.RaftState{raft.Follower, raft.Candidate, raft.Leader, raft.Shutdown} {
		ch <- prometheus.MustNewConstMetric(c.state, prometheus.GaugeValue, telemetry.Flag(state == now), strings.ToLower(state.String()))
	}
	if leaf, ca, ok := c.store.transport.CertificateExpiry(); ok {
		ch <- prometheus.MustNewConstMetric(c.expiry, prometheus.GaugeValue, float64(leaf.Unix()), "leaf")
		ch <- prometheus.MustNewConstMetric(c.expiry, prometheus.GaugeValue, float64(ca.Unix()), "ca")
	}
	for id, format := range c.store.memberFormats() {
		// An id comes from another node, and a label that is not UTF-8 must not fail the scrape.
		if m, err := prometheus.NewConstMetric(c.format, prometheus.GaugeValue, float64(format), id); err == nil {
			ch <- m
		}
	}
	for _, o := range c.others {
		o.Collect(ch)
	}
}

// fsmPending returns a figure that Raft exposes only through Stats.
func (s *Store) fsmPending() float64 {
	n, _ := strconv.ParseUint(s.raft.Stats()["fsm_pending"], 10, 64) // 0 if it is not a number
	return float64(n)
}

func (s *Store) contactSeconds() float64 {
	if s.IsLeader() {
		return 0
	}
	since := s.raft.LastContact()
	if since.IsZero() {
		since = s.started
	}
	return s.clock.Now().Sub(since).Seconds()
}

// servers counts the voters, or the non-voters, in the latest configuration.
func (s *Store) servers(voters bool) (n float64) {
	for _, server := range s.Servers() {
		if server.Voter == voters {
			n++
		}
	}
	return n
}
