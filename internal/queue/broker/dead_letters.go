package broker

import (
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/lease"
	"github.com/narad-mq/narad/internal/queue/partition"
)

// WatchDying has notify called with each partition that has dying messages; see partition.Partition.WatchDying.
func (b *Broker) WatchDying(notify func(*partition.Partition)) {
	b.onDying.Store(&notify)
	for _, t := range b.names.Range {
		for _, s := range t.(*topic).all() {
			if pt := s.part.Load(); pt != nil {
				pt.WatchDying(notify)
			}
		}
	}
}

// watchDying connects a partition that was just installed to the dead-letter mover. Its topic's dead-letter
// topic may have come or gone while it was opened. The caller holds the topic's vmu.
func (b *Broker) watchDying(t *topic, pt *partition.Partition) {
	if v := t.view.Load(); v != nil && v.DeadLetterTopic != "" {
		pt.SetCaps(b.caps(v))
	}
	if notify := b.onDying.Load(); notify != nil {
		pt.WatchDying(*notify)
	}
}

// caps returns the lease limits of a view. Messages die only while the dead-letter topic exists.
func (b *Broker) caps(v *model.TopicView) lease.Caps {
	c := caps(v)
	c.MaxDeliveries, c.DeadLetters = v.MaxDeliveries, v.DeadLetterTarget(b.opts.Topics.Topic) != nil
	return c
}

// deadLetterTopicChanged updates the caps of the topics whose dead-letter topic may have been created or deleted.
func (b *Broker) deadLetterTopicChanged(name string) {
	for source := range b.deadLetterSources.Range {
		t := source.(*topic)
		t.vmu.Lock()
		switch v := t.view.Load(); {
		case v == nil || v.DeadLetterTopic == "":
			b.deadLetterSources.Delete(t)
		case v.DeadLetterTopic == name:
			for _, s := range t.all() {
				if pt := s.part.Load(); pt != nil {
					pt.SetCaps(b.caps(v))
				}
			}
		}
		t.vmu.Unlock()
	}
}
