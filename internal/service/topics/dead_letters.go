package topics

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
)

// deadLetterLock serialises the changes that depend on which topics send dead letters where, because their
// checks span topics that they have not locked. It is no legal topic name, and is taken after the topics' locks.
const deadLetterLock = "/dead-letters"

// sourcesNamedMax bounds the sources that the error of a delete names.
const sourcesNamedMax = 20

// withDeadLetterTopic runs commit, which stores source, after it has checked the source's dead-letter topic
// . If source names none, it gets the default, which is created first. parent is the topic that a new
// source is created under.
func (m *Manager) withDeadLetterTopic(ctx context.Context, by *access.Caller, source *model.Topic, parent string, allowCycle bool, commit func() error) error {
	unlock, err := m.locks.lock(ctx, deadLetterLock)
	if err != nil {
		return err
	}
	defer unlock()
	byDefault, named := model.DefaultDeadLetterTopic(source.Name), source.DeadLetterTopic != ""
	if !named {
		source.DeadLetterTopic = byDefault
	}
	name := source.DeadLetterTopic
	target := m.lookup(name)
	switch {
	case name == source.Name && allowCycle:
		return commit()
	case name == source.Name:
		return invalid("dead_letter_topic %q, must differ from the topic", name)
	case target == nil && name == byDefault:
		return m.withNewDeadLetterTopic(ctx, by, source, commit)
	case !named && target.Owner != source.Owner:
		return fmt.Errorf("%w: topic %q exists and has another owner than %q; to send dead letters there, name it in dead_letter_topic", model.ErrConflict, name, source.Name)
	case by.MayProduce(name) != nil && (target == nil || by.MayManage(target) != nil):
		return model.Forbidden(fmt.Sprintf("dead_letter_topic %q needs a produce grant on that topic, or its ownership", name))
	case target == nil:
		return invalid("dead_letter_topic %q does not exist; create it first, or leave the setting out to get %q", name, byDefault)
	case target.Remote != nil || target.FanoutDelayMS > 0:
		return fmt.Errorf("%w: dead_letter_topic %q is a delay child or a remote child, and receives messages only from its parent", model.ErrConflict, name)
	}
	if path := m.messagePath(name, source.Name, parent); path != nil && !allowCycle {
		if path[len(path)-1] != source.Name {
			path = append(path, source.Name)
		}
		return cycleError(source.Name, path)
	}
	return commit()
}

// withNewDeadLetterTopic creates the source's dead-letter topic and runs commit. This order never leaves a source
// without its dead-letter topic. If commit certainly failed, the new topic is removed again; otherwise a retry
// of the request finds it.
func (m *Manager) withNewDeadLetterTopic(ctx context.Context, by *access.Caller, source *model.Topic, commit func() error) error {
	rec := m.defaults()
	rec.Name, rec.ID, rec.Owner, rec.CreatedAt = source.DeadLetterTopic, model.NewIncarnation(), source.Owner, m.Clock.Now().Unix()
	rec.Partitions, rec.Replicas, rec.MinInSync, rec.Ordering = source.Partitions, source.Replicas, source.MinInSync, source.Ordering
	if rec.RetentionMS = source.RetentionMS; rec.RetentionMS != 0 {
		rec.RetentionMS = max(rec.RetentionMS, model.DeadRetentionMSMin)
	}
	if by.MayCreate(rec.Name, nil) != nil {
		return model.Forbidden(fmt.Sprintf("create not allowed for the dead-letter topic %q; get that grant, or name an existing topic in dead_letter_topic", rec.Name))
	}
	if twin, taken := m.Store.NameTaken(rec.Name); taken {
		return fmt.Errorf("%w: cannot create the dead-letter topic %q, because %q exists", model.ErrConflict, rec.Name, twin)
	}
	if _, err := m.createStandalone(ctx, rec, nil); errors.Is(err, model.ErrTopicExists) {
		return fmt.Errorf("%w: %q was created meanwhile", model.ErrTopicChanged, rec.Name)
	} else if err != nil {
		return err
	}
	err := commit()
	if err == nil || errors.Is(err, model.ErrOutcomeUnknown) {
		m.Logger.Info("audit", "component", "audit", "event", "topic.create_dead_letter", "actor", by.Username(), "target", rec.Name, "source", source.Name)
	} else if m.Store.Propose(ctx, catalog.RemoveTopic{Name: rec.Name, ID: rec.ID}) == nil {
		m.OnDeleted(rec.Name, rec.ID)
	}
	return err
}

// alterWithDeadLetters is alterSettings, with the dead-letter topic checked if the request sets one, or sets a
// limit while there is none.
func (m *Manager) alterWithDeadLetters(ctx context.Context, v *model.TopicView, r AlterRequest, labels model.LabelChange) error {
	s := r.WithDefaults(m.defaults())
	after, err := v.Altered(s, m.lookup)
	switch {
	case err != nil:
		return err
	case after.MaxDeliveries == 0 && (s.DeadLetterTopic == nil || after.DeadLetterTopic == ""),
		s.MaxDeliveries == nil && s.DeadLetterTopic == nil,
		after.DeadLetterTopic == v.DeadLetterTopic && m.lookup(v.DeadLetterTopic) != nil:
		return m.alterSettings(ctx, v, s, labels)
	}
	by, err := m.authenticate(r.Caller)
	if err != nil {
		return err
	}
	s.DeadLetterTopic = &after.DeadLetterTopic
	return m.withDeadLetterTopic(ctx, by, &after, "", r.AllowCycle, func() error { return m.alterSettings(ctx, v, s, labels) })
}

// messagePath returns the shortest chain of topics by which a message of from, as a dead letter or a fan-out
// copy, reaches one of goals. It returns nil if there is none.
func (m *Manager) messagePath(from string, goals ...string) []string {
	previous := map[string]string{from: ""}
	for queue := []string{from}; len(queue) > 0; queue = queue[1:] {
		name := queue[0]
		if slices.Contains(goals, name) {
			var path []string
			for ; name != ""; name = previous[name] {
				path = append(path, name)
			}
			slices.Reverse(path)
			return path
		}
		t := m.lookup(name)
		if t == nil {
			continue
		}
		for _, next := range append([]string{t.DeadLetterTopic}, t.Children...) {
			if _, seen := previous[next]; !seen && next != "" {
				previous[next], queue = name, append(queue, next)
			}
		}
	}
	return nil
}

func cycleError(first string, rest []string) error {
	return fmt.Errorf("%w: dead letters would go in a cycle: %s -> %s", model.ErrConflict, first, strings.Join(rest, " -> "))
}

// proposeLink commits an attach, unless the child's dead letters reach the parent, or the link would make a
// dead-letter topic a delay child.
func (m *Manager) proposeLink(ctx context.Context, link catalog.LinkChild) error {
	if m.Store.Format() < model.DataFormat3 {
		return m.Store.Propose(ctx, link)
	}
	unlock, err := m.locks.lock(ctx, deadLetterLock)
	if err != nil {
		return err
	}
	defer unlock()
	if child := m.lookup(link.Child); child != nil && child.DeadLetterTopic != "" {
		if path := m.messagePath(child.DeadLetterTopic, link.Parent); path != nil {
			return cycleError(link.Parent, append([]string{link.Child}, path...))
		}
	}
	if link.DelayMS > 0 {
		if err := m.checkNoSources(link.Child, "it cannot be a delay child"); err != nil {
			return err
		}
	}
	return m.Store.Propose(ctx, link)
}

// proposeRemove commits a delete. Without force, the topic must be no other's dead-letter topic.
func (m *Manager) proposeRemove(ctx context.Context, v *model.TopicView, force bool) error {
	if !force && m.Store.Format() >= model.DataFormat3 {
		unlock, err := m.locks.lock(ctx, deadLetterLock)
		if err != nil {
			return err
		}
		defer unlock()
		if err := m.checkNoSources(v.Name, "first delete those topics or change their dead_letter_topic"); err != nil {
			return err
		}
	}
	return m.Store.Propose(ctx, catalog.RemoveTopic{Name: v.Name, ID: v.ID})
}

func (m *Manager) checkNoSources(name, advice string) error {
	sources := DeadLetterSources(m.Store.Range, name)
	if len(sources) == 0 {
		return nil
	}
	list := strings.Join(sources[:min(len(sources), sourcesNamedMax)], ", ")
	if more := len(sources) - sourcesNamedMax; more > 0 {
		list += fmt.Sprintf(" and %d more", more)
	}
	return fmt.Errorf("%w: %q is the dead-letter topic of %s; %s", model.ErrConflict, name, list, advice)
}

// DeadLetterSources returns the sorted names of the other topics that have name as their dead-letter topic.
func DeadLetterSources(all iter.Seq[*model.TopicView], name string) (sources []string) {
	for v := range all {
		if v.DeadLetterTopic == name && v.Name != name {
			sources = append(sources, v.Name)
		}
	}
	slices.Sort(sources)
	return sources
}
