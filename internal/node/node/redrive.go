package node

import (
	"github.com/narad-mq/narad/internal/queue/commit"
	"github.com/narad-mq/narad/internal/queue/redrive"
)

// startRedrives takes up this node's share of the redrive tasks.
func (n *Node) startRedrives() {
	n.redrives = redrive.New(redrive.Options{
		Node: n.cfg.Cluster.NodeID, Directory: n.store, Users: n.callers(), Partitions: n.broker, Schemas: n.schemas,
		Commits: commit.Client{Placement: n.router, Clock: n.clk}, Step: n.admin.StepRedrive, Clock: n.clk, Logger: n.log, Registry: n.reg,
	})
	n.store.Subscribe(n.redrives.TopicChanged) // ends with the store
	n.redrives.Resume()
}
