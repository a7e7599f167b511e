package controller

import "github.com/narad-mq/narad/internal/base/model"

// condition is how a member is, from well to lost.
type condition uint8

const (
	well   condition = iota
	silent           // perhaps it restarts: it keeps what it has, and gets nothing new
	dead             // on record; replaced where a partition waits for it
	lost             // dead for replaceAfter: replaced wherever there is another copy
)

// host is a member as the planner sees it.
type host struct {
	id, zone  string
	volume    model.ID
	condition condition
	draining  bool

	stuck   map[model.PartitionKey]bool // copies of it that are known not to come about (RS-13a)
	refuses bool                        // it has had such lately: it gets none for balance, and others only where nobody else can
}

func (h *host) receives() bool { return h.condition == well && !h.draining }
