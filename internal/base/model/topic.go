package model

import (
	"errors"
	"fmt"
	"math"
	"strings"
)

// Limits of a topic (TV-1 to TV-6). Times are milliseconds.
const (
	TopicNameMax             = 200               // bytes, for names created now
	TopicNameStoredMax       = 255               // bytes, for names that already exist
	PartitionsMin            = 3                 // per topic
	RetentionMSMin     int64 = 3_600_000         // one hour; 0 keeps forever
	RetentionMSMax     int64 = 9_223_372_036_854 // the largest that fits a time.Duration
	VisibilityMSMax    int64 = 31_536_000_000    // one year
	PayloadBytesMax          = 1 << 20           // of one message
	ScanMessagesMax          = 100               // messages of one batch consume, handles of one batch ack
	BatchMessagesMax         = 1000              // messages of one batch produce
)

// Topic is the replicated record of a topic. Its JSON has the fields in this order. A value from a
// metastore view is shared, so copy it before changing it.
type Topic struct {
	Name                string      `json:"name"`
	ID                  Incarnation `json:"id"`
	RestoreID           ID          `json:"restore_id,omitzero"` // the cluster's id at the restore that brought the topic here
	Partitions          int         `json:"partitions"`
	RetentionMS         int64       `json:"retention_ms"` // 0 keeps forever
	VisibilityTimeoutMS int64       `json:"visibility_timeout_ms"`
	DedupWindowMS       int64       `json:"dedup_window_ms,omitempty"` // 0 = the default; see DedupWindow
	MaxInFlight         int         `json:"max_in_flight_per_partition"`
	MaxAckedAhead       int         `json:"max_acked_ahead_per_partition"`
	CreatedAt           int64       `json:"created_at"`                 // Unix seconds
	Replicas            int         `json:"replicas,omitempty"`         // of each partition; 0 means 1
	MinInSync           int         `json:"min_in_sync,omitempty"`      // replicas that a commit needs; 0 = a majority
	MaxDeliveries       int         `json:"max_deliveries,omitempty"`   // 0 = no limit
	RetryBackoffMS      []int64     `json:"retry_backoff_ms,omitempty"` // delays after the 1st, 2nd, … nack
	DeadLetterTopic     string      `json:"dead_letter_topic,omitempty"`
	Ordering            string      `json:"ordering,omitempty"`   // OrderingKey; "" = no order
	Paused              bool        `json:"paused,omitempty"`     // nothing is delivered
	DelayMS             int64       `json:"delay_ms,omitempty"`   // of messages without a due time of their own
	MaxAgeMS            int64       `json:"max_age_ms,omitempty"` // from its send, after which a message is dropped; 0 = no limit
	Owner               string      `json:"owner,omitempty"`
	Role                Role        `json:"role,omitempty"`
	Children            []string    `json:"children,omitempty"`
	Parent              string      `json:"parent,omitempty"`
	AttachEpoch         string      `json:"attach_epoch,omitempty"`
	FanoutDelayMS       int64       `json:"fanout_delay_ms,omitempty"`
	AttachOffsets       []int64     `json:"attach_offsets,omitempty"`
	// Remote makes the topic the stub of a remote child: it has no partitions here.
	Remote *RemoteChild `json:"remote,omitempty"`
	// Redrives are the latest tasks that move this topic's messages, newest first. Responses omit them.
	Redrives []Redrive `json:"redrives,omitempty"`
	// Labels hold the tags of an SQS queue, and its attributes that are no setting. Responses omit them.
	Labels Labels `json:"labels,omitempty"`
}

// TopicSettings is a subset of a topic's settings, in a create or alter request or in a Raft entry.
// Each field points to a value for the Topic field of the same name; nil means not given. To clear
// a list or a map, point to an empty one: JSON turns a nil one into null, which also means not given.
type TopicSettings struct {
	RetentionMS         *int64   `json:"retention_ms,omitempty"`
	VisibilityTimeoutMS *int64   `json:"visibility_timeout_ms,omitempty"`
	MaxInFlight         *int     `json:"max_in_flight_per_partition,omitempty"`
	MaxAckedAhead       *int     `json:"max_acked_ahead_per_partition,omitempty"`
	Replicas            *int     `json:"replicas,omitempty"`
	MinInSync           *int     `json:"min_in_sync,omitempty"`
	Ordering            *string  `json:"ordering,omitempty"`
	DedupWindowMS       *int64   `json:"dedup_window_ms,omitempty"`
	Paused              *bool    `json:"paused,omitempty"`
	MaxAgeMS            *int64   `json:"max_age_ms,omitempty"`
	DelayMS             *int64   `json:"delay_ms,omitempty"`
	MaxDeliveries       *int     `json:"max_deliveries,omitempty"`
	RetryBackoffMS      *[]int64 `json:"retry_backoff_ms,omitempty"`
	DeadLetterTopic     *string  `json:"dead_letter_topic,omitempty"`
}

// topicSettings has the rules of each setting, in the order in which they are checked (TV-4 to TV-9).
// A new setting is a row here and a field in each of the two structs above; see CONTRIBUTING.md.
var topicSettings = []topicSetting{
	{field: "RetentionMS", group: "retention", min: RetentionMSMin, max: RetentionMSMax, zero: "forever", related: checkChildren},
	{field: "VisibilityTimeoutMS", group: "visibility", min: 1, max: VisibilityMSMax},
	{field: "MaxInFlight", group: "caps", min: 1, max: math.MaxInt32},
	{field: "MaxAckedAhead", group: "caps", min: 1, max: math.MaxInt32},
	{field: "Replicas", group: "replicas", min: 1, max: ReplicasMax, check: checkMinInSync},
	{field: "MinInSync", group: "replicas", check: checkMinInSync, show: showMinInSync},
	{field: "Ordering", format: DataFormat3, fixed: true, check: checkOrdering},
	{field: "DedupWindowMS", format: DataFormat3, min: DedupWindowMSMin, max: DedupWindowMSMax, zero: "10 minutes"},
	{field: "Paused", format: DataFormat3},
	{field: "MaxAgeMS", format: DataFormat3, min: MaxAgeMSMin, max: TTLMaxMS, zero: "no limit"},
	{field: "DelayMS", format: DataFormat3, min: 1, max: DelayMSMax, zero: "no delay"},
	{field: "MaxDeliveries", format: DataFormat3, min: 1, max: MaxDeliveriesMax, zero: "no limit"},
	{field: "RetryBackoffMS", format: DataFormat3, max: BackoffStepsMax, check: checkBackoff},
	{field: "DeadLetterTopic", format: DataFormat3, max: TopicNameStoredMax, check: checkDeadLetterName},
}

func checkMinInSync(t *Topic) error {
	if t.MinInSync < 0 || t.MinInSync > t.Copies() {
		return fmt.Errorf("min_in_sync %d, want 1 to replicas (%d), or 0 for most of them", t.MinInSync, t.Copies())
	}
	return nil
}

func showMinInSync(t *Topic) {
	if t.Copies() > 1 {
		t.MinInSync = t.MinCopies()
	}
}

// checkChildren rejects a retention that is too short for the topic's children (TA-9).
func checkChildren(before, t *Topic, topics TopicLookup) error {
	for _, name := range t.Children {
		if child := topics(name); child != nil && child.Parent == t.Name {
			if err := t.CheckChildDelay(child.FanoutDelayMS); err != nil {
				return err
			}
		}
	}
	return before.CheckRemoteRetention(t.RetentionMS, topics)
}

// delayHeadroomMS is how much longer than a child's delay its parent must keep messages.
const delayHeadroomMS = 3_600_000

// CheckChildDelay rejects a child's delay that is too long for this topic's retention (AC-7, TC-10).
func (t *Topic) CheckChildDelay(delayMS int64) error {
	if delayMS == 0 || t.RetentionMS == 0 || t.RetentionMS >= delayMS+delayHeadroomMS {
		return nil
	}
	return fmt.Errorf("%w: parent retention_ms %d, must be 0 or at least the child's delay %d + %d", ErrConflict, t.RetentionMS, delayMS, delayHeadroomMS)
}

// CheckRemoteRetention rejects lowering the retention of a parent of remote children below their minimum.
func (t *Topic) CheckRemoteRetention(ms int64, topics TopicLookup) error {
	if ms == 0 || ms >= RemoteRetentionMin || t.RetentionMS != 0 && ms >= t.RetentionMS {
		return nil
	}
	for _, name := range t.Children {
		if child := topics(name); child != nil && child.Remote != nil {
			return fmt.Errorf("%w: retention_ms %d of %q, a parent of remote children needs %d or 0", ErrConflict, ms, t.Name, RemoteRetentionMin)
		}
	}
	return nil
}

// Copies returns the replication factor.
func (t *Topic) Copies() int { return max(t.Replicas, 1) }

// MinCopies returns how many replicas must be in sync for a commit (RS-6).
func (t *Topic) MinCopies() int {
	if t.MinInSync > 0 {
		return min(t.MinInSync, t.Copies())
	}
	return t.Copies()/2 + 1
}

// MinCopiesOf is MinCopies for one partition, which may not have all its replicas yet. s is nil if
// the partition never had a replica besides its leader.
func (t *Topic) MinCopiesOf(s *ReplicaSet) int {
	switch {
	case s == nil:
		return 1
	case s.MinInSync > 0:
		return min(s.MinInSync, t.MinCopies())
	case t.MinInSync == 0:
		return min(len(s.Replicas)/2+1, t.MinCopies())
	}
	return min(len(s.Replicas), t.MinCopies())
}

// Role is a topic's role in a fan-out link.
type Role string

// The roles (TV-7).
const (
	RoleStandalone Role = "standalone"
	RoleParent     Role = "parent"
	RoleChild      Role = "child"
)

// LinkRole derives the role from the links the topic holds.
func (t *Topic) LinkRole() Role {
	switch {
	case t.Parent != "":
		return RoleChild
	case len(t.Children) > 0:
		return RoleParent
	}
	return RoleStandalone
}

var errName = errors.New("topic name")

// ValidateTopicName applies the rule for names created now: 1 to 200 bytes of
// A-Z a-z 0-9 . _ -, and not "." or ".." (TV-1).
func ValidateTopicName(name string) error {
	if name == "" || len(name) > TopicNameMax {
		return fmt.Errorf("%w: %d bytes, want 1 to %d", errName, len(name), TopicNameMax)
	}
	if name == "." || name == ".." {
		return fmt.Errorf("%w %q is not allowed", errName, name)
	}
	for i := range len(name) {
		if !NameByte(name[i]) {
			return fmt.Errorf("%w %q: byte %d is not one of A-Z a-z 0-9 . _ -", errName, name, i)
		}
	}
	return nil
}

// NameByte reports whether c may be in a username, topic name or pattern.
func NameByte(c byte) bool {
	return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || c == '.' || c == '_' || c == '-'
}

// PathElement rejects a name that is not exactly one path element, whatever was
// checked before. Every function that turns a topic name into a path calls it (FILE-1).
func PathElement(name string) error {
	if name == "" || name == "." || name == ".." || len(name) > TopicNameStoredMax ||
		strings.ContainsAny(name, "/\\\x00") {
		return fmt.Errorf("%w %q is not one path element", errName, name)
	}
	return nil
}
