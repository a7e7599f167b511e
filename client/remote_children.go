package client

import (
	"context"
	"net/http"
	"net/url"
	"time"
)

// StartPoint is the first message of its parent that a remote child gets.
type StartPoint string

// The start points.
const (
	FromAttach     StartPoint = "attach"     // the next one that is committed
	FromUnconsumed StartPoint = "unconsumed" // the first one that is not acked
	FromEarliest   StartPoint = "earliest"   // the oldest one there is
)

// RemoteChild is where a remote child sends. The names of users are told to admins only.
type RemoteChild struct {
	Name        string          `json:"name"`  // of the remote
	Topic       string          `json:"topic"` // there
	TargetID    string          `json:"target_id,omitempty"`
	From        StartPoint      `json:"from,omitempty"`
	Lanes       int             `json:"lanes"`
	Paused      bool            `json:"paused,omitempty"`
	PauseReason string          `json:"pause_reason,omitempty"`
	PausedBy    string          `json:"paused_by,omitempty"`
	PausedAtMS  int64           `json:"paused_at_ms,omitempty"` // Unix milliseconds
	Skip        map[int][]int64 `json:"skip,omitempty"`         // offsets that were given up, by partition
	CreatedBy   string          `json:"created_by,omitempty"`
	// SkipCommittedAtMS is when each record of Skip was committed, by partition and offset.
	SkipCommittedAtMS map[int]map[int64]int64 `json:"skip_committed_at_ms,omitempty"`
}

// RemoteStatus is how a remote child stands: of its partitions the worst. It is zero for a local child.
type RemoteStatus struct {
	Remote         *RemoteChild `json:"remote,omitempty"`
	State          string       `json:"state,omitempty"`           // running, paused, unknown, or why nothing is sent
	NeedsAttention bool         `json:"needs_attention,omitempty"` // the state lasts until a person acts
	Advice         string       `json:"advice,omitempty"`          // what is wrong, and the way out

	// Behind is the recovery point: the age of the oldest message that the target lacks.
	Behind time.Duration `json:"-"`
	// Headroom is the time until the parent's retention may take that message, or Forever.
	Headroom time.Duration `json:"-"`

	SourceDrained    bool              `json:"source_drained,omitempty"` // all before its start point is acked here
	BlockedAt        *BlockedRecord    `json:"blocked_at,omitempty"`
	TargetVerifiedAt time.Time         `json:"target_verified_at,omitzero"`
	LastSuccessAt    time.Time         `json:"last_success_at,omitzero"`
	Partitions       []RemotePartition `json:"partitions,omitempty"` // by ChildrenByPartition
}

// RemotePartition is one parent partition of a remote child; nil where its owner did not say. The target
// may lack the offsets from NextOffset up to HighWatermark.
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

// BlockedRecord is a message of the parent that the target refuses.
type BlockedRecord struct {
	Place
	State         string `json:"state"`           // rejected_record or record_too_large
	CommittedAtMS int64  `json:"committed_at_ms"` // Unix milliseconds
}

// AttachRemote describes a remote child. All but Remote have defaults.
type AttachRemote struct {
	Remote string        `json:"remote"`
	Topic  string        `json:"remote_topic,omitempty"` // there; it has to exist. "" = the parent's name
	From   StartPoint    `json:"from,omitempty"`         // "" = FromAttach
	Lanes  int           `json:"lanes,omitempty"`        // requests in flight for each partition, 1 to 8; 0 = 1
	Delay  time.Duration `json:"-"`
	DryRun bool          `json:"dry_run,omitempty"` // check all, and make nothing
}

// Attachment is what AttachRemote found.
type Attachment struct {
	DryRun   bool     `json:"dry_run,omitempty"`
	Offsets  []int64  `json:"attach_offsets"` // where the copy begins, by parent partition
	Warnings []string `json:"warnings,omitempty"`
}

// AttachRemote makes a remote child: a copy of parent in another cluster, known here by the name child.
// A target that does not pass its checks is an *Error with the code remote_check_failed.
func (c *Client) AttachRemote(ctx context.Context, parent, child string, to AttachRemote) (out Attachment, err error) {
	in := struct {
		AttachRemote
		Child string `json:"child"`
		Delay millis `json:"delay_ms,omitempty"`
	}{to, child, millis(to.Delay)}
	req := &request{op: opChange, method: http.MethodPost, path: topicPath(parent, "/children"), want: http.StatusCreated}
	if to.DryRun {
		req.want = http.StatusOK
	}
	err = c.doJSON(ctx, req, in, &out)
	return out, err
}

// PauseChild stops a remote child where it is. The parent's retention goes on.
func (c *Client) PauseChild(ctx context.Context, parent, child, reason string) (Topic, error) {
	return c.changeChild(ctx, parent, child, "/pause", map[string]string{"reason": reason})
}

// ResumeChild checks the target of a remote child, and has a paused or stalled one go on at once. A topic
// that was made again or restored there is refused, unless acceptTarget.
func (c *Client) ResumeChild(ctx context.Context, parent, child string, acceptTarget bool) (Topic, error) {
	return c.changeChild(ctx, parent, child, "/resume", map[string]bool{"accept_target": acceptTarget})
}

// SkipRecord gives up the message that a remote child is blocked on. It stays in the parent.
func (c *Client) SkipRecord(ctx context.Context, parent, child string, at Place) (Topic, error) {
	return c.changeChild(ctx, parent, child, "/skip", at)
}

func (c *Client) changeChild(ctx context.Context, parent, child, verb string, in any) (stub Topic, err error) {
	err = c.doJSON(ctx, &request{op: opChange, method: http.MethodPost, path: childPath(parent, child) + verb, want: http.StatusOK}, in, &stub)
	return stub, err
}

// Abandon is Detach, whatever a remote child has not sent yet.
func (c *Client) Abandon(ctx context.Context, parent, child string) error {
	return c.detach(ctx, parent, child, url.Values{"force": {"true"}})
}

// ChildrenByPartition is Children with the partitions of remote children.
func (c *Client) ChildrenByPartition(ctx context.Context, parent string) (Children, error) {
	return c.children(ctx, parent, url.Values{"partitions": {"true"}})
}
