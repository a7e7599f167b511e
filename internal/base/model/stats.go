package model

import "time"

// The shape of a topic's history. Time is divided into beats, which are numbered from the Unix epoch.
const (
	StatsStep     = 5 * time.Second // the length of a beat
	HistoryPoints = 120             // beats in a topic's history
	SparkPoints   = 24              // beats in a sparkline
)

// BeatAt returns the beat that contains a time in Unix milliseconds.
func BeatAt(ms int64) int64 { return ms / StatsStep.Milliseconds() }

// Counts are the numbers of a topic's messages by state.
type Counts struct {
	Ready   int64 `json:"ready"`
	Leased  int64 `json:"leased"`
	Delayed int64 `json:"delayed"`
}

// Add adds other counts.
func (c *Counts) Add(d Counts) {
	c.Ready += d.Ready
	c.Leased += d.Leased
	c.Delayed += d.Delayed
}

// Total returns the number of messages in any state.
func (c Counts) Total() int64 { return c.Ready + c.Leased + c.Delayed }

// Sample is one beat of a topic on one node: the traffic during the beat, and the depth at its end. A beat
// without a sample had no traffic, and the depth of the sample before it. The numbers are narrow because
// nodes keep many samples; a larger value is stored as the maximum.
type Sample struct {
	Beat                       uint32
	Produced, Delivered, Acked uint32
	Ready, Leased, Delayed     uint32
}

// Counts returns the depth at the end of the beat.
func (s Sample) Counts() Counts { return Counts{int64(s.Ready), int64(s.Leased), int64(s.Delayed)} }

// TopicStats describes the partitions of a topic that one node leads.
type TopicStats struct {
	Topic string
	ID    Incarnation
	Counts
	OldestReadyAt int64    // commit time in Unix milliseconds; 0 = there is no ready message
	BlockedBy     string   // see Depth
	Partial       bool     // a partition is not counted
	Before        Counts   // the depth before the first sample; only in a history
	Samples       []Sample // ascending by beat
}

// StatsCursor says how far a reader has followed the changes of a node's statistics. The zero value asks
// for all topics.
type StatsCursor struct {
	Process uint64 // differs after a restart
	Version uint64
}

// StatsRequest asks a node for the history of one topic or, without Topic, for the topics that have changed.
type StatsRequest struct {
	Topic string
	Since StatsCursor
}

// StatsReportTopicsMax limits the topics in one StatsReport.
const StatsReportTopicsMax = 10_000

// StatsReport is a node's response to a StatsRequest. A topic that no report has named has no messages and
// no traffic on the node.
type StatsReport struct {
	NowMS  int64       // by the node's clock, like every time and beat in the report
	Next   StatsCursor // if its Process is not the request's, the report starts over and earlier ones are void
	More   bool        // further topics have changed
	Topics []TopicStats
}
