package topics

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/service/sqsqueue"
)

// CreateQueue creates the topic of an SQS queue. If the topic exists with the given attributes, it succeeds and
// reports false (SQS-42).
func (m *Manager) CreateQueue(ctx context.Context, name string, caller access.Identity, c sqsqueue.Request) (created bool, err error) {
	edit, partitions, err := sqsqueue.New(name, c, m.Defaults.DefaultPartitions)
	if err != nil {
		return false, err
	}
	r := CreateRequest{Name: name, Partitions: partitions, TopicSettings: edit.Settings, Caller: caller, AllowCycle: true}
	rec, err := m.newTopic(r)
	rec.Labels = rec.Labels.With(edit.Labels)
	if err := cmp.Or(err, rec.Labels.Check()); err != nil {
		return false, err
	}
	unlock, err := m.locks.lock(ctx, foldName(name))
	if err != nil {
		return false, err
	}
	defer unlock()
	by, err := m.authenticate(caller)
	if err != nil {
		return false, err
	}
	if existing := m.lookup(name); existing != nil {
		return false, cmp.Or(by.MayRead(existing), sqsqueue.Of(existing).CheckSame(c.Attributes))
	}
	if err := cmp.Or(by.MayCreate(name, nil), m.checkNameFree(name), edit.CheckDeadLetterQueue(m.lookup)); err != nil {
		return false, err
	}
	if err := m.checkMembers(ctx, rec.Copies()); err != nil {
		return false, err
	}
	_, err = m.createLocked(ctx, r, rec)
	return err == nil, err
}

// checkMembers fails while the cluster has too few members for the default number of replicas. An SQS client cannot
// choose that number, so unlike in a native create this is the server's fault, and worth a retry.
func (m *Manager) checkMembers(ctx context.Context, replicas int) error {
	if replicas == 1 {
		return nil
	}
	_, done, err := m.Placer.Place(ctx, 0, replicas, nil)
	if errors.Is(err, model.ErrConflict) {
		return &model.Refusal{Status: 503, Code: "not_enough_replicas", Cause: err, Text: fmt.Sprintf(
			"a new queue has %d replicas (topic.default_replicas), and fewer members are alive; start the missing members, or lower that setting", replicas)}
	}
	if err == nil {
		done()
	}
	return err
}

// ChangeQueue changes the settings and labels of an SQS queue in one entry (SQS-121). It computes them under the
// topic's lock, from the topic as it is then.
func (m *Manager) ChangeQueue(ctx context.Context, name string, caller access.Identity, c sqsqueue.Request) error {
	unlock, err := m.locks.lock(ctx, foldName(name))
	if err != nil {
		return err
	}
	defer unlock()
	return m.compareAndSet(name, caller, func(v *model.TopicView) error {
		edit, err := sqsqueue.Of(&v.Topic).Edit(c, m.lookup, m.Clock.Now())
		if err := cmp.Or(v.CheckLocal(), err); err != nil || edit.Empty() {
			return err
		}
		return m.alterWithDeadLetters(ctx, v, AlterRequest{TopicSettings: edit.Settings, Caller: caller, AllowCycle: true}, edit.Labels)
	})
}
