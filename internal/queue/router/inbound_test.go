package router

import (
	"github.com/narad-mq/narad/internal/cluster/metastore"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/queue/broker"
)

// What the node puts together fits.
var (
	_ broker.Notifier = (*peer.Client)(nil)
	_ Directory       = (*metastore.Store)(nil)
	_ peer.Queue      = Inbound{}
	_ peer.Tokens     = Inbound{}
	_ peer.Describer  = Inbound{}
)
