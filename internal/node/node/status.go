package node

import (
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// status returns this node's status.
func (n *Node) status() peer.NodeStatus {
	who := n.self.Identity
	draining := n.members.Draining() // read first: once draining, the node accepts no message that the counts below miss
	taking := n.ingress.InFlight()   // read before the backlog that these produces become part of
	s := peer.NodeStatus{
		Node: n.self.ID, Instance: who.Instance, Process: who.Process, Cluster: n.store.Cluster(), Time: n.clk.Now().UTC(),
		SecurityEnabled: n.cfg.Security.Enabled, RaftTLS: n.cfg.RaftTLS(),
		Draining: draining, ProduceInFlight: taking, DispatchBacklog: int64(n.ingress.Backlog()),
		Quarantine: peer.Quarantine{List: []peer.QuarantineCopy{}},
	}
	if space, err := (disk.OS{}).Space(n.dataDir()); err == nil {
		s.Disk = &peer.DiskSpace{FreeBytes: space.Available, TotalBytes: space.Total, Low: n.ingress.LowOnSpace()}
	}
	past, err := n.store.Recoveries()
	if err != nil {
		n.log.Warn("node status: cannot read the cluster's recoveries", "err", err)
	}
	for _, r := range past {
		s.FormerClusters = append(s.FormerClusters, r.Former)
	}
	list, err := n.reclaimer.Quarantined()
	if err != nil {
		n.log.Warn("node status: cannot list quarantined directories", "err", err)
	}
	for _, c := range list {
		s.Quarantine.Copies++
		s.Quarantine.Bytes += c.Bytes
		if len(s.Quarantine.List) < peer.QuarantineListMax {
			s.Quarantine.List = append(s.Quarantine.List, peer.QuarantineCopy{
				Kind: "topic_incarnation", Topic: c.Topic, Partition: -1, Dir: c.Dir, Bytes: c.Bytes, ModTime: c.ModTime,
			})
		}
	}
	return s
}
