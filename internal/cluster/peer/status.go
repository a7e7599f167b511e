package peer

import (
	"context"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
)

// NodeStatus is the state that only the node itself knows.
type NodeStatus struct {
	Node            string     `json:"node"`
	Instance        model.ID   `json:"instance,omitzero"`         // its data directory
	Process         model.ID   `json:"process,omitzero"`          // made at its start
	Cluster         model.ID   `json:"cluster,omitzero"`          // the cluster that its metadata belongs to
	FormerClusters  []model.ID `json:"former_clusters,omitempty"` // the cluster's ids before recoveries
	Time            time.Time  `json:"time,omitzero"`             // by its clock
	SecurityEnabled bool       `json:"security_enabled,omitempty"`
	RaftTLS         bool       `json:"raft_tls,omitempty"`
	Draining        bool       `json:"draining"` // its own view
	ProduceInFlight int        `json:"produce_in_flight"`
	DispatchBacklog int64      `json:"dispatch_backlog"` // records
	Quarantine      Quarantine `json:"quarantine"`
	Disk            *DiskSpace `json:"disk,omitempty"` // nil if it cannot be read
}

// DiskSpace describes the file system of a node's data directory.
type DiskSpace struct {
	FreeBytes  uint64 `json:"free_bytes"`
	TotalBytes uint64 `json:"total_bytes"`
	Low        bool   `json:"low,omitempty"` // the node rejects messages for lack of space
}

// Quarantine lists the data that a node has quarantined and never serves.
type Quarantine struct {
	Copies int              `json:"copies"`
	Bytes  int64            `json:"bytes"`
	List   []QuarantineCopy `json:"list"` // at most QuarantineListMax
}

// QuarantineListMax limits the directories listed in a status.
const QuarantineListMax = 100

// QuarantineCopy is one quarantined directory.
type QuarantineCopy struct {
	Kind      string    `json:"kind"` // partition, staging, topic_incarnation
	Topic     string    `json:"topic"`
	Partition int       `json:"partition"` // -1 = the whole topic
	Dir       string    `json:"dir"`
	Bytes     int64     `json:"bytes"`
	ModTime   time.Time `json:"mod_time"`
}

// NodeStatus asks a node for its status. A node that runs an older release returns ErrUnsupported.
func (c *Client) NodeStatus(ctx context.Context, addr string) (NodeStatus, error) {
	var s NodeStatus
	err := c.callJSON(ctx, addr, noderpc.OpNodeStatus, statusBudget, nil, &s)
	return s, err
}

// ServeStatus serves op 33.
func (s Server) ServeStatus(status func() NodeStatus) {
	handle(s, noderpc.OpNodeStatus, nil, decodeNothing, func(context.Context, struct{}) (any, error) {
		st := status()
		st.Quarantine.List = append([]QuarantineCopy{}, st.Quarantine.List[:min(len(st.Quarantine.List), QuarantineListMax)]...)
		return st, nil
	})
}

// Unreachable asks the Raft leader which members do not respond to its heartbeats. A leader of an older release
// returns ErrUnsupported.
func (c *Client) Unreachable(ctx context.Context, addr string) (ids []string, err error) {
	err = c.callJSON(ctx, addr, noderpc.OpUnreachable, unreachableBudget, nil, &ids)
	return ids, err
}

// ServeUnreachable serves op 60.
func (s Server) ServeUnreachable(unreachable func() ([]string, error)) {
	handle(s, noderpc.OpUnreachable, nil, decodeNothing, func(context.Context, struct{}) (any, error) { return unreachable() })
}
