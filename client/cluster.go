package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

// Member is a node of the cluster, as the node that was asked knows it.
type Member struct {
	ID              string        `json:"id"`
	Addr            string        `json:"addr"`              // host:port of its API
	Zone            string        `json:"zone,omitempty"`    // what fails with it; "" = its configuration does not say
	Release         string        `json:"release,omitempty"` // that it last said it runs
	Status          string        `json:"status"`            // alive or dead; unknown where the node that answers sees no leader
	Draining        bool          `json:"draining"`
	OwnedPartitions int           `json:"owned_partitions"`
	Copies          int           `json:"copies"` // of partitions that others lead
	OutboundMoves   int           `json:"outbound_moves"`
	Voter           bool          `json:"voter"`  // it counts toward the quorum
	Leader          bool          `json:"leader"` // of the metadata
	HeartbeatAge    time.Duration `json:"-"`
	// Unreachable is set as soon as the member is known not to respond. Status stays alive until
	// the member has been unreachable for long enough to count as dead.
	Unreachable bool `json:"unreachable,omitempty"`
	// With detail one of these: what the member says of itself, or why it did not.
	NodeStatus  *NodeStatus `json:"node_status,omitempty"`
	StatusError string      `json:"status_error,omitempty"`
	// Blocked is what keeps it from leaving, while it is being decommissioned.
	Blocked []Blocker `json:"decommission_blocked,omitempty"`
}

// Blocker is a reason why a member cannot leave the cluster.
type Blocker struct {
	Code    string `json:"code"`
	Message string `json:"message"`
}

// NodeStatus is what only a node itself knows.
type NodeStatus struct {
	Node            string     `json:"node"`
	Draining        bool       `json:"draining"`
	ProduceInFlight int        `json:"produce_in_flight"`
	DispatchBacklog int64      `json:"dispatch_backlog"` // accepted records that no partition has yet
	Quarantine      Quarantine `json:"quarantine"`

	// Moves are the moves to this node.
	//
	// Deprecated: Use [Client.Moves].
	Moves []Worker `json:"moves,omitzero"`
}

// Quarantine is what a node has set aside and does not serve.
type Quarantine struct {
	Copies int           `json:"copies"`
	Bytes  int64         `json:"bytes"`
	List   []Quarantined `json:"list"` // at most 100
}

// Quarantined is one directory set aside.
type Quarantined struct {
	Kind      string    `json:"kind"` // partition, topic_incarnation or staging
	Topic     string    `json:"topic"`
	Partition int       `json:"partition"` // -1 = the whole topic
	Dir       string    `json:"dir"`
	Bytes     int64     `json:"bytes"`
	ModTime   time.Time `json:"mod_time"`
}

// Move is a copy of a partition on its way, or its lead.
type Move struct {
	Topic      string    `json:"topic"`
	Partition  int       `json:"partition"`
	From       string    `json:"from"`                  // "" = one copy more
	To         string    `json:"to"`                    // "" = one copy fewer
	FromStatus string    `json:"from_status,omitempty"` // alive, dead, draining or not_a_member
	ToStatus   string    `json:"to_status,omitempty"`
	Reason     string    `json:"reason"` // rebalance, drain, repair or replicas
	StartedAt  time.Time `json:"started_at,omitzero"`
	Blocked    string    `json:"blocked,omitempty"` // source_dead, target_dead, target_not_member; with detail target_stuck

	// With detail, of a copy that is being made: both 0 where its leader does not say.
	CopiedBytes    int64 `json:"copied_bytes,omitempty"`
	RemainingBytes int64 `json:"remaining_bytes,omitempty"`
}

// Placement is where a partition is.
type Placement struct {
	Topic     string   `json:"topic"`
	Partition int      `json:"partition"`
	Leader    string   `json:"leader"`   // "" = nobody yet
	Replicas  []string `json:"replicas"` // members meant to have a copy, the preferred leader first
	InSync    []string `json:"in_sync"`  // members that have every committed message
	Epoch     uint64   `json:"epoch"`
	Wanted    int      `json:"wanted"` // copies that its topic is to have; Replicas follows a change of that within seconds
}

// Members lists the cluster's members by id; with detail every one is asked about itself,
// which takes up to 2 s. Admins only.
func (c *Client) Members(ctx context.Context, detail bool) ([]Member, error) {
	var out struct {
		Members []Member `json:"members"`
	}
	r := &request{op: opRead, method: http.MethodGet, path: "/v1/cluster/members", query: flag("detail", detail), want: http.StatusOK}
	err := c.doJSON(ctx, r, nil, &out)
	return out.Members, err
}

// Moves lists the partitions that are on their way, by topic and partition. Admins only.
func (c *Client) Moves(ctx context.Context, detail bool) ([]Move, error) {
	var out struct {
		Moves []Move `json:"moves"`
	}
	r := &request{op: opRead, method: http.MethodGet, path: "/v1/cluster/moves", query: flag("detail", detail), want: http.StatusOK}
	err := c.doJSON(ctx, r, nil, &out)
	return out.Moves, err
}

// Placements lists where every partition is, by topic and index. Admins only.
func (c *Client) Placements(ctx context.Context) (all []Placement, err error) {
	q := url.Values{"limit": {strconv.Itoa(listPageSize)}}
	for {
		var page struct {
			Next       string `json:"next_page_token"`
			Partitions []Placement
		}
		r := &request{op: opRead, method: http.MethodGet, path: "/v1/cluster/partitions", query: q, want: http.StatusOK}
		if err := c.doJSON(ctx, r, nil, &page); err != nil {
			return nil, err
		}
		all = append(all, page.Partitions...)
		if page.Next == "" {
			return all, nil
		}
		q.Set("page_token", page.Next)
	}
}

// Rebalance has copies set out now that should be on another member, and returns them. The
// others follow, a few at a time. As a dry run it changes nothing and returns all that are to
// move, up to 1,000 partitions. Admins only.
func (c *Client) Rebalance(ctx context.Context, dryRun bool) ([]Move, error) {
	var out struct {
		Moves []Move `json:"moves"`
	}
	r := &request{op: opChange, method: http.MethodPost, path: "/v1/cluster/rebalance", query: flag("dry_run", dryRun), want: http.StatusOK}
	err := c.doJSON(ctx, r, nil, &out)
	return out.Moves, err
}

// AbortMove has a partition stay where it is that moves for the sake of balance. It is
// ErrConflict, with the reason, for any other. Admins only.
func (c *Client) AbortMove(ctx context.Context, topic string, partition int) error {
	path := "/v1/cluster/moves/" + url.PathEscape(topic) + "/" + strconv.Itoa(partition) + "/abort"
	return c.doJSON(ctx, &request{op: opChange, method: http.MethodPost, path: path, want: http.StatusNoContent}, nil, nil)
}

// RecoverPartition has a partition go on with what the member from has of it, and gives up the
// messages that this lacks. It is ErrConflict while a copy in sync answers. Admins only.
func (c *Client) RecoverPartition(ctx context.Context, topic string, partition int, from string) error {
	path := "/v1/cluster/partitions/" + url.PathEscape(topic) + "/" + strconv.Itoa(partition) + "/recover"
	q := url.Values{"from": {from}, "accept_loss": {"true"}}
	return c.doJSON(ctx, &request{op: opChange, method: http.MethodPost, path: path, query: q, want: http.StatusNoContent}, nil, nil)
}

// Decommission has a member leave the cluster: what it has moves to others, and then it is
// removed. It is ErrConflict where that could not end; Error.Reasons says why. acceptLoss is for a
// dead member whose volume is gone: what it took and nobody else has is given up. Admins only.
func (c *Client) Decommission(ctx context.Context, id string, acceptLoss bool) error {
	r := &request{op: opChange, method: http.MethodPost, path: decommissionPath(id), query: flag("accept_loss", acceptLoss), want: http.StatusNoContent}
	return c.doJSON(ctx, r, nil, nil)
}

// DecommissionCheck is what would come of a decommission.
type DecommissionCheck struct {
	Member            string    `json:"member"`
	WouldDecommission bool      `json:"would_decommission"`
	Reasons           []Blocker `json:"reasons"` // against it
	OwnedPartitions   int       `json:"owned_partitions"`
	Copies            int       `json:"copies"` // of partitions that others lead
}

// CheckDecommission asks whether a member could leave, and changes nothing. Admins only.
func (c *Client) CheckDecommission(ctx context.Context, id string) (check DecommissionCheck, err error) {
	r := &request{op: opRead, method: http.MethodPost, path: decommissionPath(id), query: flag("dry_run", true), want: http.StatusOK}
	err = c.doJSON(ctx, r, nil, &check)
	return check, err
}

// AbortDecommission has a member stay after all. Admins only.
func (c *Client) AbortDecommission(ctx context.Context, id string) error {
	r := &request{op: opChange, method: http.MethodDelete, path: decommissionPath(id), want: http.StatusNoContent}
	return c.doJSON(ctx, r, nil, nil)
}

func decommissionPath(id string) string {
	return "/v1/cluster/members/" + url.PathEscape(id) + "/decommission"
}

// ForgetServer removes a Raft server that never became a member, and reports whether it
// counted toward the quorum. It touches no data: a server with a member record, or named
// by an assignment, is ErrConflict. Admins only.
func (c *Client) ForgetServer(ctx context.Context, id string) (voter bool, err error) {
	var out struct {
		Voter bool `json:"voter"`
	}
	r := &request{op: opChange, method: http.MethodPost, path: "/v1/cluster/members/" + url.PathEscape(id) + "/forget", want: http.StatusOK}
	err = c.doJSON(ctx, r, nil, &out)
	return out.Voter, err
}

// flag is a query parameter that is only sent when it is true.
func flag(name string, on bool) url.Values {
	if !on {
		return nil
	}
	return url.Values{name: {"true"}}
}
