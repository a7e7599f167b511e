package broker

import (
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/partition"
)

// StoredID returns the model.TagID of a record, or the zero id if it has none or cannot be read.
func (b *Broker) StoredID(name string, p int, offset int64) (id model.MessageID) {
	_ = b.withOpenPartition(name, p, func(_ *topic, pt *partition.Partition) (err error) {
		id, err = pt.StoredID(offset)
		return err
	})
	return id
}
