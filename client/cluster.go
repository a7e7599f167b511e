package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

// Member is a node of the cluster, as seen by the responding node.
type Member struct {
	ID              string        `json:"id"`
	Addr            string        `json:"addr"`              // host:port of its API
	Zone            string        `json:"zone,omitempty"`    // failure domain; "" if not configured
	Release         string        `json:"release,omitempty"` // the release that it last reported
	Status          string        `json:"status"`            // alive or dead; unknown if the responding node sees no Raft leader
	Draining        bool          `json:"draining"`
	OwnedPartitions int           `json:"owned_partitions"`
	Copies          int           `json:"copies"` // follower replicas: those of partitions that other members lead
	OutboundMoves   int           `json:"outbound_moves"`
	Voter           bool          `json:"voter"`  // it counts toward the quorum
	Leader          bool          `json:"leader"` // it is the Raft leader of the metadata
	HeartbeatAge    time.Duration `json:"-"`
	// Unreachable is set as soon as the member is known not to respond. Status stays alive until
	// the member has been unreachable for long enough to count as dead.
	Unreachable bool `json:"unreachable,omitempty"`
	// With detail, either NodeStatus has the member's own report or StatusError says why it is missing.
	NodeStatus  *NodeStatus `json:"node_status,omitempty"`
	StatusError string      `json:"status_error,omitempty"`
	// Blocked lists what prevents a decommission in progress from finishing.
	Blocked []Blocker `json:"decommission_blocked,omitempty"`
}

// Blocker is a reason why a member cannot be decommissioned.
type Blocker struct {
	Code    string `json:"code"`
	Message string `json:"message"`
}

// DiskSpace describes the file system of a node's data directory.
type DiskSpace struct {
	FreeBytes  uint64 `json:"free_bytes"`
	TotalBytes uint64 `json:"total_bytes"`
	Low        bool   `json:"low,omitempty"` // the node rejects messages for lack of space
}

// NodeStatus is a node's report on its own state.
type NodeStatus struct {
	Node            string     `json:"node"`
	Draining        bool       `json:"draining"`
	ProduceInFlight int        `json:"produce_in_flight"`
	DispatchBacklog int64      `json:"dispatch_backlog"` // accepted messages that are not yet committed to a partition
	Quarantine      Quarantine `json:"quarantine"`
	Disk            *DiskSpace `json:"disk,omitempty"` // nil if the node runs an older release

	// Moves are the moves to this node.
	//
	// Deprecated: Use [Client.Moves].
	Moves []Worker `json:"moves,omitzero"`
}

// Quarantine describes the data that a node keeps on disk but no longer serves.
type Quarantine struct {
	Copies int           `json:"copies"`
	Bytes  int64         `json:"bytes"`
	List   []Quarantined `json:"list"` // at most 100
}

// Quarantined is one quarantined directory.
type Quarantined struct {
	Kind      string    `json:"kind"` // partition, topic_incarnation or staging
	Topic     string    `json:"topic"`
	Partition int       `json:"partition"` // -1 = the whole topic
	Dir       string    `json:"dir"`
	Bytes     int64     `json:"bytes"`
	ModTime   time.Time `json:"mod_time"`
}

// Move is a transfer of a partition replica, or of a partition's leadership, between members.
type Move struct {
	Topic      string    `json:"topic"`
	Partition  int       `json:"partition"`
	From       string    `json:"from"`                  // "" if a replica is being added
	To         string    `json:"to"`                    // "" if a replica is being removed
	FromStatus string    `json:"from_status,omitempty"` // alive, dead, draining or not_a_member
	ToStatus   string    `json:"to_status,omitempty"`
	Reason     string    `json:"reason"` // rebalance, drain, repair or replicas
	StartedAt  time.Time `json:"started_at,omitzero"`
	Blocked    string    `json:"blocked,omitempty"` // source_dead, target_dead, target_not_member or, with detail, target_stuck

	// With detail, the progress of the new replica. Both are 0 if the partition's leader did not report it.
	CopiedBytes    int64 `json:"copied_bytes,omitempty"`
	RemainingBytes int64 `json:"remaining_bytes,omitempty"`
}

// Placement lists the leader and the replicas of a partition.
type Placement struct {
	Topic     string   `json:"topic"`
	Partition int      `json:"partition"`
	Leader    string   `json:"leader"`   // "" if it has no leader yet
	Replicas  []string `json:"replicas"` // members assigned a replica, the preferred leader first
	InSync    []string `json:"in_sync"`  // members that have every committed message
	Epoch     uint64   `json:"epoch"`
	Wanted    int      `json:"wanted"` // the topic's replica count; Replicas follows a change within seconds
}

// Members lists the cluster's members, sorted by id. With detail it also asks each member for its status,
// which takes up to 2 s. Admins only.
func (c *Client) Members(ctx context.Context, detail bool) ([]Member, error) {
	out, err := fetch[struct{ Members []Member }](ctx, c, getRequest("/v1/cluster/members", flag("detail", detail)), nil)
	return out.Members, err
}

// Moves lists the moves in progress, sorted by topic and partition. Admins only.
func (c *Client) Moves(ctx context.Context, detail bool) ([]Move, error) {
	out, err := fetch[struct{ Moves []Move }](ctx, c, getRequest("/v1/cluster/moves", flag("detail", detail)), nil)
	return out.Moves, err
}

// Placements lists the placement of every partition, sorted by topic and partition. Admins only.
func (c *Client) Placements(ctx context.Context) (all []Placement, err error) {
	q := url.Values{"limit": {strconv.Itoa(listPageSize)}}
	for {
		var page struct {
			Next       string `json:"next_page_token"`
			Partitions []Placement
		}
		if err := c.doJSON(ctx, getRequest("/v1/cluster/partitions", q), nil, &page); err != nil {
			return nil, err
		}
		all = append(all, page.Partitions...)
		if page.Next == "" {
			return all, nil
		}
		q.Set("page_token", page.Next)
	}
}

// Rebalance starts the moves that balance the cluster, and returns those that it started. The rest follow
// automatically, a few at a time. With dryRun it changes nothing and returns all planned moves, for up to
// 1,000 partitions. Admins only.
func (c *Client) Rebalance(ctx context.Context, dryRun bool) ([]Move, error) {
	r := &request{op: opChange, method: http.MethodPost, path: "/v1/cluster/rebalance", query: flag("dry_run", dryRun), want: http.StatusOK}
	out, err := fetch[struct{ Moves []Move }](ctx, c, r, nil)
	return out.Moves, err
}

// AbortMove cancels a move that was started to balance the cluster. For any other move it returns
// [ErrConflict] with the reason. Admins only.
func (c *Client) AbortMove(ctx context.Context, topic string, partition int) error {
	path := "/v1/cluster/moves/" + url.PathEscape(topic) + "/" + strconv.Itoa(partition) + "/abort"
	return c.doJSON(ctx, &request{op: opChange, method: http.MethodPost, path: path, want: http.StatusNoContent}, nil, nil)
}

// RecoverPartition makes the out-of-sync replica on the member from the partition's leader. Messages that this
// replica lacks are lost. It returns [ErrConflict] while an in-sync replica responds. Admins only.
func (c *Client) RecoverPartition(ctx context.Context, topic string, partition int, from string) error {
	path := "/v1/cluster/partitions/" + url.PathEscape(topic) + "/" + strconv.Itoa(partition) + "/recover"
	q := url.Values{"from": {from}, "accept_loss": {"true"}}
	return c.doJSON(ctx, &request{op: opChange, method: http.MethodPost, path: path, query: q, want: http.StatusNoContent}, nil, nil)
}

// Decommission starts to drain a member, which is removed once its replicas have moved to other members. It
// returns [ErrConflict] if the decommission could never finish; [Error.Reasons] says why. acceptLoss is for a
// dead member whose data directory is lost: it gives up the messages that only this member had. Admins only.
func (c *Client) Decommission(ctx context.Context, id string, acceptLoss bool) error {
	r := &request{op: opChange, method: http.MethodPost, path: decommissionPath(id), query: flag("accept_loss", acceptLoss), want: http.StatusNoContent}
	return c.doJSON(ctx, r, nil, nil)
}

// DecommissionCheck is the result of CheckDecommission.
type DecommissionCheck struct {
	Member            string    `json:"member"`
	WouldDecommission bool      `json:"would_decommission"`
	Reasons           []Blocker `json:"reasons"` // why the member cannot be decommissioned
	OwnedPartitions   int       `json:"owned_partitions"`
	Copies            int       `json:"copies"` // follower replicas: those of partitions that other members lead
}

// CheckDecommission reports whether a member can be decommissioned, and changes nothing. Admins only.
func (c *Client) CheckDecommission(ctx context.Context, id string) (DecommissionCheck, error) {
	r := &request{op: opRead, method: http.MethodPost, path: decommissionPath(id), query: flag("dry_run", true), want: http.StatusOK}
	return fetch[DecommissionCheck](ctx, c, r, nil)
}

// AbortDecommission cancels a decommission in progress. Admins only.
func (c *Client) AbortDecommission(ctx context.Context, id string) error {
	r := &request{op: opChange, method: http.MethodDelete, path: decommissionPath(id), want: http.StatusNoContent}
	return c.doJSON(ctx, r, nil, nil)
}

func decommissionPath(id string) string {
	return "/v1/cluster/members/" + url.PathEscape(id) + "/decommission"
}

// ForgetServer removes a Raft server that never became a member, and reports whether it was a voter. It
// touches no data, and returns [ErrConflict] for a server that has a member record or an assigned partition.
// Admins only.
func (c *Client) ForgetServer(ctx context.Context, id string) (voter bool, err error) {
	r := &request{op: opChange, method: http.MethodPost, path: "/v1/cluster/members/" + url.PathEscape(id) + "/forget", want: http.StatusOK}
	out, err := fetch[struct{ Voter bool }](ctx, c, r, nil)
	return out.Voter, err
}

// flag returns a query with one boolean parameter, which is omitted if it is false.
func flag(name string, on bool) url.Values {
	if !on {
		return nil
	}
	return url.Values{name: {"true"}}
}
