package topics

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/schema"
)

// loadedBytesMax bounds the cache of compiled schemas. Each counts as its document's size plus loadedEach. Past
// the bound, arbitrary other entries are evicted, which costs each of their topics one reload.
const (
	loadedBytesMax = 32 << 20
	loadedEach     = 4 << 10
)

// errUnfinished is the error that waiters get if a load panicked.
var errUnfinished = errors.New("the load did not finish")

// SchemaSource is this node's metadata, from which schemas are loaded.
type SchemaSource interface {
	Topic(name string) (*model.TopicView, bool)
	// LatestSchema is the newest version of a topic's schema; version 0 = none.
	LatestSchema(topic string) (doc []byte, version int, err error)
}

// Schemas validates payloads against their topic's schema, which it compiles once per version. A cached schema is
// valid until the schema counter of the topic's view changes. A new version, a recreated topic and a history
// adopted from a parent all change it. Safe for concurrent use.
type Schemas struct {
	source    SchemaSource
	validator *schema.Validator

	mu    sync.Mutex               // guards the rest; held for map operations only
	known map[string]*loadedSchema // by topic
	bytes int                      // of the documents in known
}

// loadedSchema is one load, shared by all who wait for it.
type loadedSchema struct {
	counter uint64        // of the view that was read before the document
	done    chan struct{} // closed once the rest is set
	schema  *schema.Schema
	size    int
	err     error
}

// NewSchemas returns a validator with an empty cache.
func NewSchemas(s SchemaSource, v *schema.Validator) *Schemas {
	return &Schemas{source: s, validator: v, known: map[string]*loadedSchema{}}
}

// Check validates a payload against the view's schema or a newer one that this node knows. The error is
// model.ErrInvalid with the report (SV-8), model.ErrSchemaBusy, or the error of ctx.
func (c *Schemas) Check(ctx context.Context, view *model.TopicView, payload []byte) error {
	s, err := c.load(ctx, view)
	if err != nil {
		return err
	}
	return c.validator.Check(ctx, s, payload)
}

// load returns the compiled schema, or nil if there is none. A caller that has seen a newer version than the
// cached or running load starts a new load.
func (c *Schemas) load(ctx context.Context, view *model.TopicView) (*schema.Schema, error) {
	c.mu.Lock()
	l := c.known[view.Name]
	if l == nil || l.counter < view.SchemaCounter {
		l = c.begin(view)
		c.mu.Unlock()
		c.finish(view.Name, l)
		return l.schema, l.err
	}
	c.mu.Unlock()
	select {
	case <-l.done:
		return l.schema, l.err
	default:
	}
	select {
	case <-l.done:
		return l.schema, l.err
	case <-ctx.Done():
		return nil, fmt.Errorf("wait for the schema of %q: %w", view.Name, ctx.Err())
	}
}

// begin registers a load in place of an older one. The caller holds mu. The counter is read before the document,
// so the document is at least as new as the counter.
func (c *Schemas) begin(view *model.TopicView) *loadedSchema {
	l := &loadedSchema{counter: view.SchemaCounter, done: make(chan struct{})}
	if now, ok := c.source.Topic(view.Name); ok {
		l.counter = max(l.counter, now.SchemaCounter)
	}
	c.remove(view.Name)
	c.known[view.Name] = l
	return l
}

// finish runs the load on the first caller's goroutine. It ignores that caller's context, because other requests
// wait for the result too.
func (c *Schemas) finish(topic string, l *loadedSchema) {
	size := loadedEach
	l.err = fmt.Errorf("schema of %q: %w", topic, errUnfinished)
	defer func() { c.publish(topic, l, size) }()
	doc, version, err := c.source.LatestSchema(topic)
	size += len(doc)
	if err == nil && version > 0 && string(doc) != schema.Removed {
		l.schema, err = schema.Compile(topic, version, doc)
	}
	l.err = err
}

// publish releases the waiters and evicts entries to make room for the result. A failed load is not cached, so the
// next request tries again.
func (c *Schemas) publish(topic string, l *loadedSchema, size int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	defer close(l.done)
	if c.known[topic] != l {
		return // deleted or replaced meanwhile
	}
	if l.err != nil {
		delete(c.known, topic)
		return
	}
	l.size = size
	c.bytes += size
	for name, other := range c.known {
		if c.bytes <= loadedBytesMax {
			break
		}
		if other != l && other.size > 0 {
			c.remove(name)
		}
	}
}

// remove evicts a topic's schema. The caller holds mu.
func (c *Schemas) remove(topic string) {
	if l := c.known[topic]; l != nil {
		c.bytes -= l.size
		delete(c.known, topic)
	}
}

// TopicChanged evicts the schema of a topic that was deleted (v is nil) or has none; see
// metastore.Store.Subscribe.
func (c *Schemas) TopicChanged(name string, v *model.TopicView) {
	if v != nil && v.SchemaVersion != 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.remove(name)
}
