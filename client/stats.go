package client

import (
	"context"
	"net/url"
	"strconv"
)

// Rates are messages per second over the last 5 to 10 seconds.
type Rates struct {
	Produced  float64 `json:"produced"`
	Delivered float64 `json:"delivered"`
	Acked     float64 `json:"acked"`
}

// RateSeries are messages per second in steps of StepMS, oldest first. The last point is the current rate.
type RateSeries struct {
	Produced  []float64 `json:"produced"`
	Delivered []float64 `json:"delivered"`
	Acked     []float64 `json:"acked"`
}

// MissingNode is a member whose figures are missing from a response.
type MissingNode struct {
	Node   string `json:"node"`
	Reason string `json:"reason"` // dead, unreachable, or no_rates if it runs an older release
}

// StatsRow is the depth and the rates of a topic.
type StatsRow struct {
	Name             string `json:"name"`
	Ready            int64  `json:"ready"`
	Leased           int64  `json:"leased"`
	Delayed          int64  `json:"delayed"`
	OldestReadyAgeMS int64  `json:"oldest_ready_age_ms"`
	BlockedBy        string `json:"blocked_by,omitempty"` // the setting that holds ready messages back
	Rates            Rates  `json:"rates"`
	Partial          bool   `json:"partial,omitempty"` // a partition is not counted

	// Dead is the number of messages in the topic's dead-letter topic. It is nil if the caller may not read that topic.
	Dead              *int64 `json:"dead,omitempty"`
	DeadLetterTopic   string `json:"dead_letter_topic,omitempty"`
	IsDeadLetterTopic bool   `json:"is_dead_letter_topic,omitempty"`
	Paused            bool   `json:"paused,omitempty"`
	Parent            string `json:"parent,omitempty"`
	Remote            bool   `json:"remote,omitempty"`   // a remote child, which has no figures here
	Redriven          bool   `json:"redriven,omitempty"` // it has redrive tasks, running or not

	// Spark is the rates of the last 2 minutes. Only [Client.Stats] sets it, for topics with traffic in that time.
	Spark *RateSeries `json:"spark,omitempty"`
}

// StatsTotals are sums over all topics that the caller may read. Messages in dead-letter topics count only as Dead.
type StatsTotals struct {
	Topics           int        `json:"topics"`
	Ready            int64      `json:"ready"`
	Leased           int64      `json:"leased"`
	Delayed          int64      `json:"delayed"`
	Dead             int64      `json:"dead"`
	OldestReadyAgeMS int64      `json:"oldest_ready_age_ms"`
	Rates            Rates      `json:"rates"`
	Spark            RateSeries `json:"spark"`
}

// Stats is the result of [Client.Stats].
type Stats struct {
	TimeMS  int64         `json:"time_ms"` // Unix milliseconds
	StepMS  int64         `json:"step_ms"`
	Totals  StatsTotals   `json:"totals"`
	Matched int           `json:"matched"` // topics that pass the search and the filter
	Topics  []StatsRow    `json:"topics"`
	Partial bool          `json:"partial"` // a partition of some topic is not counted
	Missing []MissingNode `json:"missing"`
}

// StatsQuery selects the topics of [Client.Stats]. The zero value selects the first 50 by name.
type StatsQuery struct {
	Search string // a part of the name, in any case
	Filter string // waiting, dead or dead_letter_topics
	Sort   string // name, ready, leased, delayed, dead, oldest, produced, delivered or acked
	Order  string // asc or desc; by default names ascend and figures descend
	Limit  int    // at most 200
	Offset int
}

// Stats returns the totals of the whole cluster, and the depth and rates of a page of topics. A member that does
// not respond is no error; see [Stats.Missing].
func (c *Client) Stats(ctx context.Context, query StatsQuery) (Stats, error) {
	q := url.Values{}
	for name, text := range map[string]string{"search": query.Search, "filter": query.Filter, "sort": query.Sort, "order": query.Order} {
		if text != "" {
			q.Set(name, text)
		}
	}
	for name, n := range map[string]int{"limit": query.Limit, "offset": query.Offset} {
		if n != 0 {
			q.Set(name, strconv.Itoa(n))
		}
	}
	var out Stats
	err := c.doJSON(ctx, getRequest("/v1/stats", q), nil, &out)
	return out, err
}

// TopicHistory is the last 10 minutes of a topic. Point i covers the step that begins at StartMS + i*StepMS.
type TopicHistory struct {
	StartMS int64   `json:"start_ms"` // Unix milliseconds
	Ready   []int64 `json:"ready"`
	Leased  []int64 `json:"leased"`
	Delayed []int64 `json:"delayed"`
	RateSeries
}

// TopicStats is the result of [Client.TopicStats].
type TopicStats struct {
	TimeMS int64 `json:"time_ms"` // Unix milliseconds
	StepMS int64 `json:"step_ms"`
	StatsRow
	Missing []MissingNode `json:"missing"`
	History TopicHistory  `json:"history"`
}

// TopicStats returns the depth and the rates of a topic, with their history.
func (c *Client) TopicStats(ctx context.Context, topic string) (TopicStats, error) {
	var out TopicStats
	err := c.doJSON(ctx, getRequest(topicPath(topic, "/stats"), nil), nil, &out)
	return out, err
}
