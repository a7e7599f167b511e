package client

import (
	"context"
	"net/http"
	"net/url"
	"time"
)

// StartPoint selects the first parent message that a remote child replicates.
type StartPoint string

// The start points.
const (
	FromAttach     StartPoint = "attach"     // the next message that is committed
	FromUnconsumed StartPoint = "unconsumed" // the first unacked message
	FromEarliest   StartPoint = "earliest"   // the oldest retained message
)

// RemoteChild describes a child that replicates its parent to a topic on another cluster. Only admins see the
// user names.
type RemoteChild struct {
	Name        string          `json:"name"`  // of the remote
	Topic       string          `json:"topic"` // the target topic on the remote
	TargetID    string          `json:"target_id,omitempty"`
	From        StartPoint      `json:"from,omitempty"`
	Lanes       int             `json:"lanes"`
	Paused      bool            `json:"paused,omitempty"`
	PauseReason string          `json:"pause_reason,omitempty"`
	PausedBy    string          `json:"paused_by,omitempty"`
	PausedAtMS  int64           `json:"paused_at_ms,omitempty"` // Unix milliseconds
	Skip        map[int][]int64 `json:"skip,omitempty"`         // skipped offsets, by partition
	CreatedBy   string          `json:"created_by,omitempty"`
	// SkipCommittedAtMS is when each record of Skip was committed, by partition and offset.
	SkipCommittedAtMS map[int]map[int64]int64 `json:"skip_committed_at_ms,omitempty"`
}

// RemoteStatus is the status of a remote child, taken from its worst partition. It is zero for a local child.
type RemoteStatus struct {
	Remote         *RemoteChild `json:"remote,omitempty"`
	State          string       `json:"state,omitempty"`           // running, paused, unknown, or why nothing is sent
	NeedsAttention bool         `json:"needs_attention,omitempty"` // the state lasts until an operator acts
	Advice         string       `json:"advice,omitempty"`          // what is wrong and how to fix it

	// Behind is the recovery point: the age of the oldest message that the target lacks.
	Behind time.Duration `json:"-"`
	// Headroom is the time until the parent's retention may delete that message, or Forever.
	Headroom time.Duration `json:"-"`

	SourceDrained    bool              `json:"source_drained,omitempty"` // every parent message before the start point is acked
	BlockedAt        *BlockedRecord    `json:"blocked_at,omitempty"`
	TargetVerifiedAt time.Time         `json:"target_verified_at,omitzero"`
	LastSuccessAt    time.Time         `json:"last_success_at,omitzero"`
	Partitions       []RemotePartition `json:"partitions,omitempty"` // set by ChildrenByPartition
}

// RemotePartition is the progress of a remote child in one parent partition. An offset is nil if the
// partition's leader did not report it. The target may lack the offsets from NextOffset up to HighWatermark.
type RemotePartition struct {
	Partition     int            `json:"partition"`
	Node          string         `json:"node"`
	StartOffset   int64          `json:"start_offset"`
	NextOffset    *int64         `json:"next_offset"`
	HighWatermark *int64         `json:"high_watermark"`
	AckFrontier   *int64         `json:"ack_frontier"`
	State         string         `json:"state"`
	LastSuccessAt time.Time      `json:"last_success_at,omitzero"`
	BlockedAt     *BlockedRecord `json:"blocked_at,omitempty"`
}

// BlockedRecord is a parent message that the target rejects.
type BlockedRecord struct {
	Place
	State         string `json:"state"`           // rejected_record or record_too_large
	CommittedAtMS int64  `json:"committed_at_ms"` // Unix milliseconds
}

// AttachRemote configures a new remote child. Only Remote is required.
type AttachRemote struct {
	Remote string        `json:"remote"`
	Topic  string        `json:"remote_topic,omitempty"` // the target topic, which must exist; "" = the parent's name
	From   StartPoint    `json:"from,omitempty"`         // "" = FromAttach
	Lanes  int           `json:"lanes,omitempty"`        // requests in flight for each partition, 1 to 8; 0 = 1
	Delay  time.Duration `json:"-"`
	DryRun bool          `json:"dry_run,omitempty"` // run all checks without attaching
}

// Attachment is the result of [Client.AttachRemote].
type Attachment struct {
	DryRun   bool     `json:"dry_run,omitempty"`
	Offsets  []int64  `json:"attach_offsets"` // where replication starts, by parent partition
	Warnings []string `json:"warnings,omitempty"`
}

// AttachRemote creates a remote child, which replicates parent to a topic on another cluster. child is the
// local name of that link. If the target fails its checks, the error is an [*Error] with the code
// remote_check_failed.
func (c *Client) AttachRemote(ctx context.Context, parent, child string, to AttachRemote) (Attachment, error) {
	in := struct {
		AttachRemote
		Child string `json:"child"`
		Delay millis `json:"delay_ms,omitempty"`
	}{to, child, millis(to.Delay)}
	req := &request{op: opChange, method: http.MethodPost, path: topicPath(parent, "/children"), want: http.StatusCreated}
	if to.DryRun {
		req.want = http.StatusOK
	}
	return fetch[Attachment](ctx, c, req, in)
}

// PauseChild pauses a remote child. The parent's retention still applies, so a long pause can lose messages.
func (c *Client) PauseChild(ctx context.Context, parent, child, reason string) (Topic, error) {
	return c.changeChild(ctx, parent, child, "/pause", map[string]string{"reason": reason})
}

// ResumeChild checks the target of a paused or stalled remote child and resumes it immediately. It rejects a
// target topic that was recreated or restored, unless acceptTarget is true.
func (c *Client) ResumeChild(ctx context.Context, parent, child string, acceptTarget bool) (Topic, error) {
	return c.changeChild(ctx, parent, child, "/resume", map[string]bool{"accept_target": acceptTarget})
}

// SkipRecord skips the message that blocks a remote child. The message stays in the parent.
func (c *Client) SkipRecord(ctx context.Context, parent, child string, at Place) (Topic, error) {
	return c.changeChild(ctx, parent, child, "/skip", at)
}

func (c *Client) changeChild(ctx context.Context, parent, child, verb string, in any) (Topic, error) {
	return fetch[Topic](ctx, c, &request{op: opChange, method: http.MethodPost, path: childPath(parent, child) + verb, want: http.StatusOK}, in)
}

// Abandon is like [Client.Detach], but also detaches a remote child that has unsent messages.
func (c *Client) Abandon(ctx context.Context, parent, child string) error {
	return c.detach(ctx, parent, child, url.Values{"force": {"true"}})
}

// ChildrenByPartition is like [Client.Children], but includes the per-partition progress of remote children.
func (c *Client) ChildrenByPartition(ctx context.Context, parent string) (Children, error) {
	return c.children(ctx, parent, url.Values{"partitions": {"true"}})
}
