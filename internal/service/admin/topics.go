package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"log/slog"
	"math"
	"slices"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/metastore"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/queue/router"
	"github.com/narad-mq/narad/internal/service/request"
	"github.com/narad-mq/narad/internal/service/sqsqueue"
	"github.com/narad-mq/narad/internal/service/topics"
)

// Directory is this node's view of the topics.
type Directory interface {
	Topic(name string) (*model.TopicView, bool)
	// ListTopics returns at most limit topics after a name, in byte order, and whether there are more.
	ListTopics(after string, limit int) (page []*model.TopicView, more bool)
	// ConfirmGone asks the Raft leader whether this incarnation of a topic was deleted.
	ConfirmGone(ctx context.Context, name string, id model.Incarnation) (metastore.Confirmation, error)
}

// Schemas reads this node's schema histories.
type Schemas interface {
	// LatestSchema is the newest version of a topic's schema; version 0 = none.
	LatestSchema(topic string) (doc []byte, version int, err error)
	// Schemas is the whole history; version n is at index n-1.
	Schemas(topic string) (history [][]byte, err error)
}

// Topics changes topics on the leader: package topics.
type Topics interface {
	// CheckCreate rejects a request that is invalid whatever exists. Any node can call it.
	CheckCreate(req topics.CreateRequest) error
	Create(ctx context.Context, req topics.CreateRequest) (*model.TopicView, error)
	Alter(ctx context.Context, name string, req topics.AlterRequest) (*model.TopicView, error)
	Delete(ctx context.Context, name string, caller access.Identity) error
	CreateQueue(ctx context.Context, name string, caller access.Identity, c sqsqueue.Request) (created bool, err error)
	ChangeQueue(ctx context.Context, name string, caller access.Identity, c sqsqueue.Request) error
}

// Stats asks partition leaders for the state of their partitions: package router.
type Stats interface {
	Describe(ctx context.Context, topic string, partition int) (router.Details, error)
	DescribeAll(ctx context.Context, views []*model.TopicView) ([]router.Details, error)
	Count(ctx context.Context, view *model.TopicView) (router.Details, error)
}

// CreateTopicRequest asks for a topic. The service fills in its Caller.
type CreateTopicRequest struct {
	topics.CreateRequest
	Owner json.RawMessage `json:"owner"` // accepted and ignored
}

// CreateTopic creates a topic that the caller owns (TC-1 to TC-21).
func (s *Service) CreateTopic(ctx context.Context, by request.Caller, req CreateTopicRequest) (topic model.Topic, err error) {
	if string(req.Schema) == "null" {
		return topic, request.Invalid("schema: the document must be a JSON object or true")
	}
	if err := s.Topics.CheckCreate(req.CreateRequest); err != nil {
		return topic, err
	}
	var parent *model.Topic // if this node lacks the parent, the leader decides
	if view, ok := s.Directory.Topic(req.Parent); ok {
		parent = &view.Topic
	}
	if err = cmp.Or(by.MayCreate(req.Name, parent), s.checkFormat(req.TopicSettings)); err == nil {
		topic, err = createTopic().run(ctx, s, by, peer.Change{Force: req.AllowCycle}, req)
	}
	return topic, s.finish(ctx, by, "topic.create", req.Name, 201, err)
}

func createTopic() change[CreateTopicRequest, model.Topic] {
	return change[CreateTopicRequest, model.Topic]{op: noderpc.OpCreateTopic, name: "create topic", status: 201,
		apply: func(s *Service, ctx context.Context, ch peer.Change, req CreateTopicRequest) (model.Topic, error) {
			req.Caller, req.AllowCycle = ch.Caller, ch.Force
			topic, err := shown(s.Topics.Create(ctx, req.CreateRequest))
			if topic.Parent == "" {
				topic.Role = "" // absent in this one response
			}
			return topic, err
		},
	}
}

// shown turns the result of a change into the topic as responses have it.
func shown(view *model.TopicView, err error) (model.Topic, error) {
	if err != nil {
		return model.Topic{}, err
	}
	return view.Shown(), nil
}

// DeleteTopic deletes a topic. With force it also abandons what its remote children have not sent (RC-13),
// and deletes a dead-letter topic that is in use.
func (s *Service) DeleteTopic(ctx context.Context, by request.Caller, name string, force bool) error {
	var extra []slog.Attr
	if view, ok := s.Directory.Topic(name); ok {
		extra = append(extra, slog.String("incarnation", string(view.ID)))
	}
	err := s.mayManage(by, name)
	if err == nil {
		force, extra = s.forced(force, name, extra)
		_, err = deleteTopic().run(ctx, s, by, peer.Change{Topic: name, Force: force}, none{})
	}
	return s.finish(ctx, by, "topic.delete", name, 204, err, extra...)
}

func deleteTopic() change[none, none] {
	return change[none, none]{op: noderpc.OpDeleteTopic, name: "delete topic", status: 204,
		apply: func(s *Service, ctx context.Context, ch peer.Change, _ none) (none, error) {
			if ch.Force {
				return none{}, s.Links.Abandon(ctx, ch.Topic, "", ch.Caller)
			}
			return none{}, s.Topics.Delete(ctx, ch.Topic, ch.Caller)
		},
	}
}

// forced reports whether force has an effect, which it has if deleting the topic ends a remote child or
// takes another topic's dead-letter topic away. If so, it adds that to the attributes of the audit line.
func (s *Service) forced(force bool, topic string, extra []slog.Attr) (bool, []slog.Attr) {
	if view, ok := s.Directory.Topic(topic); force && ok && (len(topics.Stubs(s.Directory, view)) > 0 || s.takesDeadLetters(topic)) {
		return true, append(extra, slog.Bool("force", true))
	}
	return false, extra
}

func (s *Service) takesDeadLetters(topic string) bool {
	all, _ := s.Directory.ListTopics("", math.MaxInt)
	return len(topics.DeadLetterSources(slices.Values(all), topic)) > 0
}

// mayManage checks the caller against this node's metadata. If this node lacks the topic, the leader
// decides (AZ-20).
func (s *Service) mayManage(by request.Caller, name string) error {
	view, ok := s.Directory.Topic(name)
	if !ok {
		return nil
	}
	return by.MayManage(&topics.Managed(s.Directory, view).Topic)
}

// readable returns a topic if the caller may read it. A missing topic is a 404 for every caller (AZ-1,
// TG-4, TG-5).
func (s *Service) readable(by request.Caller, name string) (*model.TopicView, error) {
	view, ok := s.Directory.Topic(name)
	if !ok {
		return nil, model.ErrTopicNotFound
	}
	return view, by.MayRead(&view.Topic)
}

// TopicList is a page of topics.
type TopicList struct {
	NextPageToken string        `json:"next_page_token"`
	Topics        []ListedTopic `json:"topics"`
}

// ListedTopic is a topic in a TopicList, with its message counts if they were asked for.
type ListedTopic struct {
	model.Topic
	Messages *model.Depth `json:"messages,omitempty"`
	Partial  bool         `json:"partial,omitempty"`
}

// ListTopics returns the topics of a page that the caller may read. The page is cut first and filtered
// then, so that a token never skips a topic (AZ-3).
func (s *Service) ListTopics(ctx context.Context, by request.Caller, p Page, withMessages bool) (TopicList, error) {
	page, next := s.page(p)
	list := TopicList{next, make([]ListedTopic, 0, len(page))}
	var views []*model.TopicView
	for _, view := range page {
		if by.CanRead(&view.Topic) {
			views, list.Topics = append(views, view), append(list.Topics, ListedTopic{Topic: view.Shown()})
		}
	}
	if !withMessages {
		return list, nil
	}
	all, err := s.Stats.DescribeAll(ctx, views)
	for i := range all {
		list.Topics[i].Messages, list.Topics[i].Partial = &all[i].Messages, all[i].Partial
	}
	return list, err
}

// TopicDetails is a topic with its current schema and the state of its partitions.
type TopicDetails struct {
	model.Topic
	SchemaVersion  int                    `json:"schema_version"`
	Schema         json.RawMessage        `json:"schema,omitempty"`
	Messages       model.Depth            `json:"messages"`
	PartitionStats []model.PartitionStats `json:"partition_stats"`
	Partial        bool                   `json:"partial,omitempty"`
}

// DescribeTopic describes a topic with one partition, or with all if partition is negative (TG-1 to TG-8).
func (s *Service) DescribeTopic(ctx context.Context, by request.Caller, name string, partition int) (out TopicDetails, err error) {
	view, err := s.readable(by, name)
	if err != nil {
		return out, err
	}
	d, err := s.Stats.Describe(ctx, name, partition)
	if err != nil {
		return out, err
	}
	out = TopicDetails{Topic: d.View.Shown(), Messages: d.Messages, PartitionStats: d.Stats, Partial: d.Partial}
	if view.SchemaVersion > 0 {
		out.Schema, out.SchemaVersion, err = s.Schemas.LatestSchema(name)
	}
	return out, err
}

// SchemaHistory is every version of a topic's schema, oldest first.
type SchemaHistory struct {
	Topic    string          `json:"topic"`
	Version  int             `json:"version"`
	Versions []schemaVersion `json:"versions"`
}

type schemaVersion struct {
	Version int             `json:"version"`
	Schema  json.RawMessage `json:"schema"`
}

// SchemaHistory returns the schemas of a topic.
func (s *Service) SchemaHistory(by request.Caller, name string) (SchemaHistory, error) {
	if _, err := s.readable(by, name); err != nil {
		return SchemaHistory{}, err
	}
	docs, err := s.Schemas.Schemas(name)
	h := SchemaHistory{name, len(docs), make([]schemaVersion, len(docs))}
	for i, doc := range docs {
		h.Versions[i] = schemaVersion{i + 1, doc}
	}
	return h, err
}
