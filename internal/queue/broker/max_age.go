package broker

import (
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/partition"
)

// dropTooOld removes the ready messages that are older than the topic's max_age_ms, so that
// they are not counted. It updates g, whose ages must have been read.
func (b *Broker) dropTooOld(t *topic, v *model.TopicView, p int, g *partition.Gauges) {
	if v.MaxAgeMS == 0 || g.Ready == 0 || t.slot(p).ages.depth(g, b.opts.Clock.Now()).OldestReadyAgeMS < v.MaxAgeMS {
		return
	}
	id := model.PartitionID{Topic: v.Name, Incarnation: v.ID, Partition: p}
	after, err := withPartition(b, id, func(pt *partition.Partition) (partition.Gauges, error) {
		err := pt.RemoveExpired()
		return pt.Gauges(), err
	})
	if err == nil && after.Loaded { // otherwise they stay in the count for now
		*g = after
		b.readAges(t, p, g)
	}
}
