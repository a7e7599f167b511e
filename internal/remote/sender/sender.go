// Package sender replicates the records of remote children to their topics in other clusters. It commits for a
// fan-out cursor: the cursor reads and keeps the position, and a Stream says when to read and how much of it the
// target has stored. DESIGN.md has the invariants.
package sender

import (
	"context"
	"log/slog"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/base/workers"
	"github.com/narad-mq/narad/internal/remote/remote"
)

// Replica is the local replica of the metadata.
type Replica interface {
	Topic(name string) (*model.TopicView, bool)
	Members() []model.Member
}

// Options configure a Sender. All but the registry are required.
type Options struct {
	Replica  Replica
	Remotes  *remote.Registry
	Clock    clock.Clock
	Logger   *slog.Logger
	Registry prometheus.Registerer // nil = unregistered
}

// Sender holds the streams of one node. Without streams it runs nothing, so it needs no closing. Safe for concurrent
// use.
type Sender struct {
	opts    Options
	limiter *telemetry.Limiter
	metrics *metrics
	batches sync.Pool // of *batch

	mu    sync.Mutex       // guards the maps, and link.streams
	links map[string]*link // by attach epoch
	gates map[string]*gate // by remote
}

// New returns a sender without streams.
func New(o Options) *Sender {
	return &Sender{
		opts: o, limiter: telemetry.NewLimiter(o.Clock, warnEvery), metrics: newMetrics(o.Registry),
		links: map[string]*link{}, gates: map[string]*gate{}, batches: sync.Pool{New: func() any { return new(batch) }},
	}
}

// TopicChanged must be called for every change of a topic. It makes a pause, a resume and a skip take effect.
func (s *Sender) TopicChanged(_ string, v *model.TopicView) {
	if v == nil || v.Remote == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if l := s.links[v.AttachEpoch]; l != nil {
		workers.Wake(l.edited)
	}
}

// join returns the link of a stub for one more stream; the first starts it.
func (s *Sender) join(stub *model.Topic) *link {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.links[stub.AttachEpoch]
	if l == nil {
		ctx, stop := context.WithCancel(context.Background())
		l = &link{
			s: s, stub: stub, counts: s.metrics.countsOf(stub), queue: newQueue(),
			edited: make(chan struct{}, 1), withdrawn: make(chan struct{}, 1), stop: stop,
			now: checkResult{state: Running, replaced: make(chan struct{})},
		}
		s.links[stub.AttachEpoch] = l
		l.watching.Go(func() { l.watch(ctx) })
	}
	l.streams++
	return l
}

// leave undoes a join, and reports whether the link has no stream left.
func (s *Sender) leave(l *link) (last bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if l.streams--; l.streams > 0 {
		return false
	}
	delete(s.links, l.stub.AttachEpoch)
	var sameNames, sameRemote bool
	for _, other := range s.links {
		sameNames = sameNames || other.stub.Name == l.stub.Name && other.stub.Parent == l.stub.Parent
		sameRemote = sameRemote || other.stub.Remote.Name == l.stub.Remote.Name
	}
	if !sameNames {
		s.metrics.forget(l.stub)
	}
	if !sameRemote {
		delete(s.gates, l.stub.Remote.Name)
		s.metrics.resent.DeleteLabelValues(l.stub.Remote.Name)
	}
	return true
}

// gateOf returns the gate for a remote's current configuration; a changed remote gets a new one.
func (s *Sender) gateOf(name string) (*gate, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	client, err := s.opts.Remotes.Client(name)
	if err != nil {
		delete(s.gates, name)
		return nil, err
	}
	if g := s.gates[name]; g == nil || g.client != client {
		s.gates[name] = newGate(&s.opts, client)
	}
	return s.gates[name], nil
}
