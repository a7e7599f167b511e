// Package stats combines the depth and the traffic that each node reports for the partitions that it leads into
// figures for the whole cluster.
//
// Nodes are asked only while somebody asks for figures, and send only the topics that changed since their
// last report. The collector keeps the rest, and frees it when nobody has asked for a minute.
package stats

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/workers"
	"github.com/narad-mq/narad/internal/cluster/peer"
)

const (
	// shareFor is for how long calls share one collection.
	shareFor = 500 * time.Millisecond
	// keepFor is the least time that reports are kept after the last call.
	keepFor = time.Minute
	// reportsMax limits the reports that one collection takes from a node; the next one continues.
	reportsMax = 16
	// orphansMax limits the deleted topics that are kept for a node. Past it, the node is asked to start over.
	orphansMax = 1000
)

// Reasons why a member's figures are missing.
const (
	ReasonDead        = "dead"
	ReasonUnreachable = "unreachable"
	ReasonNoRates     = "no_rates" // it runs an older release
)

// Missing is a member whose figures are missing.
type Missing struct {
	Node   string `json:"node"`
	Reason string `json:"reason"`
}

// Directory is this node's metadata: package metastore.
type Directory interface {
	ListTopics(after string, limit int) (page []*model.TopicView, more bool)
	TopicsVersion() uint64
	Members() []model.Member
	CaughtUp() bool
}

// Options configure a Collector. All are required.
type Options struct {
	Node      string // this node's member id
	Directory Directory
	Local     func(model.StatsRequest) model.StatsReport
	// Remote must return within a bounded time.
	Remote func(ctx context.Context, addr string, req model.StatsRequest) (model.StatsReport, error)
	Clock  clock.Clock
}

// Collector is safe for concurrent use.
type Collector struct {
	opts    Options
	ctx     context.Context // done from Close on
	stop    context.CancelFunc
	workers workers.Group

	mu    sync.Mutex // guards table and all that it refers to; never held during a request to a node
	table *Table     // nil while nobody asks
}

// source is what one member has reported.
type source struct {
	addr    string
	cursor  model.StatsCursor
	nowMS   int64            // the time of the last report
	parts   map[string]*part // by topic name
	orphans int              // parts whose topic is deleted
	missing string           // a reason; "" = the last request succeeded
	asking  chan struct{}    // closed when the running request ends; nil = none is running
}

// New returns a collector. It starts no goroutine until it is used.
func New(o Options) *Collector {
	c := &Collector{opts: o}
	c.ctx, c.stop = context.WithCancel(context.Background())
	return c
}

// Close ends the requests to other nodes and waits for them.
func (c *Collector) Close() error {
	c.stop()
	c.workers.Close()
	return nil
}

// View calls read with current figures. read must not block, or keep anything that the table refers to except topic views.
func (c *Collector) View(ctx context.Context, read func(*Table)) error {
	if !c.opts.Directory.CaughtUp() {
		return fmt.Errorf("%w: replica has not caught up with the leader since start", model.ErrUnavailable)
	}
	t, requests := c.collect()
	for _, done := range requests {
		select {
		case <-done:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	t.update(c.opts.Directory)
	read(t)
	return nil
}

// collect asks every live member for its changes, unless that was just done. It returns the requests to wait for.
// A member that failed last time is not waited for, so a node that hangs delays only one collection.
func (c *Collector) collect() (t *Table, requests []chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.opts.Clock.Now()
	if c.table == nil {
		c.table = &Table{sources: map[string]*source{}}
		c.workers.Go(c.freeWhenUnused)
	}
	t = c.table
	if now.Sub(t.At) >= shareFor {
		t.At, t.summed = now, false
		for id, s := range t.follow(c.opts.Node, c.opts.Directory.Members()) {
			done := make(chan struct{})
			if s.asking == nil && c.workers.Go(func() { c.fetch(t, id, s, done) }) {
				s.asking = done
			}
		}
	}
	for _, s := range t.sources {
		if s.asking != nil && s.missing == "" {
			requests = append(requests, s.asking)
		}
	}
	return t, requests
}

// follow gives the table one source for each member, and returns the live ones.
func (t *Table) follow(self string, members []model.Member) (live map[string]*source) {
	known := t.sources
	t.sources, live = map[string]*source{}, map[string]*source{}
	add := func(id, addr string, alive bool) {
		s := known[id]
		switch {
		case !alive:
			s = &source{missing: ReasonDead}
		case s == nil || s.missing == ReasonDead:
			s = new(source)
		}
		if s.addr, t.sources[id] = addr, s; alive {
			live[id] = s
		}
	}
	add(self, "", true)
	for i := range members {
		if m := &members[i]; m.ID != self {
			add(m.ID, m.Addr, m.Status == model.MemberAlive)
		}
	}
	return live
}

// fetch takes a member's changes into s, and closes done.
func (c *Collector) fetch(t *Table, id string, s *source, done chan struct{}) {
	defer close(done)
	c.mu.Lock()
	defer c.mu.Unlock()
	for range reportsMax {
		addr, req := s.addr, model.StatsRequest{Since: s.cursor}
		if s.orphans > orphansMax {
			req.Since, s.orphans = model.StatsCursor{}, 0
		}
		c.mu.Unlock()
		report, err := c.ask(c.ctx, id, addr, req)
		c.mu.Lock()
		if report.Next.Process != req.Since.Process || err != nil { // without a response, others may lead its partitions by now
			s.parts = map[string]*part{}
		}
		s.cursor, s.nowMS, s.missing, t.summed = report.Next, report.NowMS, reasonOf(err), false
		for i := range report.Topics {
			s.parts[report.Topics[i].Topic] = &part{TopicStats: report.Topics[i], source: s}
		}
		if !report.More {
			break
		}
	}
	s.asking = nil
}

func (c *Collector) ask(ctx context.Context, id, addr string, req model.StatsRequest) (model.StatsReport, error) {
	if id == c.opts.Node {
		return c.opts.Local(req), nil
	}
	return c.opts.Remote(ctx, addr, req)
}

func reasonOf(err error) string {
	switch {
	case err == nil:
		return ""
	case errors.Is(err, peer.ErrUnsupported):
		return ReasonNoRates
	}
	return ReasonUnreachable
}

// freeWhenUnused drops the table once nobody has asked for keepFor.
func (c *Collector) freeWhenUnused() {
	for unused := false; !unused && clock.SleepUntil(c.ctx, c.opts.Clock, clock.NextBeat(c.opts.Clock, keepFor)); {
		c.mu.Lock()
		if unused = c.opts.Clock.Now().Sub(c.table.At) >= keepFor; unused {
			c.table = nil
		}
		c.mu.Unlock()
	}
}
