package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"iter"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
)

// Topic is a topic as the server describes it. Times are Unix seconds.
type Topic struct {
	Name              string        `json:"name"`
	ID                string        `json:"id"`                   // changes when the topic is deleted and created again
	RestoreID         string        `json:"restore_id,omitempty"` // of a topic that came from a backup; changes with each restore
	Partitions        int           `json:"partitions"`
	Retention         time.Duration `json:"-"` // or Forever
	VisibilityTimeout time.Duration `json:"-"`
	DedupWindow       time.Duration `json:"-"` // how long idempotency keys are remembered; 0 = 10 minutes
	MaxInFlight       int           `json:"max_in_flight_per_partition"`
	MaxAckedAhead     int           `json:"max_acked_ahead_per_partition"`
	CreatedAt         int64         `json:"created_at"`
	Owner             string        `json:"owner,omitempty"` // the user who created it; "" with security off
	Role              string        `json:"role,omitempty"`  // standalone, parent or child

	Replicas  int `json:"replicas,omitempty"`    // of each partition; 0 = one
	MinInSync int `json:"min_in_sync,omitempty"` // replicas that must store a message before it is visible; 0 = one

	Paused   bool   `json:"paused,omitempty"`   // consumers get no messages; see PauseTopic
	Ordering string `json:"ordering,omitempty"` // OrderingKey; "" = no order

	MaxDeliveries   int    `json:"max_deliveries,omitempty"`    // after which an unacked message is dead-lettered; 0 = no limit
	DeadLetterTopic string `json:"dead_letter_topic,omitempty"` // "" = none

	MaxAge time.Duration `json:"-"` // see CreateTopic

	DefaultDelay time.Duration `json:"-"` // of messages without a delay of their own

	Children      []string      `json:"children,omitempty"`       // of a parent, in the order they were attached
	Parent        string        `json:"parent,omitempty"`         // of a child
	AttachEpoch   string        `json:"attach_epoch,omitempty"`   // of a child; new on each attach
	FanoutDelay   time.Duration `json:"-"`                        // of a delay child
	AttachOffsets []int64       `json:"attach_offsets,omitempty"` // of a child: the first offset it receives, by parent partition
	Remote        *RemoteChild  `json:"remote,omitempty"`         // of a remote child, which has no partitions here

	RetryBackoff []time.Duration `json:"-"` // see CreateTopic

	// Set by DescribeTopic and TopicsWithDepth.
	Messages *Depth `json:"messages,omitempty"`
	Partial  bool   `json:"partial,omitempty"` // some partitions did not respond and are not counted

	// Deprecated: Use Retention. Here 0 means forever.
	RetentionMS int64 `json:"-"`
	// Deprecated: Use VisibilityTimeout.
	VisibilityTimeoutMS int64 `json:"-"`
	// Deprecated: Use FanoutDelay.
	FanoutDelayMS int64 `json:"-"`
}

// PartitionStats describes one partition of a topic.
type PartitionStats struct {
	Index           int    `json:"index"`
	Segments        int    `json:"segments"`
	OldestOffset    int64  `json:"oldest_offset"`
	NextOffset      int64  `json:"next_offset"`
	HighWatermark   int64  `json:"high_watermark"`         // one past the last visible offset
	FirstUnsettled  int64  `json:"first_unsettled_offset"` // the first offset that is not acked
	SizeBytes       int64  `json:"size_bytes"`
	OldestSegmentAt int64  `json:"oldest_segment_at,omitempty"`
	OwnerNode       string `json:"owner_node"`
	Status          string `json:"status"`                   // ok, under_replicated, owner_unavailable, waiting_for_leader
	OwnerLiveness   string `json:"owner_liveness,omitempty"` // why the leader did not respond; see Answered

	Messages *Depth `json:"messages,omitempty"` // nil = not known

	Replicas []string `json:"replicas,omitempty"` // nodes assigned a replica; nil = only the leader
	InSync   []string `json:"in_sync,omitempty"`  // nodes that hold every committed message
	Epoch    uint64   `json:"epoch,omitempty"`    // grows with each change of the leader, Replicas or InSync

	BehindBytes map[string]int64 `json:"behind_bytes,omitempty"` // what each replica that is catching up still lacks, by node
	Stuck       []string         `json:"stuck,omitempty"`        // the nodes in BehindBytes that make no progress
}

// Answered reports whether the partition's leader described the partition. If not, the numbers are zero.
func (s *PartitionStats) Answered() bool { return s.OwnerLiveness == "" }

// TopicDetails is a topic with its partitions.
type TopicDetails struct {
	Topic
	SchemaVersion  int              `json:"schema_version"`   // 0 = no schema
	Schema         json.RawMessage  `json:"schema,omitempty"` // the current version
	PartitionStats []PartitionStats `json:"partition_stats"`
}

// CreateTopic describes a new topic. A zero field takes the server's default.
type CreateTopic struct {
	Name              string          `json:"name"`
	Partitions        int             `json:"partitions,omitempty"`
	Retention         time.Duration   `json:"-"` // or Forever
	VisibilityTimeout time.Duration   `json:"-"`
	DedupWindow       time.Duration   `json:"-"` // how long idempotency keys are remembered, 1 s to 24 h
	MaxInFlight       int             `json:"max_in_flight_per_partition,omitempty"`
	MaxAckedAhead     int             `json:"max_acked_ahead_per_partition,omitempty"`
	Replicas          int             `json:"replicas,omitempty"`    // of each partition, each on a different node
	MinInSync         int             `json:"min_in_sync,omitempty"` // replicas that must store a message; 0 = a majority
	Paused            bool            `json:"paused,omitempty"`      // deliver nothing until ResumeTopic
	Ordering          string          `json:"ordering,omitempty"`    // OrderingKey delivers each key in order; cannot be changed
	Schema            json.RawMessage `json:"schema,omitempty"`      // JSON Schema every payload must match
	Parent            string          `json:"parent,omitempty"`      // make it a child of this topic
	FanoutDelay       time.Duration   `json:"-"`                     // of a child

	DefaultDelay time.Duration `json:"-"` // of messages without a delay of their own, up to DelayMax

	// MaxDeliveries is how often a message is delivered without an ack before it moves to DeadLetterTopic: 1 to
	// 1,000, or 0 for no limit. Without a DeadLetterTopic, the server creates Name + ".dead".
	MaxDeliveries   int    `json:"max_deliveries,omitempty"`
	DeadLetterTopic string `json:"dead_letter_topic,omitempty"` // an existing topic

	// MaxAge is how long after its produce a message is dropped instead of delivered: 1 minute to 365 days, or 0 for no limit.
	MaxAge time.Duration `json:"-"`

	// RetryBackoff has up to 10 delays, for a message's 1st, 2nd, … nack that names none. The last one repeats.
	RetryBackoff []time.Duration `json:"-"`

	// Deprecated: Use Retention. Here nil means the default and 0 forever.
	RetentionMS *int64 `json:"-"`
	// Deprecated: Use VisibilityTimeout.
	VisibilityTimeoutMS int64 `json:"-"`
	// Deprecated: Use FanoutDelay.
	FanoutDelayMS int64 `json:"-"`
}

// AlterTopic describes a change of a topic. A nil or zero field is left unchanged. Use SetSchema
// to change the schema.
type AlterTopic struct {
	Retention         time.Duration `json:"-"`                    // or Forever
	VisibilityTimeout time.Duration `json:"-"`                    // of leases taken or extended from then on
	DedupWindow       time.Duration `json:"-"`                    // how long idempotency keys are remembered, 1 s to 24 h
	Partitions        *int          `json:"partitions,omitempty"` // can only grow
	MaxInFlight       *int          `json:"max_in_flight_per_partition,omitempty"`
	MaxAckedAhead     *int          `json:"max_acked_ahead_per_partition,omitempty"`
	Replicas          *int          `json:"replicas,omitempty"`    // can grow or shrink
	MinInSync         *int          `json:"min_in_sync,omitempty"` // 0 = a majority
	Paused            *bool         `json:"paused,omitempty"`

	MaxDeliveries   *int    `json:"max_deliveries,omitempty"`    // 0 = no limit
	DeadLetterTopic *string `json:"dead_letter_topic,omitempty"` // "" = none, or the default while there is a limit

	MaxAge *time.Duration `json:"-"` // 0 = no limit

	RetryBackoff *[]time.Duration `json:"-"` // an empty list removes it

	DefaultDelay *time.Duration `json:"-"` // of messages produced from then on; 0 = none

	// Deprecated: Use Retention. Here nil means unchanged and 0 forever.
	RetentionMS *int64 `json:"-"`
}

// topicDurations has the JSON form of the settings that are durations. The other settings need only
// their fields in Topic, CreateTopic and AlterTopic.
type topicDurations struct {
	Retention         *retention  `json:"retention_ms,omitzero"`
	VisibilityTimeout *millis     `json:"visibility_timeout_ms,omitzero"`
	FanoutDelay       *millis     `json:"fanout_delay_ms,omitzero"`
	RetryBackoff      *millisList `json:"retry_backoff_ms,omitzero"`
	DedupWindow       *millis     `json:"dedup_window_ms,omitzero"`
}

func durationsAt(keep, visibility, dedup, delay *time.Duration) topicDurations {
	return topicDurations{Retention: (*retention)(keep), VisibilityTimeout: (*millis)(visibility), DedupWindow: (*millis)(dedup), FanoutDelay: (*millis)(delay)}
}

func (t *Topic) wire() any {
	return &struct {
		*Topic
		fieldsOnly
		MaxAge *millis `json:"max_age_ms,omitzero"`
		topicDurations
		DefaultDelay *millis `json:"delay_ms,omitzero"`
	}{t, fieldsOnly{}, (*millis)(&t.MaxAge), durationsAt(&t.Retention, &t.VisibilityTimeout, &t.DedupWindow, &t.FanoutDelay).withBackoff(&t.RetryBackoff), (*millis)(&t.DefaultDelay)}
}

// MarshalJSON encodes the value as the HTTP API does.
func (t Topic) MarshalJSON() ([]byte, error) {
	t.useMS()
	return json.Marshal(t.wire())
}

// UnmarshalJSON decodes the JSON of the HTTP API.
func (t *Topic) UnmarshalJSON(b []byte) error {
	err := json.Unmarshal(b, t.wire())
	t.fillMS()
	return err
}

func (t *TopicDetails) wire() any {
	return &struct {
		*TopicDetails
		fieldsOnly
		MaxAge *millis `json:"max_age_ms,omitzero"`
		topicDurations
		DefaultDelay *millis `json:"delay_ms,omitzero"`
	}{t, fieldsOnly{}, (*millis)(&t.MaxAge), durationsAt(&t.Retention, &t.VisibilityTimeout, &t.DedupWindow, &t.FanoutDelay).withBackoff(&t.RetryBackoff), (*millis)(&t.DefaultDelay)}
}

// MarshalJSON encodes the value as the HTTP API does.
func (t TopicDetails) MarshalJSON() ([]byte, error) {
	t.useMS()
	return json.Marshal(t.wire())
}

// UnmarshalJSON decodes the JSON of the HTTP API.
func (t *TopicDetails) UnmarshalJSON(b []byte) error {
	err := json.Unmarshal(b, t.wire())
	t.fillMS()
	return err
}

func (t *CreateTopic) wire() any {
	return &struct {
		*CreateTopic
		fieldsOnly
		MaxAge *millis `json:"max_age_ms,omitzero"`
		topicDurations
		DefaultDelay *millis `json:"delay_ms,omitzero"`
	}{t, fieldsOnly{}, (*millis)(&t.MaxAge), durationsAt(&t.Retention, &t.VisibilityTimeout, &t.DedupWindow, &t.FanoutDelay).withBackoff(&t.RetryBackoff), (*millis)(&t.DefaultDelay)}
}

// MarshalJSON encodes the value as the HTTP API does.
func (t CreateTopic) MarshalJSON() ([]byte, error) {
	overrideRetentionMS(&t.Retention, t.RetentionMS)
	overrideMS(&t.VisibilityTimeout, t.VisibilityTimeoutMS)
	overrideMS(&t.FanoutDelay, t.FanoutDelayMS)
	return json.Marshal(t.wire())
}

// UnmarshalJSON decodes the JSON of the HTTP API.
func (t *CreateTopic) UnmarshalJSON(b []byte) error { return json.Unmarshal(b, t.wire()) }

func (t *AlterTopic) wire() any {
	return &struct {
		*AlterTopic
		fieldsOnly
		MaxAge optionalMillis `json:"max_age_ms,omitzero"`
		topicDurations
		DefaultDelay optionalMillis `json:"delay_ms,omitzero"`
	}{t, fieldsOnly{}, optionalMillis{&t.MaxAge}, durationsAt(&t.Retention, &t.VisibilityTimeout, &t.DedupWindow, nil).withBackoff(t.RetryBackoff), optionalMillis{&t.DefaultDelay}}
}

// MarshalJSON encodes the value as the HTTP API does.
func (t AlterTopic) MarshalJSON() ([]byte, error) {
	if t.RetryBackoff != nil && *t.RetryBackoff == nil {
		t.RetryBackoff = &[]time.Duration{}
	}
	overrideRetentionMS(&t.Retention, t.RetentionMS)
	return json.Marshal(t.wire())
}

// UnmarshalJSON decodes the JSON of the HTTP API.
func (t *AlterTopic) UnmarshalJSON(b []byte) error {
	t.RetryBackoff = cmp.Or(t.RetryBackoff, new([]time.Duration))
	err := json.Unmarshal(b, t.wire())
	if *t.RetryBackoff == nil {
		t.RetryBackoff = nil
	}
	return err
}

// CreateTopic creates a topic, which is ready for use when the call returns. It returns ErrExists
// if the name is in use. After an Uncertain error, check whether the topic exists.
func (c *Client) CreateTopic(ctx context.Context, in CreateTopic) (Topic, error) {
	return fetch[Topic](ctx, c, &request{op: opChange, method: http.MethodPost, path: "/v1/topics", want: http.StatusCreated}, in)
}

// EnsureTopic returns the topic of that name, and creates it if there is none. It does not compare
// an existing topic's settings with in.
func (c *Client) EnsureTopic(ctx context.Context, in CreateTopic) (Topic, error) {
	t, err := c.CreateTopic(ctx, in)
	if uncertain := Uncertain(err); uncertain || errors.Is(err, ErrExists) && !errors.Is(err, ErrNameTaken) {
		var d TopicDetails
		if d, err = c.DescribeTopic(ctx, in.Name); err == nil {
			t = d.Topic
			t.Messages, t.Partial = nil, false // as CreateTopic returns it
		} else if uncertain {
			err = wrap(err, opRead, 1, true)
		}
	}
	return t, err
}

// DescribeTopic returns a topic and the state of its partitions.
func (c *Client) DescribeTopic(ctx context.Context, topic string) (TopicDetails, error) {
	return c.describe(ctx, topic, Pin{})
}

// describe is DescribeTopic, of one partition if pin says so.
func (c *Client) describe(ctx context.Context, topic string, pin Pin) (TopicDetails, error) {
	return fetch[TopicDetails](ctx, c, getRequest(topicPath(topic, ""), pin.query()), nil)
}

// AlterTopic changes a topic and returns the result. If one setting is invalid, none changes.
// Partitions are added afterwards; if that fails, the settings stay changed.
func (c *Client) AlterTopic(ctx context.Context, topic string, in AlterTopic) (Topic, error) {
	return fetch[Topic](ctx, c, &request{op: opChange, method: http.MethodPatch, path: topicPath(topic, ""), want: http.StatusOK}, in)
}

// DeleteTopic deletes a topic and everything in it.
func (c *Client) DeleteTopic(ctx context.Context, topic string) error {
	return c.doJSON(ctx, &request{op: opChange, method: http.MethodDelete, path: topicPath(topic, ""), want: http.StatusNoContent}, nil, nil)
}

// listPageSize is how many topics one page asks for.
const listPageSize = 1000

// Topics yields every topic the caller may see in order of name, fetched page by
// page. An error is the last thing it yields.
func (c *Client) Topics(ctx context.Context) iter.Seq2[Topic, error] { return c.topics(ctx, "", false) }

// TopicsWithPrefix is Topics for the names that start with prefix. It fetches only the pages that can hold them.
func (c *Client) TopicsWithPrefix(ctx context.Context, prefix string) iter.Seq2[Topic, error] {
	return c.topics(ctx, prefix, false)
}

// TopicsWithDepth is Topics with Topic.Messages, for which the server asks every partition's leader.
func (c *Client) TopicsWithDepth(ctx context.Context) iter.Seq2[Topic, error] {
	return c.topics(ctx, "", true)
}

func (c *Client) topics(ctx context.Context, prefix string, depth bool) iter.Seq2[Topic, error] {
	return func(yield func(Topic, error) bool) {
		q := url.Values{"limit": {strconv.Itoa(listPageSize)}}
		if depth {
			q.Set("messages", "true")
		}
		if last := len(prefix) - 1; last >= 0 && prefix[last] > 0 {
			// A page starts after its token, and "~" sorts after every character of a name.
			q.Set("page_token", prefix[:last]+string([]byte{prefix[last] - 1, '~'}))
		}
		for {
			var page struct {
				Next   string `json:"next_page_token"`
				Topics []Topic
			}
			if err := c.doJSON(ctx, getRequest("/v1/topics", q), nil, &page); err != nil {
				yield(Topic{}, err)
				return
			}
			for _, t := range page.Topics {
				if strings.HasPrefix(t.Name, prefix) && !yield(t, nil) {
					return
				}
			}
			if page.Next == "" || page.Next > prefix && !strings.HasPrefix(page.Next, prefix) {
				return
			}
			q.Set("page_token", page.Next)
		}
	}
}
