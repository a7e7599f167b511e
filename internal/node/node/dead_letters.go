package node

import (
	"context"

	"github.com/narad-mq/narad/internal/queue/deadletter"
	"github.com/narad-mq/narad/internal/queue/partition"
)

func (n *Node) openDeadLetters(context.Context) error {
	n.deadLetters = deadletter.New(deadletter.Options{Topics: n.store, Placement: n.router, Clock: n.clk, Logger: n.log, Registry: n.reg})
	n.store.Subscribe(n.deadLetters.TopicChanged) // ends with the store
	for v := range n.store.Range {
		n.deadLetters.TopicChanged(v.Name, v)
	}
	n.broker.WatchDying(func(p *partition.Partition) { n.deadLetters.Notify(p) })
	return nil
}
