package broker

import (
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/partition"
)

// StoredID returns the model.TagID of a record and the offset that its producer was told. If the record cannot be
// read, they are the zero id and the given offset.
func (b *Broker) StoredID(name string, p int, offset int64) (id model.MessageID, first int64) {
	first = offset
	_ = b.withOpenPartition(name, p, func(_ *topic, pt *partition.Partition) (err error) {
		id, first, err = pt.StoredID(offset)
		return err
	})
	return id, first
}
