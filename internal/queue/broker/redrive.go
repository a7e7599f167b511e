package broker

import (
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/partition"
)

// Led returns a partition that this node leads, and opens it if necessary. It returns nil for a
// partition without files. The partition may be closed at any time, and its methods then fail.
func (b *Broker) Led(id model.PartitionID) (*partition.Partition, error) {
	return withPartition(b, id, func(pt *partition.Partition) (*partition.Partition, error) { return pt, nil })
}
