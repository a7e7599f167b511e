// Package queue is the data plane's service layer: produce, consume, settle, replay, peek, purge and
// seek. It owns their grants, in-flight caps, limits and audit lines, so that a front end only decodes
// and encodes.
//
// Most requests take two steps. An Admit method makes the checks that need only the caller and the
// topic, and returns a value whose methods do the work. The front end decodes the rest of the request
// in between. So an unauthorised or over-cap request is rejected before its body is read, and those
// errors take precedence over a malformed request (PIPE-6 to PIPE-9). An admitted value serves one
// request and is not safe for concurrent use. Call its Close, if it has one, after writing the response.
package queue

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/config"
	"github.com/narad-mq/narad/internal/base/memory"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/queue/ingress"
	"github.com/narad-mq/narad/internal/queue/router"
)

// Directory is this node's view of the topics.
type Directory interface {
	Topic(name string) (*model.TopicView, bool)
}

// Ingress stores produced messages: package ingress.
type Ingress interface {
	Accept(ctx context.Context, topic string, m ingress.Message) error
	AcceptMany(ctx context.Context, topic string, ms []ingress.Message) error
	Commit(ctx context.Context, topic string, m ingress.Message) (ingress.Position, error)
	CommitMany(ctx context.Context, topic string, ms []ingress.Message) ([]ingress.Position, error)
	CommitStream(ctx context.Context, topic string, s ingress.Stream, ms []ingress.Message) error
}

// Router reaches the leaders of a topic's partitions: package router.
type Router interface {
	Consume(ctx context.Context, req model.ConsumeRequest) ([]model.Delivery, error)
	Read(ctx context.Context, topic string, partition int, offset int64) (model.Message, bool, error)
	Release(ctx context.Context, topic string, ds []model.Delivery)
	Settle(ctx context.Context, topic string, s model.Settlement) error
	SettleMany(ctx context.Context, topic string, list []model.Settlement) ([]error, error)
	AwaitLeases(ctx context.Context, topic string, held []router.Held, length time.Duration, until time.Time) ([]router.Held, error)
	CountRejected(reason string)
	Peek(ctx context.Context, view *model.TopicView, partition int, from router.PageCursor, q model.PeekRequest) (router.Page, error)
	Offsets(ctx context.Context, view *model.TopicView, partition int, at int64) (router.Offsets, error)
	Purge(ctx context.Context, view *model.TopicView, partition int, q model.PurgeRequest) (model.Purged, error)
	Seek(ctx context.Context, view *model.TopicView, partition int, at int64) (router.Offsets, error)
	Cancel(ctx context.Context, view *model.TopicView, q model.CancelRequest) error
}

// Options configures a Service.
type Options struct {
	Config    config.HTTP
	Directory Directory
	Ingress   Ingress
	Router    Router
	Memory    *memory.Pool // for the bodies of produce requests, and what streams are writing; nil = unlimited
	Clock     clock.Clock
	Logger    *slog.Logger
	Registry  prometheus.Registerer // nil = metrics are not exported

	// RequireFormat returns nil once the cluster may use a data format; see node.Node.RequireFormat.
	// nil = it always may.
	RequireFormat func(context.Context, model.DataFormat) error
	// Format returns the data format in use, and FormatHeldBack the error that RequireFormat has while a member is
	// too old. Neither raises the format. Both are nil, or neither.
	Format         func() model.DataFormat
	FormatHeldBack func(model.DataFormat) error
}

// Service serves the data plane of one node. All front ends share it, and so its limits. It starts
// no goroutines.
type Service struct {
	opts                   Options
	consumeCap, produceCap identityCap
	topicBodies            topicPools
	unverifiedBodies       topicPools   // by access key id
	batchBytes             atomic.Int64 // taken from the budget for large batch bodies (LIM-10)
	batchRejections        prometheus.Counter
	streams                streams
}

// New returns a service.
func New(o Options) *Service {
	return &Service{
		opts:            o,
		consumeCap:      identityCap{max: o.Config.MaxConsumeInFlightPerID, what: "consume", held: map[string]int{}},
		produceCap:      identityCap{max: o.Config.MaxProduceInFlightPerID, what: "produce", held: map[string]int{}},
		streams:         newStreams(o),
		batchRejections: telemetry.Counter(o.Registry, "narad_http_batch_body_budget_rejections_total", "Batch bodies over 1 MiB rejected for lack of budget."),
	}
}

// MaxWait is the longest time that a consume waits for a message (SRV-4).
func (s *Service) MaxWait() time.Duration { return s.opts.Config.LongestWait() }

// WriteTimeout is how long the client of a stream may take to read one write (C-32).
func (s *Service) WriteTimeout() time.Duration { return s.opts.Config.WriteTimeout }

func (s *Service) topic(name string) (*model.TopicView, error) {
	view, ok := s.opts.Directory.Topic(name)
	if !ok {
		return nil, model.ErrTopicNotFound
	}
	return view, nil
}
