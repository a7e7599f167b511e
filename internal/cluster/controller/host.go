package controller

import "github.com/narad-mq/narad/internal/base/model"

// condition is a member's health, ordered from best to worst.
type condition uint8

const (
	healthy     condition = iota
	unreachable           // may be restarting: keeps its replicas but gets no new ones
	dead                  // marked dead: replaced where a partition is waiting for it
	lost                  // dead for replaceAfter: replaced wherever another replica exists
)

// host is a member as the planner sees it.
type host struct {
	id, zone  string
	volume    model.ID
	condition condition
	draining  bool

	stuck         map[model.PartitionKey]bool // partitions whose replica on this member makes no progress (RS-13a)
	recentlyStuck bool                        // had a stuck replica recently: gets none for balance, and others only as a last resort
}

func (h *host) receives() bool { return h.condition == healthy && !h.draining }
