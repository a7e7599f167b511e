package broker

import (
	"context"
	"slices"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/lease"
	"github.com/narad-mq/narad/internal/queue/partition"
)

// Bounds of AwaitDeadLetters.
const (
	// DeadLetterWaitMax is how long after a death a consume waits for the letter to be stored.
	DeadLetterWaitMax = 5 * time.Second
	deadLetterPollMin = time.Millisecond
	deadLetterPollMax = 20 * time.Millisecond
	awaitedLettersMax = 1024 // of a partition, at one look
)

// WatchDying has notify called with each partition that has dying messages; see partition.Partition.WatchDying.
func (b *Broker) WatchDying(notify func(*partition.Partition)) {
	b.onDying.Store(&notify)
	for _, t := range b.names.Range {
		for _, s := range t.(*topic).all() {
			if pt := s.part.Load(); pt != nil {
				pt.WatchDying(t.(*topic).countingDeaths(notify))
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
		pt.WatchDying(t.countingDeaths(*notify))
	}
}

func (t *topic) countingDeaths(notify func(*partition.Partition)) func(*partition.Partition) {
	return func(pt *partition.Partition) {
		t.deaths.Add(1)
		notify(pt)
	}
}

// Deaths returns a number that changes whenever a message of the topic starts dying on this node.
func (b *Broker) Deaths(name string) uint64 {
	if t, ok := b.names.Load(name); ok {
		return t.(*topic).deaths.Load()
	}
	return 0
}

// AwaitDeadLetters waits until the topic's messages that have just died on this node are in the dead-letter
// topic (SQS-77). It gives up on a message DeadLetterWaitMax after its death, so a dead-letter topic that takes
// nothing does not stop the consumers. It also returns when ctx ends or the node stops.
func (b *Broker) AwaitDeadLetters(ctx context.Context, name string) {
	t, _, err := b.lookup(name)
	if err != nil {
		return
	}
	clk := b.opts.Clock
	began := clk.Now()
	awaited := func(e lease.Entry) bool {
		age := began.UnixMilli() - e.DiedAt
		return age >= 0 && age+clk.Now().Sub(began).Milliseconds() < DeadLetterWaitMax.Milliseconds()
	}
	var backoff clock.Backoff
	for p := range t.all() {
		for pt := t.open(p); pt != nil && ctx.Err() == nil && !b.released.Load(); pt = t.open(p) {
			// An error means that the partition has closed or moved, and its next leader moves the letters.
			if dying, err := pt.Dying(ctx, 0, awaitedLettersMax); err != nil || !slices.ContainsFunc(dying, awaited) {
				break
			}
			clock.Sleep(ctx, clk, backoff.Next(deadLetterPollMin, deadLetterPollMax))
		}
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
