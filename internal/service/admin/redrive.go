package admin

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math"
	"time"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/queue/router"
	"github.com/narad-mq/narad/internal/service/request"
)

// Redrives is what redrive tasks need of a node. Package redrive runs them.
type Redrives struct {
	Store interface {
		Writable() error
		Propose(ctx context.Context, c catalog.Command) error
	}
	Users         access.Reader // nil = security is off
	Offsets       func(ctx context.Context, view *model.TopicView, partition int, at int64) (router.Offsets, error)
	RequireFormat func(ctx context.Context, f model.DataFormat) error
}

// RedriveRequest asks for a redrive task.
type RedriveRequest struct {
	model.RedriveOptions
	AsNew bool `json:"-"` // give the moved messages new ids

	// DeadLettersOnly requires the topic to be a dead-letter topic, and To to have the same ordering (SQS-79).
	DeadLettersOnly bool `json:"-"`
}

// StartRedrive starts a task that moves the messages that a topic has now.
func (s *Service) StartRedrive(ctx context.Context, by request.Caller, topic string, in Input[RedriveRequest]) (task model.RedriveStatus, err error) {
	req, err := in.read(by.MayConsume(topic))
	if err == nil {
		_, _, err = s.checkRedrive(by.Caller, topic, req.RedriveOptions)
	}
	if err == nil && req.DeadLettersOnly {
		err = s.checkDeadLetterRedrive(topic, req.To)
	}
	if err == nil {
		err = s.Redrives.RequireFormat(ctx, model.DataFormat3)
	}
	if err == nil {
		task, err = startRedrive().run(ctx, s, by, peer.Change{Topic: topic}, redriveChange{Start: &req.RedriveOptions, AsNew: req.AsNew})
	}
	to := req.To[:min(len(req.To), model.TopicNameStoredMax)]
	return task, s.finish(ctx, by, "topic.redrive", topic, 202, err, slog.String("task", task.ID.String()), slog.String("to", to))
}

// checkRedrive returns the source of a task and the id of its one destination, if the caller may start it.
func (s *Service) checkRedrive(by *access.Caller, topic string, o model.RedriveOptions) (source *model.TopicView, to model.Incarnation, err error) {
	source, ok := s.Directory.Topic(topic)
	if err := cmp.Or(by.MayConsume(topic), o.Check()); err != nil || !ok {
		return nil, "", cmp.Or(err, model.ErrTopicNotFound)
	}
	if err := source.CheckLocal(); err != nil {
		return nil, "", err
	}
	if o.To == "" { // a dead letter may also name a topic that no longer points here; package redrive checks those
		for _, v := range s.deadLetterSources(topic) {
			if by.MayProduce(v.Name) != nil {
				return nil, "", model.Forbidden("produce not allowed on every topic whose dead letters this topic holds")
			}
		}
		return source, "", nil
	}
	dest, ok := s.Directory.Topic(o.To)
	switch {
	case by.MayProduce(o.To) != nil:
		return nil, "", model.Forbidden(fmt.Sprintf("produce not allowed on the destination %q", o.To))
	case !ok:
		return nil, "", &model.Refusal{Status: 404, Code: "topic_not_found", Text: fmt.Sprintf("topic not found: the destination %q", o.To), Cause: model.ErrTopicNotFound}
	case o.To == topic:
		return nil, "", request.Invalid("to must name another topic than the one that is redriven")
	case dest.Remote == nil && dest.Parent != "" && dest.FanoutDelayMS > 0:
		return nil, "", model.ErrDelayedChild
	}
	return source, dest.ID, dest.CheckLocal()
}

func (s *Service) checkDeadLetterRedrive(topic, to string) error {
	if len(s.deadLetterSources(topic)) == 0 {
		return request.Invalid(fmt.Sprintf("%q is not the dead-letter queue of any queue; check the RedrivePolicy of its sources", topic))
	}
	source, _ := s.Directory.Topic(topic)
	if dest, ok := s.Directory.Topic(to); ok && source != nil && dest.Ordered() != source.Ordered() {
		return request.Invalid(fmt.Sprintf("%q and the destination %q must both be FIFO queues, or both standard queues", topic, to))
	}
	return nil
}

// redriveChange is the request of the three changes that share OpRedrive.
type redriveChange struct {
	Start  *model.RedriveOptions `json:"start,omitempty"`
	AsNew  bool                  `json:"as_new,omitempty"`
	Cancel *model.ID             `json:"cancel,omitempty"`
	Step   *model.RedriveStep    `json:"step,omitempty"`
}

func startRedrive() change[redriveChange, model.RedriveStatus] {
	return change[redriveChange, model.RedriveStatus]{op: noderpc.OpRedrive, name: "start redrive", status: 202,
		when: func(req redriveChange) bool { return req.Start != nil },
		apply: func(s *Service, ctx context.Context, ch peer.Change, req redriveChange) (status model.RedriveStatus, err error) {
			by, err := s.redriveCaller(ch)
			if err != nil {
				return status, err
			}
			task := model.Redrive{User: by.Username(), AsNew: req.AsNew}
			task.ID, task.StartedAt, task.RedriveOptions = model.NewID(), s.Clock.Now().UnixMilli(), *req.Start
			source, to, err := s.checkRedrive(by, ch.Topic, *req.Start)
			if task.ToID = to; err == nil {
				task.Partitions, err = s.redriveExtent(ctx, source)
			}
			if err != nil {
				return status, err
			}
			return s.proposeRedrive(ctx, catalog.ChangeRedrive{Name: source.Name, ID: source.ID, Start: &task}, task.ID)
		},
	}
}

func (s *Service) redriveCaller(ch peer.Change) (*access.Caller, error) {
	if err := s.Redrives.Store.Writable(); err != nil {
		return nil, err
	}
	return access.LeaderCaller(s.Redrives.Users, ch.Caller)
}

// redriveExtent asks each partition's leader where its log ends and how many messages it has.
func (s *Service) redriveExtent(ctx context.Context, source *model.TopicView) ([]model.RedriveProgress, error) {
	if source.ActiveRedrive() != nil {
		return nil, model.ErrRedriveRunning
	}
	d, err := s.Stats.Describe(ctx, source.Name, model.AnyPartition)
	if err != nil {
		return nil, err
	}
	ends, err := s.Redrives.Offsets(ctx, source, model.AnyPartition, model.TimeNewest)
	if err != nil {
		return nil, err
	}
	if len(ends.Missing) > 0 || d.Partial || len(d.Stats) < source.Partitions {
		return nil, &model.Refusal{Status: 503, Code: "owner_down", RetryAfter: "1", Cause: model.ErrOwnerDown,
			Text: "the redrive was not started, because the leader of a partition did not respond"}
	}
	parts := make([]model.RedriveProgress, source.Partitions)
	for _, end := range ends.Offsets {
		if depth := d.Stats[end.Partition].Messages; end.Offset > 0 {
			parts[end.Partition] = model.RedriveProgress{End: end.Offset, Left: depth.Ready + depth.Leased}
		}
	}
	return parts, nil
}

// proposeRedrive applies a change, and returns the task as it is afterwards.
func (s *Service) proposeRedrive(ctx context.Context, c catalog.ChangeRedrive, id model.ID) (model.RedriveStatus, error) {
	if err := s.Redrives.Store.Propose(ctx, c); err != nil {
		return model.RedriveStatus{}, err
	}
	if view, ok := s.Directory.Topic(c.Name); ok {
		for _, task := range view.Redrives {
			if task.ID == id {
				return task.RedriveStatus, nil
			}
		}
	}
	return model.RedriveStatus{}, model.ErrTopicNotFound // deleted just now
}

// CancelRedrive stops a topic's active task. If id is not zero, it must be that task's.
func (s *Service) CancelRedrive(ctx context.Context, by request.Caller, topic string, id model.ID) (task model.RedriveStatus, err error) {
	view, ok := s.Directory.Topic(topic)
	if err = by.MayConsume(topic); err == nil && ok && len(view.Redrives) == 0 {
		err = errNoActiveRedrive // a leader of an older release could not say so
	} else if err == nil {
		task, err = cancelRedrive().run(ctx, s, by, peer.Change{Topic: topic}, redriveChange{Cancel: &id})
	}
	return task, s.finish(ctx, by, "topic.redrive_cancel", topic, 204, err, slog.String("task", task.ID.String()))
}

var errNoActiveRedrive = fmt.Errorf("%w is running", model.ErrRedriveNotFound)

func cancelRedrive() change[redriveChange, model.RedriveStatus] {
	return change[redriveChange, model.RedriveStatus]{op: noderpc.OpRedrive, name: "cancel redrive", status: 200,
		when: func(req redriveChange) bool { return req.Cancel != nil },
		apply: func(s *Service, ctx context.Context, ch peer.Change, req redriveChange) (status model.RedriveStatus, err error) {
			by, err := s.redriveCaller(ch)
			if err = cmp.Or(err, by.MayConsume(ch.Topic)); err != nil {
				return status, err
			}
			view, task, err := s.activeRedrive(ch.Topic, *req.Cancel)
			if err != nil {
				return status, err
			}
			return s.proposeRedrive(ctx, catalog.ChangeRedrive{Name: view.Name, ID: view.ID, Cancel: task.ID}, task.ID)
		},
	}
}

func (s *Service) activeRedrive(topic string, id model.ID) (*model.TopicView, *model.Redrive, error) {
	view, ok := s.Directory.Topic(topic)
	if !ok {
		return nil, nil, model.ErrTopicNotFound
	}
	task := view.ActiveRedrive()
	if task == nil || task.ID.Differs(id) {
		return nil, nil, errNoActiveRedrive
	}
	return view, task, nil
}

// StepRedrive records the progress of a partition's leader, and returns how long the step's claim must
// wait for its turn. Only nodes call it.
func (s *Service) StepRedrive(ctx context.Context, topic string, step model.RedriveStep) (time.Duration, error) {
	wait, err := stepRedrive().atLeader(ctx, s, peer.Change{Topic: topic}, redriveChange{Step: &step})
	if r, ok := err.(*model.Refusal); ok && r.Status < 500 {
		err = fmt.Errorf("%w: %s", cmp.Or(model.Refused(r.Status, r.Code, r.Text), model.ErrInvalid), r.Text)
	}
	return wait, err
}

func stepRedrive() change[redriveChange, time.Duration] {
	return change[redriveChange, time.Duration]{op: noderpc.OpRedrive, name: "record redrive progress", status: 200,
		when: func(req redriveChange) bool { return req.Step != nil },
		apply: func(s *Service, ctx context.Context, ch peer.Change, req redriveChange) (time.Duration, error) {
			s.redriveSteps.Lock() // so that no other claim takes the turn that is read here
			defer s.redriveSteps.Unlock()
			view, task, err := s.activeRedrive(ch.Topic, req.Step.Task)
			if err = cmp.Or(s.Redrives.Store.Writable(), err); err != nil {
				return 0, err
			}
			err = s.Redrives.Store.Propose(ctx, catalog.ChangeRedrive{Name: view.Name, ID: view.ID, Step: req.Step, Now: s.Clock.Now().UnixMilli()})
			return task.Wait(s.Clock.Now().UnixMilli()), err
		},
	}
}

// RedriveHistory is the latest task of a topic, and those before it, newest first.
type RedriveHistory struct {
	model.RedriveStatus
	Earlier []model.RedriveStatus `json:"earlier,omitempty"`
}

// RedriveTasks returns the tasks that are kept for a topic, newest first; the caller must not change them.
// It needs the right to read the topic's messages, because a failure's text may quote one.
func (s *Service) RedriveTasks(by request.Caller, topic string) ([]model.Redrive, error) {
	view, ok := s.Directory.Topic(topic)
	if err := by.MayPeek(topic); err != nil || !ok {
		return nil, cmp.Or(err, model.ErrTopicNotFound)
	}
	return view.Redrives, nil
}

// RedriveHistory returns the status of each of RedriveTasks, of which there must be one.
func (s *Service) RedriveHistory(by request.Caller, topic string) (h RedriveHistory, err error) {
	tasks, err := s.RedriveTasks(by, topic)
	switch {
	case err != nil:
		return h, err
	case len(tasks) == 0:
		return h, fmt.Errorf("%w: this topic has never been redriven", model.ErrRedriveNotFound)
	}
	h.RedriveStatus = tasks[0].RedriveStatus
	for _, task := range tasks[1:] {
		h.Earlier = append(h.Earlier, task.RedriveStatus)
	}
	return h, nil
}

// DeadLetterSources returns the sorted names of the topics that have topic as their dead-letter topic, and
// that the caller may describe.
func (s *Service) DeadLetterSources(by request.Caller, topic string) (names []string, err error) {
	if _, err := s.readable(by, topic); err != nil {
		return nil, err
	}
	for _, v := range s.deadLetterSources(topic) {
		if by.CanRead(&v.Topic) {
			names = append(names, v.Name)
		}
	}
	return names, nil
}

func (s *Service) deadLetterSources(topic string) (sources []*model.TopicView) {
	all, _ := s.Directory.ListTopics("", math.MaxInt32)
	for _, v := range all {
		if v.DeadLetterTopic == topic {
			sources = append(sources, v)
		}
	}
	return sources
}
