package admin

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/service/request"
	"github.com/narad-mq/narad/internal/service/sqsqueue"
)

// newQueueAge is for how long after its creation a topic may be unknown to some node. It allows for the time that a
// change may take and for clocks that differ.
const newQueueAge = 15 * time.Second

// queueRequest is the request of the two changes that share OpChangeQueue.
type queueRequest struct {
	sqsqueue.Request
	Create bool `json:"create,omitempty"`
}

// CreateQueue creates a topic as an SQS queue that the caller owns. It also succeeds if the queue exists with the
// given attributes (SQS-42). Frameworks ask that at each start, so it needs no Raft leader and writes no audit line.
func (s *Service) CreateQueue(ctx context.Context, by request.Caller, name string, c sqsqueue.Request) error {
	if err := sqsqueue.CheckNew(name, c); err != nil {
		return err
	}
	req := queueRequest{c, true}
	if view, ok := s.Directory.Topic(name); ok {
		err := cmp.Or(by.MayRead(&view.Topic), sqsqueue.Of(&view.Topic).CheckSame(c.Attributes))
		if err != nil || s.Clock.Now().Sub(time.Unix(view.CreatedAt, 0)).Abs() > newQueueAge || s.checkQueueFormat() != nil {
			return err
		}
		// A concurrent call may still be creating the queue. The leader responds once every node shows it.
	} else if err := cmp.Or(by.MayCreate(name, nil), s.checkQueueFormat()); err != nil {
		return s.finish(ctx, by, "topic.create", name, 201, err)
	}
	created, err := createQueue().run(ctx, s, by, peer.Change{Topic: name}, req)
	if err == nil && !created {
		s.Leader.WaitUntilShown(ctx)
		return nil
	}
	return s.finish(ctx, by, "topic.create", name, 201, err)
}

func createQueue() change[queueRequest, bool] {
	return change[queueRequest, bool]{op: noderpc.OpChangeQueue, name: "create queue", status: 200,
		when: func(req queueRequest) bool { return req.Create },
		apply: func(s *Service, ctx context.Context, ch peer.Change, req queueRequest) (created bool, err error) {
			return s.Topics.CreateQueue(ctx, ch.Topic, ch.Caller, req.Request)
		},
	}
}

// ChangeQueue changes the attributes, tags or permissions of an SQS queue, all or none (SQS-43, SQS-121).
func (s *Service) ChangeQueue(ctx context.Context, by request.Caller, name string, c sqsqueue.Request) error {
	if err := c.Check(); err != nil {
		return err
	}
	if model.PathElement(name) != nil {
		return model.ErrTopicNotFound
	}
	err := cmp.Or(s.mayManage(by, name), s.checkQueueFormat())
	if err == nil {
		_, err = changeQueue().run(ctx, s, by, peer.Change{Topic: name}, queueRequest{Request: c})
	}
	return s.finish(ctx, by, "topic.alter", name, 200, err, slog.String("fields", strings.Join(c.Fields(), ",")))
}

func changeQueue() change[queueRequest, none] {
	return change[queueRequest, none]{op: noderpc.OpChangeQueue, name: "change queue", status: 204,
		apply: func(s *Service, ctx context.Context, ch peer.Change, req queueRequest) (none, error) {
			return none{}, s.Topics.ChangeQueue(ctx, ch.Topic, ch.Caller, req.Request)
		},
	}
}

// checkQueueFormat rejects a change while some member's release does not know OpChangeQueue (FMT-21).
func (s *Service) checkQueueFormat() error {
	if s.FormatHeldBack == nil {
		return nil
	}
	return s.FormatHeldBack(model.DataFormat3)
}

// ReadableTopic returns a topic on which the caller has any grant. It asks no other node.
func (s *Service) ReadableTopic(by request.Caller, name string) (*model.TopicView, error) {
	return s.readable(by, name)
}

// Depth counts the messages of a topic that ReadableTopic returned. It leaves out partitions whose leader does not
// respond. If that is all of them it fails, because zeros would say that the topic is empty.
func (s *Service) Depth(ctx context.Context, view *model.TopicView) (model.Depth, error) {
	d, err := s.Stats.Count(ctx, view)
	for _, p := range d.Stats {
		if p.Messages != nil {
			return d.Messages, err
		}
	}
	if d.Partial {
		err = fmt.Errorf("count the messages of %q: %w", view.Name, model.ErrOwnerDown)
	}
	return d.Messages, err
}

// TopicNames returns up to limit names of topics that begin with prefix and that the caller may read, in byte order
// from after on, and whether there are more. Unlike a page of ListTopics, the page is full unless it is the last (SQS-22).
func (s *Service) TopicNames(by request.Caller, prefix, after string, limit int) (names []string, more bool) {
	if after < prefix {
		if view, ok := s.Directory.Topic(prefix); ok && by.CanRead(&view.Topic) {
			names = append(names, prefix)
		}
		after = prefix
	}
	for {
		views, further := s.Directory.ListTopics(after, pageDefault)
		for _, view := range views {
			switch after = view.Name; {
			case !strings.HasPrefix(view.Name, prefix):
				return names, false
			case !by.CanRead(&view.Topic):
			case len(names) == limit:
				return names, true
			default:
				names = append(names, view.Name)
			}
		}
		if !further {
			return names, false
		}
	}
}
